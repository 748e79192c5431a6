"""Which machine a node's name stands for, and whether another one may take the name (SAFETY rule 24).

"Nothing runs here" is true of the host that says it, and the VMs may run on the one that had the name before.
Invariants: a daemon begins under a name only on the machine that the name's VMs were claimed on, or once
that one is proven down; and a host whose VMs are claimed under its former name takes no new one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from reconciler.planning.membership.liveness import Sight, heard, renews
from reconciler.planning.migration.steps import hosts_of
from reconciler.planning.timers import Timers
from reconciler.resources.fencing import FenceRecord
from reconciler.resources.membership import Heartbeat, Member, NodeLease
from reconciler.resources.records import Claim, Session

NAMED = 3
"""VMs that a message names; the others are counted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Machine:
    """A host in one boot of its kernel. Empty ids: not known."""

    boot_id: str = ""
    machine_id: str = ""

    def differs(self, other: Machine) -> bool:
        """Whether the two are certainly not one host. One kernel is one host, whatever its machine id has
        become; without a machine id nothing is certain."""
        if self.boot_id and self.boot_id == other.boot_id:
            return False
        return bool(self.machine_id and other.machine_id) and self.machine_id != other.machine_id

    def follows(self, earlier: Machine) -> bool:
        """Whether it is the very machine that `earlier` is of, and runs another kernel."""
        known = bool(earlier.boot_id and earlier.machine_id)
        return known and self.machine_id == earlier.machine_id and self.boot_id != earlier.boot_id


@dataclass(frozen=True, slots=True, kw_only=True)
class Newcomer:
    """A daemon that wants to begin as `node`. `remembers`: the highest session that its disk knows of, 0: it
    is new. `alone`: it has no mesh, so there is nobody who could fence or confirm anything."""

    node: str
    machine: Machine
    remembers: int = 0
    alone: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Register:
    """What the store says. `claims`: of all VMs; `fence`: of the newcomer's name; `member`: it is one."""

    sessions: Mapping[str, Session] = field(default_factory=dict)
    claims: Mapping[str, Claim] = field(default_factory=dict)
    fence: FenceRecord | None = None
    member: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Admitted:
    """It may begin. `inherits`: VMs that this very host claimed under another machine id."""

    inherits: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Barred:
    """It may not begin yet. `owner`: the node whose VMs may run elsewhere."""

    owner: str
    reason: str
    cure: str


Admission = Admitted | Barred


def admission(new: Newcomer, register: Register) -> Admission:
    """Whether the daemon may begin under its name."""
    former = _former_name(new, register)
    if former:
        return _renamed(new, register, former)
    owners = dict(_owners(new.node, register))
    strangers = sorted(vm for vm, owner in owners.items() if owner.differs(new.machine))
    if strangers and new.alone and _same_disk(new, register):
        strangers = []
    if strangers:
        return _replaced(new, register, f"{_some(strangers)} may still run on it")
    if _not_proven_off(new, register):
        return _replaced(new, register, "it is not proven to be off")
    return Admitted(inherits=tuple(sorted(vm for vm in owners if _relabelled(register.claims[vm], new))))


def taken(new: Newcomer, session: Session | None, member: Member | None) -> Barred | None:
    """Whether the machine that has the name may be up: it answers whoever applies for it. Otherwise two of
    one name would take it from each other for ever. Silence until the next try does, since it has no VMs."""
    if new.alone or session is None or member is None or not machine_of(session).differs(new.machine):
        return None
    last = member.applicant
    if last is None or (last.node, last.boot_id) != (new.node, new.machine.boot_id):
        return Barred(
            owner=new.node,
            reason=f"another machine was node {new.node}, and is asked whether it is up",
            cure="this host comes in if that one does not answer",
        )
    if last.answered < last.tries:
        return None
    return Barred(
        owner=new.node,
        reason=f"another machine is node {new.node}, and is up",
        cure="give this host another name, or end vcld there",
    )


def machine_of(record: Session | FenceRecord | Heartbeat | NodeLease | None) -> Machine:
    """The host that has written this, or that a fencing is about; not known without a record."""
    return Machine() if record is None else Machine(boot_id=record.boot_id, machine_id=record.machine_id)


def maker_of(claim: Claim) -> Machine:
    """The host on which the claim was made, as far as it notes that."""
    return Machine(boot_id=claim.boot_id, machine_id=claim.machine)


def claimant(claim: Claim, node: str, session: Session | None) -> Machine:
    """The host on which `node` holds the claim. What the claim does not note, the node's session tells."""
    if claim.node == node and claim.machine:
        return maker_of(claim)
    return machine_of(session)


def accused(node: str, session: Session | None, claims: Mapping[str, Claim]) -> Machine:
    """Which host must be proven down, before the VMs of `node` start elsewhere: that of its session, unless
    all of them were claimed by another one that had the name. `claims`: of all VMs."""
    now = machine_of(session)
    owners = [
        claimant(claim, node, session) for _, claim in sorted(claims.items()) if node in hosts_of(claim)
    ]
    theirs = [owner for owner in owners if owner.differs(now)]
    return theirs[0] if theirs and len(theirs) == len(owners) else now


def called(machine: Machine, node: str, sights: Sequence[Sight], timers: Timers) -> tuple[str, ...]:
    """The names, besides `node`, under which that boot of the host is heard now."""
    found = set()
    for sight in sights:
        beat, lease, waits = sight.heartbeat, sight.lease, sight.applicant
        if beat is not None and beat.boot_id == machine.boot_id and heard(sight, timers):
            found.add(sight.name)
        if lease is not None and lease.boot_id == machine.boot_id and renews(sight, timers):
            found.add(sight.name)
        if waits is not None and waits.boot_id == machine.boot_id:
            found.add(waits.node)
    return tuple(sorted(found - {node})) if machine.boot_id else ()


def booted_as(machine: Machine, there: Collection[str], sights: Sequence[Sight], timers: Timers) -> str:
    """The member that is heard on that machine, in another boot. Hosts that were cloned have one machine id,
    so it has to be one of those that have its address, `there`."""
    for sight in sights:
        beat = sight.heartbeat if sight.name in there and heard(sight, timers) else None
        if beat is not None and machine_of(beat).follows(machine):
            return sight.name
    return ""


def _owners(node: str, register: Register) -> Iterator[tuple[str, Machine]]:
    for vm, claim in register.claims.items():
        if node in hosts_of(claim):
            yield vm, claimant(claim, node, register.sessions.get(node))


def _relabelled(claim: Claim, new: Newcomer) -> bool:
    return claim.node == new.node and bool(claim.machine) and claim.machine != new.machine.machine_id


def _same_disk(new: Newcomer, register: Register) -> bool:
    """Whether the disk that the last daemon of this name ran from is here: where nobody else could tell, that
    says as much as a machine id, which is a file on that disk as well."""
    session = register.sessions.get(new.node)
    return session is not None and 0 < session.session <= new.remembers


def _not_proven_off(new: Newcomer, register: Register) -> bool:
    """Whether another machine was fenced under this name, and may still be on. Whoever took the node out of
    the cluster has said that it went for good."""
    fence = register.fence
    if fence is None or not machine_of(fence).differs(new.machine) or fence.host_proofs:
        return False
    return register.member or not fence.released


def _replaced(new: Newcomer, register: Register, what: str) -> Barred:
    session = register.sessions.get(new.node)
    known = session.machine_id if session is not None else ""
    if new.alone:
        return Barred(
            owner=new.node,
            reason=f"another machine was node {new.node}, and {what}",
            cure=f"once it is surely off, write its id, {known}, into /etc/machine-id of this host",
        )
    if register.fence is not None and register.fence.host_proofs:
        return Barred(
            owner=new.node,
            reason=f"the machine that was node {new.node} is off, and its VMs are being taken from it",
            cure="this host comes in as soon as that is done",
        )
    return Barred(
        owner=new.node,
        reason=f"another machine was node {new.node}, and {what} (its machine id: {known})",
        cure=f"once that one is surely off, say so on another node: `vcl node confirm-down {new.node}`; or "
        "give this host another name",
    )


def _former_name(new: Newcomer, register: Register) -> str:
    """The name under which this host owns VMs, when it begins under another one for the first time; empty
    when it has none. A machine id that several nodes have tells nothing."""
    own = register.sessions.get(new.node)
    if not new.remembers or (own is not None and not machine_of(own).differs(new.machine)):
        return ""
    others = {name: session for name, session in register.sessions.items() if name != new.node}
    alike = [n for n, s in others.items() if s.machine_id and s.machine_id == new.machine.machine_id]
    names = {name for name, session in others.items() if session.boot_id == new.machine.boot_id}
    names |= set(alike) if len(alike) == 1 else set()
    return next((name for name in sorted(names) if dict(_owners(name, register))), "")


def _renamed(new: Newcomer, register: Register, former: str) -> Barred:
    vms = sorted(dict(_owners(former, register)))
    booted = register.sessions[former].boot_id != new.machine.boot_id
    gone = f"; or, as it has booted since, let them go: `vcl node confirm-down {former}`" if booted else ""
    return Barred(
        owner=former,
        reason=f"this host is node {former}, which owns {_some(vms)}, and vcld is to call it {new.node}",
        cure=f"set `node: {former}` in vcld's configuration again, and move its VMs away before you rename "
        f"it (`vcl drain {former}`){gone}",
    )


def _some(vms: list[str]) -> str:
    more = f" and {len(vms) - NAMED} more" if len(vms) > NAMED else ""
    return f"{', '.join(vms[:NAMED])}{more}"
