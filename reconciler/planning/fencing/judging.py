"""Which silent nodes may be fenced. Being wrong here cuts a healthy host off, so silence must be proven.

Invariant (SAFETY rule 13): silence counts only while the judge itself ran without a gap and its own lease was
renewed meanwhile, and a majority must not hear the node either. A node that ended in an orderly way, and
every node while the cluster's power is Off, is left alone (rule 20).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from reconciler.planning.membership.liveness import Sight, heard, renews, stands_still, votes
from reconciler.planning.timers import Timers
from reconciler.resources.fencing import FenceCause

OWN_RENEWALS = 2
"""Renewals of the judge's own lease, acknowledged since the other's was last seen to change: a storage that
stalls makes every lease stale."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Judge:
    """The judging node. `ran_for`: seconds since it began, or last woke from a gap. `power_on`: VMs may run.
    `sights`: every member in the order of the hierarchy, itself included."""

    me: str
    sights: Sequence[Sight]
    ran_for: float
    power_on: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Suspect:
    """The node in question. `renewals`: of the judge's own lease, acknowledged since this node's lease was
    last seen to change. `owns`: it has claims or bindings. `empty`: it says that no guest of the cluster is
    left on it. `off`: a fence agent has switched its host off in a stall of the store, and seen that it is
    off, on the word of the same majority that is asked here. `said_by`: the person who says that its host is
    down. `called`: another name under which that very boot of its host is heard."""

    sight: Sight
    renewals: int
    owns: bool = True
    empty: bool = False
    off: bool = False
    said_by: str = ""
    called: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Spared:
    """Not to be fenced; `reason` is empty for a node about which there is nothing to say."""

    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Watched:
    """Suspicious, and not yet, or not allowed, to be fenced: people are told."""

    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """To be fenced."""

    cause: FenceCause
    reason: str


Verdict = Spared | Watched | Candidate


def judge_node(judge: Judge, suspect: Suspect, timers: Timers) -> Verdict:
    """Whether the node is to be fenced, from everything that is seen now."""
    sight = suspect.sight
    if sight.name == judge.me:
        return Spared()
    if suspect.called:
        what = f"its host is up, and is called {suspect.called}: its guests run on"
        return Watched(reason=f"{what}; set `node: {sight.name}` in vcld's configuration there")
    if suspect.said_by and judge.power_on:
        return _said_down(judge, suspect, timers)
    if sight.lease is not None and sight.lease.stopped:
        return Spared(reason="its daemon was stopped in an orderly way; its guests run on")
    if suspect.off and judge.power_on and suspect.owns and not heard(sight, timers):
        # Its lease cannot change any more. Waiting until it has stood still would only count the time after
        # the stall, in which the store told nobody anything.
        return _silent(judge, suspect, timers)
    in_store = sight.lease is not None and not stands_still(sight, timers)
    if in_store:
        return Spared()
    found = _judged(judge, suspect, timers)
    if isinstance(found, Watched) and sight.lease is not None and sight.lease_age <= timers.lease_silent:
        return Spared(reason=found.reason)  # the others' word may still be on its way
    return found


def _judged(judge: Judge, suspect: Suspect, timers: Timers) -> Verdict:
    """Of a node that may be silent in the store."""
    sight = suspect.sight
    if not suspect.owns and not suspect.empty:
        return Spared(reason="silent, and nothing runs or is to run on it")
    if not judge.power_on:
        return Spared(reason="silent, and the cluster's power is Off")
    if not stands_still(sight, timers):
        return Watched(reason="it has no lease in the store, and was not watched for long enough")
    if blind := blindness(judge, suspect, timers):
        return Watched(reason=f"silent, but {blind}")
    if heard(sight, timers):
        waits = sight.heartbeat is not None and sight.heartbeat.waits
        return _waiting(suspect, timers) if waits else _storage(suspect, timers)
    if sight.connected is not None and sight.connected <= timers.mesh_silent:
        return Watched(reason="its daemon has just connected, and not said anything yet")
    return _silent(judge, suspect, timers)


def blindness(judge: Judge, suspect: Suspect, timers: Timers) -> str:
    """Why this judge's view of the silence does not count; empty when it does."""
    needed = max(timers.mesh_silent, timers.lease_silent)
    if judge.ran_for < needed:
        return f"this node has itself run for {judge.ran_for:.1f} s only, {needed:g} s are needed"
    if suspect.renewals < OWN_RENEWALS:
        return "this node's own lease was not renewed twice meanwhile: the store may have stalled"
    return ""


def _silent(judge: Judge, suspect: Suspect, timers: Timers) -> Verdict:
    sight = suspect.sight
    found, needed = votes(judge.me, judge.sights, sight.name, timers)
    if len(found) < needed:
        return Watched(
            reason=f"silent on both channels, but only {len(found)} of the nodes "
            f"({', '.join(found)}) report that, {needed} are needed"
        )
    if sight.refused is not None:
        return _refused(suspect, timers)
    lease = (
        "its host was switched off"
        if suspect.off
        else f"its lease has not changed for {sight.lease_age:.1f} s"
    )
    mesh = "never heard on the mesh" if sight.heard is None else f"silent on the mesh for {sight.heard:.1f} s"
    return Candidate(
        cause=FenceCause.SILENT,
        reason=f"{mesh} (as {', '.join(found)} report), {lease}",
    )


def _said_down(judge: Judge, suspect: Suspect, timers: Timers) -> Verdict:
    """Nobody is fenced whose daemon said that it ends. A person who has seen to it that the host is off asks
    for that: nothing else would ever take its VMs from it."""
    sight, needed = suspect.sight, max(timers.mesh_silent, timers.lease_silent)
    if heard(sight, timers) or renews(sight, timers) or sight.refused is not None:
        return Spared(reason=f"{suspect.said_by} said that it is down, and it shows signs of life")
    if judge.ran_for < needed:
        return Watched(reason=f"{suspect.said_by} says that it is down; this node has not listened for long")
    return Candidate(cause=FenceCause.DAEMON_GONE, reason=f"{suspect.said_by} says that its host is down")


def _refused(suspect: Suspect, timers: Timers) -> Verdict:
    """The host answers that nobody listens: it is alive, and its guests run well. The lease's age counts from
    the daemon's last sign, also for a master that is new."""
    what = f"its host is up and its daemon has been away for {suspect.sight.lease_age:.1f} s"
    return _away(suspect, timers, what, FenceCause.DAEMON_GONE)


def _waiting(suspect: Suspect, timers: Timers) -> Verdict:
    """Its daemon was started again and does not reach the store: that is no better than one that is away, and
    its guests may run well. Only its lease is silent."""
    what = f"its daemon waits for the store, and has been away for {suspect.sight.lease_age:.1f} s"
    return _away(suspect, timers, what, FenceCause.STORAGE_LOST)


def _away(suspect: Suspect, timers: Timers, what: str, cause: FenceCause) -> Verdict:
    age, grace = suspect.sight.lease_age, timers.daemon_grace
    if grace <= 0:
        return Watched(reason=f"{what}; daemonGrace is 0, so only people are told")
    if age < grace:
        return Watched(reason=f"{what}; it is fenced after {grace:g} s")
    return Candidate(cause=cause, reason=what)


def _storage(suspect: Suspect, timers: Timers) -> Verdict:
    """Heard, and cut from the store: it destroys its guests after `storageGrace`, and says so. One that does
    not get that done is fenced all the same, after twice the time."""
    sight = suspect.sight
    what = f"heard on the mesh, but its lease has not changed for {sight.lease_age:.1f} s"
    says_so = sight.heartbeat is not None and not sight.heartbeat.health.store
    if sight.lease_age < timers.storage_grace or not says_so:
        return Watched(reason=f"{what}; it keeps its VMs for now")
    if suspect.empty:
        return Candidate(
            cause=FenceCause.STORAGE_LOST, reason=f"{what}, and it says that it ended its guests"
        )
    if sight.lease_age < 2 * timers.storage_grace:
        return Watched(reason=f"{what}; it is to end its guests")
    return Candidate(cause=FenceCause.STORAGE_LOST, reason=what)
