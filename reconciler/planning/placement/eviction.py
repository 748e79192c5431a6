"""Where the VMs of a node that is drained go, and those that went for it back: one step at a time.

Each VM goes as its `evictionStrategy` says: by live migration, or shut down in order and started elsewhere.
Invariants: a VM leaves only for a node that takes it now, so that it is away no longer than a restart takes;
none begins to leave a node, or to come back, while its `parallel` do (those that must share a node begin as
one); what has to stay has a reason in words; no guest that a person has paused is shut down: its memory would
be lost.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import partial

from reconciler.planning.packing.demands import FailedOn, NamedConstraint, NodeView, VmDemand
from reconciler.planning.packing.plans import Kind, Policy, Step, Why, companions, first_refused, plan, told
from reconciler.resources.virtualmachine import EvictionStrategy

LOOKS = 40_000
"""How much is tried to make room; the VMs of other nodes are never moved for it."""

STAYS = "its evictionStrategy is None: it stays until it is stopped"
PAUSED = "it is paused by `vcl pause`, and a shutdown would lose its memory: resume it, or stop it"
NEXT = "it waits for its turn"
OTHERS = "it is moved for no other VM"

LEFT_BEHIND = "~"
"""Of no VM's name."""

LAST_TO_GO = 2**40


@dataclass(frozen=True, slots=True, kw_only=True)
class Tries:
    """How its live migrations have failed in the drain that the VM's node is in. `last`: the last one, in
    words; `vain`: that speaks against all others too; `unfit`: the nodes that did not take it. `ended`:
    by target, the store's revision when the last one to it failed; also outside of a drain."""

    last: str = ""
    ended: Mapping[str, int] = field(default_factory=dict)
    vain: bool = False
    unfit: Mapping[str, FailedOn] = field(default_factory=dict)


class Way(StrEnum):
    """Restart: shut down where it is, started elsewhere. Migrate: moved while it runs."""

    RESTART = "Restart"
    MIGRATE = "Migrate"


@dataclass(frozen=True, slots=True, kw_only=True)
class Guest:
    """A VM as evictions see it. `paused`: by a person. `immovable`: why it cannot be migrated, empty when it
    can; `tries`: how that went in this drain. `leaving`: the node that still has it, while it is on its way
    to the node of its demand; `note`: how that goes, or what comes before. `claimed`: a node has it; if none
    does, or it is `failing` to start, it has no memory to lose."""

    demand: VmDemand
    strategy: EvictionStrategy
    paused: bool = False
    immovable: str = ""
    leaving: str | None = None
    note: str = ""
    tries: Tries = field(default_factory=Tries)
    claimed: bool = True
    failing: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Move:
    """To be begun now. `note`: why it is restarted, if it should rather migrate."""

    vm: str
    source: str
    target: str
    way: Way
    reason: str
    note: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Held:
    """A VM that should leave `node`, or come back to it, and does not (yet)."""

    vm: str
    node: str
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Evictions:
    """`moves` in the order in which they matter, `held` by name."""

    moves: tuple[Move, ...] = ()
    held: tuple[Held, ...] = ()

    def held_at(self, node: str) -> tuple[Held, ...]:
        """Those that should leave this node, or come back to it."""
        return tuple(each for each in self.held if each.node == node)


def way_of(guest: Guest) -> tuple[Way | None, str]:
    """How it leaves its node, or None and why it does not."""
    match guest.strategy:
        case EvictionStrategy.NONE:
            return None, STAYS
        case _ if guest.failing or not guest.claimed:
            return Way.RESTART, ""
        case EvictionStrategy.LIVE_MIGRATE:
            return (
                (None, f"it cannot be migrated: {guest.immovable}") if guest.immovable else (Way.MIGRATE, "")
            )
        case EvictionStrategy.LIVE_MIGRATE_IF_POSSIBLE if not (guest.immovable or guest.tries.vain):
            return Way.MIGRATE, ""
        case _:
            return (None, PAUSED) if guest.paused else (Way.RESTART, "")


def plan_evictions(
    nodes: Sequence[NodeView], guests: Sequence[Guest], constraints: Sequence[NamedConstraint]
) -> Evictions:
    """What to begin now, and what waits for what. A drain gets room before a return does; a VM that is asked
    for both goes straight back, unless a migration of it has failed in that drain."""
    drained = {node.name for node in nodes if node.leaving}
    both = {g.demand.name for g in guests if g.demand.node in drained and not g.tries.last}
    others = {g.demand.name for g in guests if g.demand.node not in drained}
    moves: list[Move] = []
    held: list[Held] = []
    for part in (partial(_come_back, both), _leave, partial(_come_back, others)):
        found = part(nodes, _on_their_way(guests, moves), constraints)
        moves += found.moves
        held += found.held
    return Evictions(moves=tuple(moves), held=tuple(sorted(held, key=lambda each: each.vm)))


def left_on(node: str, vm: VmDemand) -> VmDemand:
    """What a VM that is on its way still takes up on the node that it leaves."""
    return VmDemand(
        name=f"{vm.name}{LEFT_BEHIND}",
        cpu=vm.cpu,
        memory=vm.memory,
        priority=LAST_TO_GO,
        controller=vm.controller,
        node=node,
        fixed="it leaves",
        going=True,
        holds=vm.holds,
    )


def _on_their_way(guests: Sequence[Guest], moves: Iterable[Move]) -> list[Guest]:
    """The guests once these moves have begun."""
    begun = {move.vm: move for move in moves}
    found: list[Guest] = []
    for guest in guests:
        if move := begun.get(guest.demand.name):
            found.append(Guest(demand=left_on(move.source, guest.demand), strategy=guest.strategy))
            found.append(replace(guest, demand=replace(guest.demand, node=move.target), leaving=move.source))
        else:
            found.append(guest)
    return found


def _leave(
    nodes: Sequence[NodeView], guests: Sequence[Guest], constraints: Sequence[NamedConstraint]
) -> Evictions:
    leaving = {node.name for node in nodes if node.leaving}
    if not leaving:
        return Evictions()
    there = {g.demand.name: g for g in guests if g.demand.node in leaving and _settled(g)}
    ways = {name: way_of(guest) for name, guest in there.items()}
    held = [_held(there[name], why) for name, (way, why) in ways.items() if way is None]
    going = {name: way for name, (way, _) in ways.items() if way is not None}
    demands = [_to_leave(g, going.get(g.demand.name)) for g in guests if g.demand.node is not None]
    found = plan(nodes, demands, constraints, Policy(looks=LOOKS))
    nowhere = {vm for vm in found.stays if going.get(vm) is Way.MIGRATE and there[vm].tries.unfit}
    if nowhere:
        return _leave(nodes, [_whatever(g) if g.demand.name in nowhere else g for g in guests], constraints)
    steps = [step for step in found.steps if step.kind is Kind.MOVE and step.vm in going]
    turns = _Turns(nodes, {demand.name: demand for demand in demands}, constraints)
    begun = turns.begun(steps, there, _under_way(guests))
    moves = [
        Move(
            vm=step.vm,
            source=step.source or "",
            target=step.target or "",
            way=going[step.vm],
            reason=f"{step.source} is drained",
            note=there[step.vm].tries.last if going[step.vm] is Way.RESTART else "",
        )
        for step in begun
    ]
    later = {step.vm for step in steps} - {step.vm for step in begun}
    held += [_held(there[vm], NEXT) for vm in sorted(later)]
    held += [_held(there[vm], _nowhere(why)) for vm, why in found.stays.items() if vm in going]
    return Evictions(moves=tuple(moves), held=tuple(held))


def _to_leave(guest: Guest, way: Way | None) -> VmDemand:
    """What it asks for. Nodes that did not take it as it runs are left out."""
    demand = guest.demand
    if way is None:
        return replace(demand, fixed=demand.fixed or OTHERS, leaves=False)
    return replace(demand, failed={**demand.failed, **guest.tries.unfit}) if way is Way.MIGRATE else demand


def _whatever(guest: Guest) -> Guest:
    """No other node is left that might take it as it runs: it is restarted, or tried where it failed."""
    return replace(guest, tries=replace(guest.tries, vain=True, unfit={}))


def _rank(ways: Sequence[tuple[Guest, str]]) -> tuple[int, int]:
    """Of VMs that go as one, each with its target: the important first. A migration that has failed goes to
    the end of the queue, or it might take every turn."""
    failed = (guest.tries.ended.get(to, 0) for guest, to in ways if way_of(guest)[0] is Way.MIGRATE)
    return max(failed, default=0), -max(guest.demand.priority for guest, _ in ways)


class _Turns:
    """Which of a plan's steps are begun. The plan's order is one in which they are possible; out of it a step
    is begun only when its target takes it as things are. VMs that must share a node go together."""

    def __init__(
        self,
        nodes: Sequence[NodeView],
        demands: dict[str, VmDemand],
        constraints: Sequence[NamedConstraint],
    ) -> None:
        self._nodes = nodes
        self._parallel = {node.name: node.parallel for node in nodes}
        self._demands = demands
        self._constraints = constraints

    def begun(
        self, steps: Sequence[Step], guests: Mapping[str, Guest], under_way: Counter[str]
    ) -> list[Step]:
        """In the order of their ranks."""
        turns: dict[int, list[Step]] = {}
        for step in steps:
            turns.setdefault(step.turn, []).append(step)

        def rank(turn: int) -> tuple[int, int, int]:
            return *_rank([(guests[step.vm], step.target or "") for step in turns[turn]]), turn

        found: list[Step] = []
        left = set(turns)
        for turn in sorted(turns, key=rank):
            some = turns[turn]
            full = any(under_way[step.source or ""] >= self._parallel[step.source or ""] for step in some)
            if full or (turn > min(left) and not self._possible(some)):
                continue
            left.remove(turn)
            found += some
            for step in some:
                under_way[step.source or ""] += 1
                self._demands[step.vm] = replace(self._demands[step.vm], node=step.target)
        return found

    def _possible(self, some: Sequence[Step]) -> bool:
        targets = {step.vm: step.target or "" for step in some}
        return not first_refused(self._nodes, self._demands.values(), self._constraints, targets)


def _come_back(
    among: Collection[str],
    nodes: Sequence[NodeView],
    guests: Sequence[Guest],
    constraints: Sequence[NamedConstraint],
) -> Evictions:
    """To nodes that take VMs again; what finds no room there stays where it is."""
    moves: list[Move] = []
    held: list[Held] = []
    coming, going = Counter(g.demand.node for g in guests if g.leaving is not None), _under_way(guests)
    for home, some in _recalled(nodes, [g for g in guests if g.demand.name in among], constraints):
        ways = {guest.demand.name: way_of(guest) for guest in some}
        held += [Held(vm=vm, node=home.name, reason=why) for vm, (way, why) in ways.items() if way is None]
        sources = {guest.demand.name: guest.demand.node or "" for guest in some}
        reason = f"it left {home.name} for a drain"
        together = [
            Move(vm=vm, source=sources[vm], target=home.name, way=way, reason=reason)
            for vm, (way, _) in ways.items()
            if way is not None
        ]
        drained = (node for node in nodes if node.leaving and node.name in sources.values())
        busy = coming[home.name] >= home.parallel or any(going[n.name] >= n.parallel for n in drained)
        if why := NEXT if busy else _no_way_back(nodes, _on_their_way(guests, moves), constraints, together):
            held += [Held(vm=move.vm, node=home.name, reason=why) for move in together]
            continue
        moves += together
        coming[home.name] += len(together)
        going.update(move.source for move in together)
    return Evictions(moves=tuple(moves), held=tuple(held))


def _recalled(
    nodes: Sequence[NodeView], guests: Sequence[Guest], constraints: Sequence[NamedConstraint]
) -> list[tuple[NodeView, list[Guest]]]:
    """Who is to come back where, by rank; those that must share a node as one."""
    homes = {vm: node.name for node in nodes if not node.refuses for vm in node.recalls}
    found: list[tuple[NodeView, list[Guest]]] = []
    for home in (node for node in nodes if node.recalls):
        mine = (g for g in guests if homes.get(g.demand.name) == home.name and _settled(g))
        away = {g.demand.name: g for g in mine if g.demand.node not in (None, home.name)}
        groups = companions(nodes, (guest.demand for guest in away.values()), constraints)
        found += [(home, [away[vm] for vm in group]) for group in groups]
    found.sort(key=lambda each: min(guest.demand.name for guest in each[1]))
    return sorted(found, key=lambda each: _rank([(guest, each[0].name) for guest in each[1]]))


def _no_way_back(
    nodes: Sequence[NodeView],
    guests: Sequence[Guest],
    constraints: Sequence[NamedConstraint],
    moves: Sequence[Move],
) -> str:
    """Why these moves cannot be made together; empty when they can."""
    refused = first_refused(nodes, (g.demand for g in guests), constraints, {m.vm: m.target for m in moves})
    if refused is None:
        return ""
    vm, why = refused
    who = f"{' and '.join(move.vm for move in moves)} go together; {vm}: " if len(moves) > 1 else ""
    return f"it cannot go back: {who}{why.words}"


def _settled(guest: Guest) -> bool:
    """Whether it is where it counts, and nobody stops it."""
    return guest.leaving is None and not guest.demand.going and not guest.demand.fixed


def _under_way(guests: Iterable[Guest]) -> Counter[str]:
    """How many are leaving each node."""
    return Counter(guest.leaving for guest in guests if guest.leaving is not None)


def _held(guest: Guest, reason: str) -> Held:
    return Held(vm=guest.demand.name, node=guest.demand.node or "", reason=reason)


def _nowhere(why: Mapping[str, Why]) -> str:
    return f"no other node takes it: {told(why)}" if why else "there is no other node"
