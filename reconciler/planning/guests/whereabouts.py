"""Where VMs run, whatever the store's records say: what is taken over, what is waited for, and why.

Invariants: a VM that runs somewhere is started nowhere else, and is recorded where it runs; a record is
corrected to reality, never reality to a record. What nobody has looked at is not known to be at rest: a store
that is new, old or rebuilt proves nothing about guests (SAFETY rules 3, 9).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from reconciler.planning.claims import MAY_GO_ON
from reconciler.planning.disks.preparing import NAMES, name_key
from reconciler.planning.membership.liveness import majority
from reconciler.resources.devices import images_in
from reconciler.resources.domains import ExitReason
from reconciler.resources.images import RbdIdentity, RbdName
from reconciler.resources.inventories import Departed, Inventory, Learning, Stray
from reconciler.resources.records import Binding, Claim

TO_HEAR = (
    "start vcld there; once that host is surely off: `vcl node confirm-down`, or `vcl delete node` if it is "
    "gone for good"
)
"""The cure for a node that was not heard."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Nodes:
    """What is known of all nodes. `down`: hosts that are proven to be off; `sought`: names for which another
    machine waits, which may run VMs too; `fenced`: hosts that are fenced, or about to be; `shut_out`: of
    these, the ones that no Ceph lets write any more. `heard`: who answers on the mesh, this node included;
    `begun`: who has a session; `learning`: None in a store in which no round was ever completed."""

    members: frozenset[str]
    inventories: Mapping[str, Inventory] = field(default_factory=dict)
    down: frozenset[str] = frozenset()
    sought: frozenset[str] = frozenset()
    fenced: frozenset[str] = frozenset()
    shut_out: frozenset[str] = frozenset()
    heard: frozenset[str] = frozenset()
    begun: frozenset[str] = frozenset()
    learning: Learning | None = None

    def strays(self, name: str) -> Mapping[str, Stray]:
        """By node, the domains of this name that run without a record. A node that was deleted is gone for
        good, whatever it said last."""
        return {
            node: stray
            for node, inventory in sorted(self.inventories.items())
            if node in self.members - self.down
            for stray in inventory.strays
            if stray.name == name and not (node in self.shut_out and _on_ceph(stray))
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class Missed:
    """A VM that this node may start, or that runs on it without a record (`here`). `revision`: of its claim,
    0 without one; `word`: its Intent.reset_failures, as in Departed."""

    name: str
    uid: str
    claim: Claim | None = None
    revision: int = 0
    word: str = ""
    here: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Running:
    """A VM as the master sees it."""

    name: str
    uid: str
    claim: Claim | None = None
    binding: Binding | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Takeover:
    """The VM is bound to `node`, where it runs. `uid`: the running VM's identity, which becomes the record's:
    its disks and pins hang on it."""

    vm: str
    node: str
    uid: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """`held`: by VM, why it is neither placed nor deleted now; `twice`: those that a person must decide."""

    takeovers: tuple[Takeover, ...] = ()
    held: Mapping[str, str] = field(default_factory=dict)
    twice: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Answers:
    """Who has said what runs on it since the round began, and who has not. `enough`: nothing need be waited
    for any more."""

    enough: bool
    missing: tuple[str, ...] = ()


def asks(claim: Claim | None) -> bool:
    """Whether this emptied claim is a question to all nodes: the guest may go on somewhere."""
    return claim is not None and not claim.node and claim.exit in MAY_GO_ON


def answered(nodes: Nodes, since: int) -> frozenset[str]:
    """The members that have looked at their hypervisors since that revision, or are proven to be off. The
    proof is about one machine: in a store that was put back, another one may have had the name by then."""
    looked = {name for name, said in nodes.inventories.items() if said.revision > since}
    return frozenset(nodes.members & (looked | (nodes.down - nodes.sought)))


def answers(nodes: Nodes, *, patience: bool) -> Answers:
    """How far a round is. A majority must have answered, and so must all that are heard, while `patience`
    lasts; after that who is heard, and has begun a session without an inventory, runs an older release: what
    runs there is in its claims, unless a person had to accept the store."""
    learning = nodes.learning or Learning()
    known = answered(nodes, learning.since)
    if not (patience or learning.by):
        known |= (nodes.members & nodes.heard & nodes.begun) - nodes.inventories.keys()
    missing = nodes.members - known
    waits = patience and bool(missing & nodes.heard)
    enough = len(known) >= majority(len(nodes.members)) and not waits
    return Answers(enough=enough, missing=tuple(sorted(missing)))


def untold(nodes: Nodes) -> tuple[str, ...]:
    """Who has said nothing since a person accepted the store, also if it is proven off or deleted by now: its
    own pools may have images that the store has forgotten."""
    learning = nodes.learning
    if learning is None or not learning.by:
        return ()
    asked = nodes.members.union(learning.unheard)
    return tuple(sorted(asked - answered(replace(nodes, members=asked, down=frozenset()), learning.since)))


def unlearnt(nodes: Nodes) -> str:
    """Why nothing is known of any VM yet; empty when no round is under way."""
    if nodes.learning is None or nodes.learning.done:
        return ""
    return f"first every node says what runs on it, since the store was accepted on {nodes.learning.by}"


def unheard(nodes: Nodes) -> tuple[str, ...]:
    """Who was missed when the last round ended, and has said nothing since: VMs may run there."""
    if nodes.learning is None:
        return ()
    known = answered(nodes, nodes.learning.since)
    return tuple(sorted((set(nodes.learning.unheard) & nodes.members) - known))


def find(vms: Sequence[Running], nodes: Nodes) -> Found:
    """What of the VMs that run without a record is taken over where, in order of name."""
    takeovers: list[Takeover] = []
    held: dict[str, str] = {}
    twice: dict[str, str] = {}
    for vm in sorted(vms, key=lambda each: each.name):
        strays = nodes.strays(vm.name)
        if not strays:
            continue
        owner = vm.claim.node if vm.claim is not None else ""
        if owner or len(strays) > 1:
            # A copy that stands still may be arriving, by a migration that is none of vcl's.
            places = {node: stray.uid for node, stray in strays.items() if stray.runs}
            if owner and vm.claim is not None:
                places.setdefault(owner, vm.claim.uid)
            if len(places) > 1:
                twice[vm.name] = _twice(vm.name, places, owner)
            elif owner and (still := [node for node, it in strays.items() if it.paused and node != owner]):
                twice[vm.name] = _paused_beside(vm.name, " and ".join(still), owner)
            if not owner:
                held[vm.name] = _unowned(vm.name, strays)
            continue
        node, stray = next(iter(strays.items()))
        if stray.uid != vm.uid and vm.claim is not None:
            held[vm.name] = earlier(vm.name, stray.uid, node)
            continue
        if node in nodes.fenced:
            held[vm.name] = f"it runs on node {node}, which is being fenced"
            continue
        held[vm.name] = f"it runs on node {node} already, and is taken over there"
        bound = vm.binding is not None and (vm.binding.node, vm.binding.uid) == (node, stray.uid)
        if not bound or stray.uid != vm.uid:
            takeovers.append(Takeover(vm=vm.name, node=node, uid=stray.uid))
    return Found(takeovers=tuple(takeovers), held=held, twice=twice)


def _on_ceph(stray: Stray) -> bool:
    """Whether it writes to images of Ceph, and to nothing else."""
    return bool(stray.images) and all(RbdName.parse(path) for path in stray.images)


def _twice(name: str, places: Mapping[str, str], owner: str = "") -> str:
    """`places`: by node, the uid of what is there. Of `owner` only the record says so, and its daemon may be
    off or busy."""
    record = f"; the record names {owner}, which may have lost its guest and not said so yet" if owner else ""
    what, which, where = "it runs", "copy", sorted(places)
    if len(set(places.values()) - {""}) > 1:
        what, which, where = "different VMs of this name run", "one", [f"{n} ({places[n]})" for n in where]
    return (
        f"{what} on node {' and on node '.join(where)}{record}. Nothing is done to either {which}: look at "
        f"both, and end the one that is not needed with `virsh destroy {name}` on its host"
    )


def _paused_beside(name: str, where: str, owner: str) -> str:
    return (
        f"a guest of its name is paused on node {where}, and the record names {owner}. If it runs there, do "
        f"not let the paused one go on: end that with `virsh destroy {name}` on {where}"
    )


def _unowned(name: str, strays: Mapping[str, Stray], *also: str) -> str:
    """Of several copies; `also`: a node that has one, and may not have said so yet. Of a migration that has
    broken off, the source's copy is never older than the disks; the other one may be."""
    places = dict.fromkeys(also, "") | {node: stray.uid for node, stray in strays.items()}
    if any(stray.runs for stray in strays.values()) or len(set(places.values()) - {""}) > 1:
        return _twice(name, places)
    return (
        f"it stands still on node {' and on node '.join(sorted(places))}, as in the middle of a migration. "
        f"If that stays so, end the copy that has arrived: `virsh destroy {name}` on the migration's target"
    )


def earlier(name: str, uid: str, node: str) -> str:
    """What a VM that has run before says while a guest of its name and of another uid is on that node."""
    return (
        f"an earlier VM of this name ({uid}) still runs on node {node}, on disks of that name: shut it "
        f"down there (`virsh shutdown {name}`), and this one goes on"
    )


def elsewhere(vm: Missed, nodes: Nodes, me: str) -> str:
    """Why the VM must not be started on `me`, because it runs on another host, or may; empty when it may
    start. A person's later `vcl retry` counts for what nobody else can know."""
    strays = {node: stray for node, stray in nodes.strays(vm.name).items() if node != me}
    if strays and vm.here:
        return _unowned(vm.name, nodes.strays(vm.name), me)
    if len(strays) > 1:
        return _unowned(vm.name, strays)
    for node, stray in strays.items():
        if stray.uid != vm.uid and vm.claim is not None:
            return earlier(vm.name, stray.uid, node)
        return f"it runs on node {node}, as that node says, and is taken over there"
    if not vm.here and (why := _left(vm, nodes, me)):
        return why
    claim = vm.claim
    if vm.here or claim is None or claim.node or claim.uid != vm.uid:
        return ""
    if claim.exit == ExitReason.MIGRATED and not _asked_since(vm, nodes):
        return _migrated(vm, nodes)
    if claim.exit == ExitReason.VANISHED:
        quiet = [node for node in awaited(nodes, vm.revision, claim.exit) if node != me]
        if quiet:
            return f"it ended without a reason, and may have moved: asking node {', '.join(quiet)}"
    return ""


def _left(vm: Missed, nodes: Nodes, me: str) -> str:
    """Of a guest of its name that ran without a record, so that no claim tells how it ended."""
    if me in nodes.strays(vm.name):
        return f"a guest of its name was on node {me} just now: looking at what has become of it"
    for node in sorted(nodes.members & nodes.inventories.keys()):
        for guest in nodes.inventories[node].left:
            if guest.name == vm.name and not is_given_up(guest, vm.word):
                return (
                    f"a guest of its name ({guest.uid}) that ran without a record has left node {node}, and "
                    "may go on on another host. It is found once a node says that it has it; when it surely "
                    f"runs nowhere, say so with `vcl retry {vm.name}`"
                )
    return ""


def is_given_up(guest: Departed, word: str) -> bool:
    """Whether a person has said `vcl retry` since it left. The word goes with its VM: that is none."""
    return word not in ("", guest.word)


def awaited(nodes: Nodes, revision: int, exit: str | None = ExitReason.MIGRATED) -> list[str]:
    """Who may have a guest that had left its host at that revision (0: just now), and has not looked since.
    After an end without a reason only who is heard, and of a release that says what runs on it."""
    asked = nodes.members if exit == ExitReason.MIGRATED else nodes.heard & nodes.inventories.keys()
    return sorted(asked & nodes.members - (answered(nodes, revision - 1) if revision else frozenset()))


def is_sought(vm: Missed, nodes: Nodes) -> bool:
    """Whether its guest may have moved to a node, and that is not settled: its emptied claim is all that
    keeps its name and its files from others."""
    if vm.claim is None or not asks(vm.claim) or _asked_since(vm, nodes):
        return False
    return bool(awaited(nodes, vm.revision, vm.claim.exit) or nodes.strays(vm.name))


def _asked_since(vm: Missed, nodes: Nodes) -> bool:
    noted = [
        departed.word
        for inventory in nodes.inventories.values()
        for departed in inventory.departed
        if departed.is_of(vm.name, vm.uid, vm.revision)
    ]
    return bool(noted) and vm.word not in noted


def _migrated(vm: Missed, nodes: Nodes) -> str:
    silent = awaited(nodes, vm.revision)
    where = "no node of the cluster has it, so it runs on a host outside"
    if silent:
        where = f"it may run on {', '.join(silent)}, not heard since, or on a host outside of the cluster"
    return (
        f"a migration that vcl did not make took it to another host, and it goes on there: {where}. It is "
        "taken over once a node says that it has it; when it surely runs nowhere, "
        f"say so with `vcl retry {vm.name}`"
    )


def is_file(identity: str) -> bool:
    """Whether the image is there, and outside of Ceph: nothing shows who has it open."""
    return not identity.startswith(NAMES) and not RbdIdentity.parse(identity)


def unseen(
    name: str,
    identities: Sequence[str],
    revision: int,
    nodes: Nodes,
    shared: frozenset[str],
    *,
    begun: bool = False,
) -> str:
    """Why a VM with these images may run on a node that was not heard since the store was made, or put back.

    Files that are there already may be open elsewhere. A new image in a pool that every node sees (`shared`)
    has never had a guest, and who has one in Ceph open is seen there; a VM without either shows nothing, and
    waits if a person has accepted the store: others may have been there before it. So does each VM that the
    cluster had by then: what runs may have other images than its manifest names. `revision`: of the record of
    its last start, which is of this store's own time when it is younger. `begun`: its start, or its deletion.
    That proves nothing in a store that was put back, but a VM that is younger may have made its files since.
    """
    silent = unheard(nodes)
    learning = nodes.learning
    if not silent or learning is None or revision > learning.since:
        return ""
    if begun and name not in learning.vms:
        return ""
    would_show = any(image.startswith(name_key(pool, "")) for image in identities for pool in shared)
    if any(map(is_file, images_in(identities))):
        why = "its disks are older than what the store knows"
    elif name in learning.vms:
        why = "it is older than the acceptance of the store"
    elif learning.by and not would_show:
        why = "it has no disk that all nodes see"
    else:
        return ""
    return f"{why}, and it may run on {', '.join(silent)}, not heard since: {TO_HEAR}"
