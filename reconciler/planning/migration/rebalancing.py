"""Which VMs are moved so that rules are kept and nodes are evenly used, and which of these moves comes now.

Invariants: only VMs that can be migrated live are moved; a turn begins when all of the turn before have
arrived, and while everything is well; a run never goes on with a plan that was made for another state of the
cluster: when a move fails, or a VM is not where the plan has it, the run ends. docs/concepts/placement.md.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from reconciler.planning.packing.demands import NamedConstraint, NodeView
from reconciler.planning.packing.plans import Balancing, Kind, Mode, Policy, first_refused, plan
from reconciler.planning.placement.eviction import Guest, Way, way_of
from reconciler.planning.wall import ahead, later
from reconciler.resources.codec import encode
from reconciler.resources.infrastructure import BalancePolicy
from reconciler.resources.migrations import ENDED, MigrationPhase, MigrationRecord
from reconciler.resources.rebalancing import (
    MoveState,
    RebalanceMove,
    RebalancePhase,
    RebalanceRecord,
    RebalanceScope,
)

MODES = {
    RebalanceScope.REPAIR: Mode.MANUAL,
    RebalanceScope.PARTIAL: Mode.PARTIAL,
    RebalanceScope.FULL: Mode.FULL,
}
NOT_LIVE = "it is moved by no live migration"

LONGEST_REST = 86400.0
"""Seconds after which a VM is tried again, however often its migration failed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rest:
    """VMs that a run which begins by itself leaves where they are. `moved`: a short while ago, so that only a
    rule moves them again; `failed`: nothing does, and why."""

    moved: frozenset[str] = frozenset()
    failed: Mapping[str, str] = field(default_factory=dict)


def resting(migrations: Iterable[MigrationRecord], policy: BalancePolicy, now: str) -> Rest:
    """Who rests now, as far as it is on record. One whose migration failed rests for two hold-downs, twice as
    long after each further failure: so there is time for a run without it, however hopeless it is."""
    moved, failures, tried = set[str](), dict[str, int](), dict[str, MigrationRecord]()
    ended = (r for r in migrations if r.phase in ENDED and r.finished and not ahead(r.finished, now))
    for record in sorted(ended, key=lambda r: (r.finished, r.id)):
        well = record.phase is MigrationPhase.SUCCEEDED
        failures[record.vm] = 0 if well else failures.get(record.vm, 0) + 1
        tried[record.vm] = record
        if well and later(record.finished, policy.rest_seconds) > now:
            moved.add(record.vm)
    failed = {
        vm: f"its live migration to {record.target} failed: {record.message}"
        for vm, record in tried.items()
        if failures[vm] and later(record.finished, _rest(failures[vm], policy.hold_down_seconds)) > now
    }
    return Rest(moved=frozenset(moved), failed=failed)


def _rest(failures: int, hold_down: float) -> float:
    """Seconds after so many failures in a row (>= 1)."""
    return max(2 * hold_down, min(LONGEST_REST, hold_down * 2.0 ** min(failures, 16)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Draft:
    """`moves` in their turns; `kept`: VMs that would be looked at if they could be migrated, and why they
    cannot; `uneven`: the measure of balance before and after (0: perfectly even)."""

    moves: tuple[RebalanceMove, ...]
    kept: Mapping[str, str]
    uneven: tuple[float, float]

    @property
    def index(self) -> str:
        """The same for the same moves."""
        text = json.dumps([encode(move) for move in self.moves], sort_keys=True)
        return hashlib.sha256(text.encode()).hexdigest()[:12]


def draft(
    nodes: Sequence[NodeView],
    guests: Sequence[Guest],
    uids: Mapping[str, str],
    constraints: Sequence[NamedConstraint],
    scope: RebalanceScope,
    rest: Rest | None = None,
) -> Draft:
    """The moves that are worth it now, by those that do not rest."""
    rest = rest or Rest()
    kept: dict[str, str] = {}
    demands = []
    for guest in guests:
        way, why = way_of(guest)
        demand = guest.demand
        immovable = guest.immovable or rest.failed.get(demand.name, "")
        if way is not Way.MIGRATE or immovable or guest.paused or guest.leaving is not None:
            told = immovable or why or ("it is paused" if guest.paused else NOT_LIVE)
            if demand.node is not None and not demand.fixed and demand.name in uids:
                kept[demand.name] = told
            demand = replace(demand, fixed=demand.fixed or told, leaves=False)
        demands.append(demand)
    policy = Policy(balancing=Balancing(mode=MODES[scope], held=rest.moved))
    found = plan(nodes, demands, constraints, policy)
    if any(step.awaits for step in found.steps):
        return Draft(moves=(), kept=kept, uneven=found.uneven)  # whoever is stopped for another: the master's
    moves = [
        RebalanceMove(
            vm=step.vm,
            uid=uids.get(step.vm, ""),
            source=step.source,
            target=step.target,
            turn=step.turn + 1,
            reason=step.reason,
        )
        for step in found.steps
        if step.kind is Kind.MOVE and step.source is not None and step.target is not None
    ]
    if not changes(moves):
        moves = []
    return Draft(moves=tuple(moves), kept=kept, uneven=found.uneven)


def changes(moves: Sequence[RebalanceMove]) -> bool:
    """Whether any VM is elsewhere afterwards. A repair may move a VM for a preference that balance, which
    weighs less, then finds too dear, and take it back: a run of that would begin again for ever."""
    began = {move.vm: move.source for move in reversed(moves)}
    ends = {move.vm: move.target for move in moves}
    return any(began[vm] != ends[vm] for vm in ends)


@dataclass(frozen=True, slots=True, kw_only=True)
class Weather:
    """What keeps moves from being begun. `fenced`: nodes that are being fenced; `absent`: nodes with VMs that
    are not heard, or not ready; `leaving`: nodes that are drained; `busy`: VMs that are on their way by
    migrations of somebody else; `gone`: nodes that were deleted."""

    power_on: bool = True
    fenced: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    leaving: tuple[str, ...] = ()
    busy: tuple[str, ...] = ()
    gone: frozenset[str] = frozenset()


def obstacle(weather: Weather) -> str:
    """Why no move begins now; empty when one may."""
    if not weather.power_on:
        return "the cluster's power is Off"
    for nodes, what in (
        (weather.fenced, "is fenced, or about to be"),
        (weather.absent, "is not ready"),
        (weather.leaving, "is being drained"),
    ):
        if nodes:
            return f"node {nodes[0]} {what}"
    if weather.busy:
        return f"{weather.busy[0]} is on its way to another node"
    return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """Where a VM is: `node` owns it, or nobody; `still`: it runs there, and nothing of it is under way."""

    uid: str
    node: str
    still: bool


def advance(
    record: RebalanceRecord,
    places: Mapping[str, Place],
    migrations: Mapping[str, MigrationRecord],
    weather: Weather,
    now: str,
) -> tuple[RebalanceRecord, tuple[RebalanceMove, ...]]:
    """(the record as it is now, the moves to begin). `migrations`: by id."""
    moves: list[RebalanceMove] = []
    for move in record.moves:
        if any(each.vm == move.vm and each.state is not MoveState.DONE for each in moves):
            moves.append(move)  # where the VM is says nothing of this move before its earlier one is made
            continue
        after, problem = _look(move, places.get(move.vm), migrations.get(move.migration))
        if problem:
            ended = replace(record, moves=(*moves, *record.moves[len(moves) :]))
            return _end(ended, RebalancePhase.FAILED, problem, now), ()
        moves.append(after)
    record = replace(record, moves=tuple(moves))
    left = [move for move in moves if move.state is not MoveState.DONE]
    if not left:
        return _end(record, RebalancePhase.SUCCEEDED, f"{len(moves)} moved", now), ()
    turn = min(move.turn for move in left)
    due = [move for move in left if move.turn == turn and move.state is MoveState.WAITING]
    if any(move.state is MoveState.MOVING for move in left):
        return replace(record, message=""), ()
    if gone := sorted(weather.gone & {move.target for move in left}):
        return _end(record, RebalancePhase.FAILED, f"node {gone[0]} has left the cluster", now), ()
    if why := obstacle(weather):
        return replace(record, message=f"it waits: {why}"), ()
    for move in due:
        place = places.get(move.vm)
        if place is None or (place.uid, place.node) != (move.uid, move.source):
            problem = f"{move.vm} does not run on {move.source} any more"
            return _end(record, RebalancePhase.FAILED, problem, now), ()
        if not place.still:
            return replace(record, message=f"it waits: {move.vm} is not at rest on {move.source}"), ()
    return replace(record, message=""), tuple(due)


def _look(
    move: RebalanceMove, place: Place | None, migration: MigrationRecord | None
) -> tuple[RebalanceMove, str]:
    """(the move as it is now, why the run ends)."""
    arrived = place is not None and (place.uid, place.node) == (move.uid, move.target)
    if move.state is MoveState.WAITING and arrived:
        return replace(move, state=MoveState.DONE), ""
    if move.state is not MoveState.MOVING or (migration is not None and migration.phase not in ENDED):
        return move, ""
    if arrived:
        return replace(move, state=MoveState.DONE), ""
    if migration is None or migration.phase is MigrationPhase.SUCCEEDED:
        return move, f"{move.vm} does not run on {move.target}"
    return move, f"{move.vm} was not moved to {move.target}: {migration.message or migration.phase}"


def outdated(
    nodes: Sequence[NodeView],
    guests: Sequence[Guest],
    constraints: Sequence[NamedConstraint],
    moves: Sequence[RebalanceMove],
) -> str:
    """Why these moves, which are made together, are not possible any more; empty when they are. VMs that
    were placed, and rules that were made, since the plan are not in it."""
    targets = {move.vm: move.target for move in moves}
    if refused := first_refused(nodes, (each.demand for each in guests), constraints, targets):
        vm, why = refused
        return f"node {targets[vm]} does not take {vm} any more: {why.words}"
    return ""


def superseded(record: RebalanceRecord, why: str, now: str) -> RebalanceRecord:
    """The cluster is another one than the plan was made for."""
    return _end(record, RebalancePhase.FAILED, why, now)


def begun(record: RebalanceRecord, moves: Iterable[RebalanceMove], ids: Mapping[str, str]) -> RebalanceRecord:
    """With these moves under way; `ids`: by VM, the migration."""
    now = set(moves)
    return replace(
        record,
        moves=tuple(
            replace(move, state=MoveState.MOVING, migration=ids[move.vm]) if move in now else move
            for move in record.moves
        ),
    )


def cancelled(record: RebalanceRecord, now: str) -> RebalanceRecord:
    """A person ends it: what is on its way arrives, nothing more begins."""
    return _end(record, RebalancePhase.CANCELLED, "cancelled; moves that had begun go on", now)


def _end(record: RebalanceRecord, phase: RebalancePhase, message: str, now: str) -> RebalanceRecord:
    return replace(record, phase=phase, message=message, finished=now)
