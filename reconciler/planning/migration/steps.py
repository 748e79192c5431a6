"""The master's decision for one live migration: its next step, from the record and what both hosts say.

Invariants (SAFETY rules 5 and 17; those of its end are in resolving.py):
* The source calls at most once: `called` and the phase are written against each other's revisions.
* One that an older store has as under way orders nothing, and what was said of it then proves nothing: the
  claim goes to the host that has the guest, and no copy that has run is ended or resumed for it (rule 3),
  but for what a call has paused that the source's daemon has made since it began.
Every step can be repeated, and follows from the store alone: a master that takes over goes on.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from reconciler.planning.migration.facts import (
    Abort,
    Facts,
    Go,
    Hold,
    Open,
    Refuse,
    Step,
    Wait,
    Withdraw,
)
from reconciler.planning.migration.resolving import resolve
from reconciler.resources.migrations import (
    ENDED,
    ClaimMigration,
    Look,
    MigrationPhase,
    MigrationRecord,
    MigrationSide,
)
from reconciler.resources.records import Claim, ClaimPhase

PUT_BACK = "an older store was put back"
SLOWEST = 16 * 2**20
"""Bytes per second that a copying must reach on average, or its time is up."""

AT_LEAST = 60.0
"""Seconds that a copying may always take, and that both nodes may take to get ready for it."""

PATIENCE = 60.0
"""Seconds that one whose turn has come waits for what mostly passes by itself."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """What is asked for: by a person, a drain (`drain`: its id) or a plan (`reason`). `memory` in bytes,
    `bandwidth` in bytes per second (0: unlimited). `may_hold`: see MigrationRecord."""

    vm: str
    target: str
    memory: int
    reason: str
    bandwidth: int = 0
    may_hold: bool = False
    drain: str = ""


def request_migration(wanted: Wanted, claim: Claim, *, id: str, requested: str) -> MigrationRecord:
    """The record with which every migration begins. `requested`: the time of day."""
    return MigrationRecord(
        id=id,
        vm=wanted.vm,
        uid=claim.uid,
        source=claim.node,
        target=wanted.target,
        bandwidth=wanted.bandwidth,
        limit=limit_of(wanted.memory, wanted.bandwidth),
        may_hold=wanted.may_hold,
        reason=wanted.reason,
        drain=wanted.drain,
        requested=requested,
    )


def limit_of(memory: int, bandwidth: int) -> float:
    """Seconds that the copying may take: four times what a quiet guest's memory takes."""
    rate = min(bandwidth, SLOWEST) if bandwidth else SLOWEST
    return max(AT_LEAST, 4.0 * memory / rate)


def longest(record: MigrationRecord) -> float:
    """Seconds that the copying may take by the record as it is now; while the guest is held, too."""
    return 2.0 * record.limit if record.hold else record.limit


def hosts_of(claim: Claim) -> tuple[str, ...]:
    """The nodes that must be proven gone before the claim is emptied."""
    moving = claim.migration
    if moving is None:
        return (claim.node,) if claim.node else ()
    return tuple(node for node in (moving.source, moving.target) if node not in moving.gone)


def opened(facts: Facts) -> Claim:
    """The claim that names both nodes."""
    assert facts.claim is not None
    record = facts.record
    mark = ClaimMigration(id=record.id, source=record.source, target=record.target)
    return replace(facts.claim, migration=mark)


def withdrawn(record: MigrationRecord) -> MigrationRecord:
    """The record of an older store, without its orders."""
    return replace(record, outdated=True, abort=PUT_BACK, message=PUT_BACK, ends=(), retry=True)


def without(claim: Claim, node: str) -> Claim:
    """The claim of a migration after one of its hosts is proven cut off: it names the other one still.

    Its clients stay recorded, so that they are closed out before the VM starts again (SAFETY rule 8). With
    neither host left the caller empties it like any claim.
    """
    moving = claim.migration
    if moving is None or node not in (moving.source, moving.target) or node in moving.gone:
        return claim
    return replace(claim, migration=replace(moving, gone=tuple(sorted({*moving.gone, node}))))


def share_of(claim: Claim, node: str, said: MigrationSide | None) -> Claim:
    """The claim as far as it is this host's: while a migration is open, with its own clients only, so that
    nothing that is done to it is done to the other one. `said`: what the host has said of the migration."""
    moving = claim.migration
    if moving is None or node == moving.source:
        return claim
    clients = said.clients if said is not None and said.id == moving.id else ()
    return replace(claim, node=node, clients=clients)


def next_step(facts: Facts) -> Step:
    """What the master does now."""
    record, claim = facts.record, facts.claim
    if record.phase in ENDED:
        return Wait(reason="it has ended")
    moving = claim.migration if claim is not None else None
    if record.phase is MigrationPhase.PENDING:
        return Refuse(reason=PUT_BACK, retry=True) if facts.older else _begin(facts)
    if facts.older:
        return Withdraw()
    if claim is not None and not claim.node and claim.uid == record.uid:
        words = f"node {record.source} and node {record.target} were both lost: it is started again"
        return Refuse(reason=words)
    if claim is None or moving is None or moving.id != record.id:
        return Refuse(reason="the record of who owns the VM was changed by somebody else")
    source, target = _side(facts, moving, record.source), _side(facts, moving, record.target)
    match record.phase:
        case MigrationPhase.OPEN:
            return _await_target(facts, moving, source, target)
        case MigrationPhase.RUNNING:
            return _follow(facts, moving, source)
        case _:
            return resolve(facts, claim, moving, source, target)


def _side(facts: Facts, moving: ClaimMigration, node: str) -> MigrationSide | None:
    side = facts.sides.get(node)
    if node in moving.gone or side is None or side.id != facts.record.id:
        return None
    return side if side.session == facts.sessions.get(node) else None


def _begin(facts: Facts) -> Step:
    record, claim = facts.record, facts.claim
    if facts.leaving:
        return Refuse(reason=facts.leaving)
    if claim is None or claim.uid != record.uid or claim.node != record.source:
        return Refuse(reason=f"it does not run on node {record.source} any more")
    if record.source == record.target:
        return Refuse(reason=f"it is on node {record.target} already")
    if claim.phase is not ClaimPhase.RUNNING:
        return Refuse(reason="it is being started anew", retry=True)
    if facts.obstacle:
        return Refuse(reason=facts.obstacle, retry=True)
    if claim.migration is not None:
        return Wait(reason="another migration of it is under way")
    if facts.turn:
        return Wait(reason=facts.turn)
    hitch = facts.hitch
    if hitch is not None and facts.overdue:
        return Refuse(reason=f"{hitch.reason}, for longer than {PATIENCE:.0f} s", retry=hitch.retry)
    return Wait(reason=hitch.reason) if hitch is not None else Open()


def _early(facts: Facts, moving: ClaimMigration) -> Abort | None:
    """That it is to end before its time, however far it is."""
    if moving.target in moving.gone:
        return Abort(reason=f"node {moving.target} was lost", retry=True)
    if facts.leaving:
        return Abort(reason=facts.leaving)
    return Abort(reason=f"node {moving.target} goes down", retry=True) if facts.target_ends else None


def _obstacle(source: MigrationSide | None, target: MigrationSide | None) -> Abort | None:
    """What a host has found that is in the way, before anything has happened."""
    if source is not None and source.obstacle:
        return Abort(reason=source.obstacle)
    return Abort(reason=target.obstacle, retry=True) if target is not None and target.obstacle else None


def _await_target(
    facts: Facts, moving: ClaimMigration, source: MigrationSide | None, target: MigrationSide | None
) -> Step:
    if moving.source in moving.gone or facts.record.abort:
        return Go(phase=MigrationPhase.RESOLVING)
    early = _early(facts, moving) or _obstacle(source, target)
    if early is not None:
        return early
    if source is None or source.phase is not MigrationPhase.OPEN or source.look is Look.UNKNOWN:
        return _awaited(facts, f"node {moving.source} to say that it runs")
    if source.look is not Look.RUNNING or source.displaced:
        return Abort(reason=f"it does not run on node {moving.source} any more")
    if target is None or not target.ready:
        return _awaited(facts, f"node {moving.target} to be ready for it")
    if facts.target_fenced:  # it is back, and has said that nothing is left on it
        return Abort(reason=f"node {moving.target} is being fenced", retry=True)
    if target.displaced:
        return Abort(reason=f"node {moving.target} has another domain called {facts.record.vm}", retry=True)
    return Go(phase=MigrationPhase.RUNNING)


def _awaited(facts: Facts, what: str) -> Step:
    """Before anything is copied, so it is nothing against the guest when that does not come."""
    if facts.overdue:
        return Abort(reason=f"it waited longer than {AT_LEAST:.0f} s for {what}", retry=True)
    return Wait(reason=f"waiting for {what}")


def _follow(facts: Facts, moving: ClaimMigration, source: MigrationSide | None) -> Step:
    if moving.source in moving.gone:
        return Go(phase=MigrationPhase.RESOLVING)
    if source is not None and not source.busy and (source.called or facts.record.abort):
        return Go(phase=MigrationPhase.RESOLVING)
    early: Step | None = _early(facts, moving)
    if early is None and facts.overdue:
        too_long = Abort(reason=f"it took longer than {longest(facts.record):.0f} s")
        early = Hold() if _can_be_held(facts.record, source) else too_long
    if early is not None and not facts.record.abort:
        return early
    if source is None:
        return Wait(reason=f"waiting for node {moving.source} to say how far it is")
    if not source.called:
        return Wait(reason="it is about to begin")
    held = "; it stands still meanwhile" if facts.record.hold else ""
    return Wait(reason=f"its memory is being copied{held}")


def _can_be_held(record: MigrationRecord, source: MigrationSide | None) -> bool:
    """Whether the guest may stand still for the rest, and has not been held yet."""
    return source is not None and source.called and record.may_hold and not record.hold
