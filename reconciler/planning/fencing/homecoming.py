"""Whether a host may take its own addresses off the blocklist before it reaches the store (SAFETY rule 15).

Otherwise two fenced nodes and a dead one would mean no master ever. Invariant: only another boot of the very
machine that ran the daemon last may, and only while no guest process is on it; what single clients were
blocklisted stays so, and the fence record goes on barring claims.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from reconciler.planning.membership.machines import Machine
from reconciler.planning.membership.store_memory import Seen, StorePast
from reconciler.resources.domains import Observed
from reconciler.resources.membership import Member


@dataclass(frozen=True, slots=True, kw_only=True)
class LastRun:
    """What the daemon's last run has left on the host's own disk. `members`: whom it knew, itself included.
    No `cluster_uid`: it never reached its store. `node`: as which it ran, empty in files of versions that did
    not note it. `former`: the clusters whose marks its guests may have besides."""

    boot_id: str
    machine_id: str
    cluster_uid: str = ""
    session: int = 0
    members: Mapping[str, Member] = field(default_factory=dict)
    node: str = ""
    former: tuple[str, ...] = ()

    def owns(self, domain: Observed) -> bool:
        """Whether vcl made the domain for one of these clusters."""
        return StorePast(clusters=self.former).surely_owns(domain, self.cluster_uid)


def kept_out_by(node: str, guests: Iterable[str]) -> str:
    """What a fenced node says of guests that it does not end itself."""
    cure = "; ".join(f"virsh destroy {name}" for name in guests)
    return f"it is fenced, and comes back when its guests are ended: `{cure}` on {node}"


def may_let_itself_in(last: LastRun | None, now: LastRun, guests: bool | None) -> str:
    """Why it may not; empty when it may. `guests`: whether a process of a guest is there, None: not known."""
    if last is None:
        return "nothing is known of this host's last run"
    if not (last.machine_id and now.machine_id) or last.machine_id != now.machine_id:
        return "this is another machine than at the last run"
    if not (last.boot_id and now.boot_id) or last.boot_id == now.boot_id:
        return "this host has not booted since the last run: the master lets it in"
    if guests is None:
        return "whether a guest is left on this host is not known"
    return "a guest is left on this host" if guests else ""


def speaks_for(last: LastRun, now: LastRun) -> bool:
    """Whether a daemon that has not reached its store yet may speak to the members that the last run knew:
    only where that run was the same node's, on this machine (rule 24). They would take it for that one."""
    before = Machine(boot_id=last.boot_id, machine_id=last.machine_id)
    here = Machine(boot_id=now.boot_id, machine_id=now.machine_id)
    return bool(last.cluster_uid) and last.node in ("", now.node) and not before.differs(here)


def way_in(last: LastRun | None, now: LastRun) -> str:
    """What lets this host in while the storage refuses it: a sentence for the log of its daemon, which can
    ask nobody then. A machine that ran no daemon of this node before is blocked because of another one."""
    if last is not None and speaks_for(last, now):
        return (
            f"nothing of the cluster may be left on it; `vcl describe node {now.node}` on another node says "
            "what its return waits for. If that node was deleted or the store made anew, reboot this host"
        )
    if last is not None and speaks_for(last, replace(now, node=last.node)):
        return (
            f"it was fenced as node {last.node}: set `node: {last.node}` in vcld's configuration again; if "
            "that is no member, reboot this host"
        )
    return (
        f"see that what was node {now.node} before is off, then say so on another node: "
        f"`vcl node confirm-down {now.node}`. If that is refused because this host answers, switch this "
        "host off, say it again, and switch it on. If the node that had this address was deleted or the "
        "store made anew, no node lifts the fence: once that machine is off, "
        "`ceph osd blocklist rm ADDRESS:0/0` lets this host in"
    )


def last_session(seen: Seen | None, last: LastRun | None) -> int:
    """The highest number that this host has had. A daemon that waits for its store speaks as that of `last`;
    `seen` is written later, and may lack it."""
    return max((each.session for each in (seen, last) if each is not None), default=0)


def after_arrival(last: LastRun | None, now: LastRun, session: int) -> LastRun:
    """What the host keeps once its daemon has begun a session, before it claims anything: the last run from
    then on."""
    before = last or now
    return replace(before, boot_id=now.boot_id, machine_id=now.machine_id, node=now.node, session=session)
