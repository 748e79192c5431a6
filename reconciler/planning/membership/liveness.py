"""What one node may conclude about another from two channels: heartbeats on the mesh, leases in the store.

Invariant: being wrong about one channel costs nothing. Ages are of the observer's own monotonic time, and
count only while it was running and could observe: silence that nobody could have heard is no silence.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from reconciler.planning.timers import PAUSING, Timers
from reconciler.resources.membership import Applicant, Heartbeat, Member, NodeLease

HUBS = 7
"""In a larger cluster every node links to the first seven in rank only, and only those can be master."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sight:
    """One member as this node sees it. Seconds: `heard` since its last heartbeat arrived (None: never),
    `lease_age` since its lease was seen to change (or watched without seeing one), `refused` since its host
    last refused a connection (None: not since it was last connected), `connected` since its daemon accepted
    one (None: it is not connected), `eligible_for` how long its heartbeats
    have said without a break that it could be master. `falls`: how often that broke lately. `applicant`: who
    waits to begin because of this node's VMs. `unanswered` since its host's kernel last answered anything
    (None: it does, or nobody knows); `outage`: the longest such silence lately that it came back from. What
    another machine says under the name is in none of it."""

    name: str
    rank: int
    heard: float | None = None
    heartbeat: Heartbeat | None = None
    lease_age: float = 0.0
    lease: NodeLease | None = None
    refused: float | None = None
    connected: float | None = None
    eligible_for: float = 0.0
    falls: int = 0
    applicant: Applicant | None = None
    unanswered: float | None = None
    outage: float = 0.0
    unwatched: float = 0.0
    """What `lease_age` leaves out because the store did not answer: for people, never for a verdict."""


class Standing(StrEnum):
    """Ready: both channels. Degraded: one of them, or a refused connection. Silent: neither. Stopped: the
    daemon said that it ends. Unknown: nothing was ever heard."""

    READY = "Ready"
    DEGRADED = "Degraded"
    STOPPED = "Stopped"
    SILENT = "Silent"
    UNKNOWN = "Unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class Judgement:
    """`reason` in words; empty for a node that is Ready and has no complaint."""

    standing: Standing
    reason: str = ""


def ordered(members: Mapping[str, Member]) -> tuple[str, ...]:
    """The hierarchy: by rank, then by name."""
    return tuple(sorted(members, key=lambda name: (members[name].rank, name)))


def mesh_peers(me: str, members: Mapping[str, Member]) -> tuple[str, ...]:
    """Whom a node keeps links to."""
    order = ordered(members)
    if len(order) <= HUBS or me in order[:HUBS]:
        return tuple(name for name in order if name != me)
    return order[:HUBS]


def majority(nodes: int) -> int:
    """How many of `nodes` are more than half of them."""
    return nodes // 2 + 1


def just_connected(sight: Sight, timers: Timers) -> bool:
    """Whether its daemon has accepted a connection so lately that a heartbeat may be on its way."""
    return sight.connected is not None and sight.connected <= timers.mesh_silent


def heard(sight: Sight, timers: Timers) -> bool:
    """Whether it is there on the mesh: not any more when its daemon said that it ends."""
    return audible(sight, timers) and not _has_stopped(sight)


def audible(sight: Sight, timers: Timers) -> bool:
    """Whether its heartbeats arrive."""
    return sight.heard is not None and sight.heard <= timers.mesh_silent and not vanished(sight, timers)


def vanished(sight: Sight, timers: Timers) -> bool:
    """Whether its host is off, or cut off from here: a daemon that is starved, swapped out or frozen leaves a
    kernel that answers, and has the time of `mesh_silent`."""
    patience = patience_with(sight, timers)
    return patience is not None and sight.unanswered is not None and sight.unanswered > patience


def patience_with(sight: Sight, timers: Timers) -> float | None:
    """Seconds without any answer of its host that are enough; None: no time is. The node has paused its
    guests by then, should it only be cut off, and a link that came back lately gets twice the time again."""
    beat = sight.heartbeat
    if beat is None or not beat.pauses_after:
        return None
    return max(timers.host_silent, beat.pauses_after + PAUSING, 2 * sight.outage)


def _has_stopped(sight: Sight) -> bool:
    """Whether the last that is known of its daemon is its orderly end. A heartbeat of a later session is of
    the next one, and so is one from before any copy of the store: that speaks in the last session's name."""
    lease, beat = sight.lease, sight.heartbeat
    if lease is None or not lease.stopped:
        return False
    return beat is None or (beat.session <= lease.session and bool(beat.revision or beat.health.store))


def renews(sight: Sight, timers: Timers) -> bool:
    """Whether it is there in the store."""
    return sight.lease is not None and not sight.lease.stopped and not stands_still(sight, timers)


def stands_still(sight: Sight, timers: Timers) -> bool:
    """Whether its lease has not changed for long enough to say that nobody renews it: less is enough when its
    host vanished at the same time. A lease that went on changing after that says that the host lives."""
    together = (sight.unanswered or 0.0) - sight.lease_age <= 1.5 * timers.lease_renew
    quick = together and vanished(sight, timers)
    return sight.lease_age > (min(timers.host_silent, timers.lease_silent) if quick else timers.lease_silent)


def votes(me: str, sights: Sequence[Sight], name: str, timers: Timers) -> tuple[tuple[str, ...], int]:
    """Who reports that a node that this one does not hear is silent on the mesh, and how many must.

    Only nodes that keep a link to it have a voice, and only those that have been up for long enough to have
    heard it. The node itself is counted, so of two nodes no one can ever be outvoted.
    """
    order = [sight.name for sight in sights]
    electorate = [sight for sight in sights if sight.name == name or linked(sight.name, name, order)]
    found = tuple(
        sight.name
        for sight in electorate
        if sight.name != name and (sight.name == me or _misses(sight, name, timers))
    )
    return found, majority(len(electorate))


def linked(one: str, other: str, order: Sequence[str]) -> bool:
    """Whether two nodes keep a link: all do in a small cluster, and each with the hubs in a large one."""
    hubs = order[:HUBS]
    return one != other and (len(order) <= HUBS or one in hubs or other in hubs)


def _misses(sight: Sight, name: str, timers: Timers) -> bool:
    """Whether this peer's heartbeats say, believably, that it does not hear the node."""
    beat = sight.heartbeat
    if beat is None or not heard(sight, timers):
        return False
    up_for = beat.sequence * timers.mesh_heartbeat
    return name not in beat.hears and up_for > 2 * timers.mesh_silent


def seen(me: str, sights: Sequence[Sight], timers: Timers) -> tuple[str, ...]:
    """The members that count for the majority: this node and those it hears."""
    return tuple(sight.name for sight in sights if sight.name == me or heard(sight, timers))


def judge(me: str, sight: Sight, timers: Timers) -> Judgement:
    """What is known of a member."""
    found = _judged(me, sight, timers)
    if sight.applicant is None:
        return found
    return replace(found, reason="; ".join(filter(None, (found.reason, _waits(sight.name, sight.applicant)))))


def _waits(name: str, applicant: Applicant) -> str:
    if applicant.answered:
        return f"another machine is called {name} as well, and waits: give it another name"
    if applicant.node == name:
        return (
            f"another machine waits to be {name}, until the old one is surely off: "
            f"`vcl node confirm-down {name}`, or give the new one another name"
        )
    return f"its host is called {applicant.node} in vcld's configuration, and waits: set `node: {name}` there"


def _judged(me: str, sight: Sight, timers: Timers) -> Judgement:
    problems = "; ".join(sight.heartbeat.health.problems) if sight.heartbeat is not None else ""
    if sight.name == me:
        return Judgement(standing=Standing.READY, reason=problems)
    on_mesh, in_store = heard(sight, timers), renews(sight, timers)
    if on_mesh and in_store:
        return Judgement(standing=Standing.READY, reason=problems)
    if on_mesh:
        reason = "; ".join(filter(None, (_store_silence(sight), problems)))
        return Judgement(standing=Standing.DEGRADED, reason=reason)
    if sight.lease is not None and sight.lease.stopped:
        return Judgement(standing=Standing.STOPPED, reason="its daemon was stopped; its guests run on")
    if sight.refused is not None:
        reason = "its host refuses connections: it is up, and its daemon is not running"
        return Judgement(standing=Standing.DEGRADED, reason=reason)
    if just_connected(sight, timers):
        return Judgement(standing=Standing.DEGRADED, reason="connected, and not heard yet")
    mesh = _mesh_silence(sight)
    if in_store:
        return Judgement(standing=Standing.DEGRADED, reason=mesh)
    if sight.heard is None and sight.lease is None:
        return Judgement(standing=Standing.UNKNOWN, reason="never heard of since this daemon started")
    return Judgement(standing=Standing.SILENT, reason=f"{mesh}, {_store_silence(sight)}")


def _mesh_silence(sight: Sight) -> str:
    if sight.heard is None:
        return "never heard on the mesh"
    host = ", its host answers nothing" if sight.unanswered else ""
    return f"silent on the mesh for {sight.heard:.1f} s{host}"


def _store_silence(sight: Sight) -> str:
    if sight.lease is None:
        return "has no lease in the store"
    if sight.lease.stopped:
        return "its lease says that it has stopped"
    return f"silent in the store for {sight.lease_age:.1f} s"
