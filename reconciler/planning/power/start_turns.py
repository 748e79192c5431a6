"""Which VMs may start now after the cluster was shut down, and what the others wait for.

Invariants: a VM waits for those that it starts after only while they may still come up, so that one that is
broken, halted or unknown holds nobody for ever; and no more start at once than was asked for, the more
important ones first, also of those that get a place only long after the others run.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum

from reconciler.planning.placement.desired import Wish
from reconciler.planning.placement.master import MasterPlan, NotPlaced, VmRecords
from reconciler.planning.placement.placing import NodeView
from reconciler.planning.wall import between
from reconciler.resources.records import ClaimPhase
from reconciler.resources.shutdowns import PowerStart
from reconciler.resources.startorder import Order, order_of

PATIENCE = 300.0
"""Seconds for which a VM that has a place and does not run yet is waited for: its disks may be made first. So
long, from the beginning, also one without a place is, while a node takes none yet."""


class Standing(StrEnum):
    """How far a VM is. Out: it is not to run, or it failed, and nobody waits for it."""

    WAITING = "Waiting"
    STARTING = "Starting"
    RUNNING = "Running"
    OUT = "Out"


def start_turns(
    order: Order, standings: Mapping[str, Standing], parallel: int, limited: Collection[str]
) -> dict[str, str]:
    """By VM that is to start and has not: what it waits for, or nothing when it may start now. A VM without
    a standing is out. `parallel`: so many of the `limited` ones start at once."""
    waiting = [vm for vm in order.places if standings.get(vm) is Standing.WAITING]
    room = parallel - sum(standings.get(vm) is Standing.STARTING for vm in limited)
    turns: dict[str, str] = {}
    for vm in sorted(waiting, key=lambda vm: (-order.places[vm].wave, vm)):
        before = [
            other
            for other in order.places[vm].after
            if standings.get(other) in (Standing.WAITING, Standing.STARTING)
        ]
        if before:
            turns[vm] = f"it starts after {', '.join(before)} (startAfter)"
        elif vm not in limited:
            turns[vm] = ""
        elif room <= 0:
            turns[vm] = f"it waits for its turn: {parallel} start at once"
        else:
            turns[vm], room = "", room - 1
    return turns


def in_turn(plan: MasterPlan, vms: Sequence[VmRecords], start: PowerStart | None, now: str) -> MasterPlan:
    """The plan without the starts whose turn it is not; those are told what they wait for. `start`: the last
    one of the cluster; `now`: by the wall. A VM that runs, or moves, is none of them."""
    if not plan.binds:
        return plan
    after = {r.metadata.name: r.spec.start_after for r in vms if r.spec.start_after}
    by_name = {records.metadata.name: records for records in vms}
    parallel = start.parallel if start is not None else 0
    limited: Collection[str] = ()
    if start is not None and parallel:
        limited = start.left if start.finished else by_name
    if not (after or limited):
        return plan
    placed = {bind.vm for bind in plan.binds}
    standings = {name: _standing(records, name in placed, now) for name, records in by_name.items()}
    order = order_of({name: records.spec.priority for name, records in by_name.items()}, after)
    turns = start_turns(order, standings, parallel, limited)
    held: dict[str, str] = {bind.vm: turns[bind.vm] for bind in plan.binds if turns.get(bind.vm)}
    if not held:
        return plan
    waiting = [NotPlaced(vm=vm, reason=why, in_turn=True) for vm, why in held.items()]
    return replace(
        plan,
        binds=tuple(bind for bind in plan.binds if bind.vm not in held),
        not_placed=tuple(sorted((*plan.not_placed, *waiting), key=lambda each: each.vm)),
    )


def progress(
    start: PowerStart, plan: MasterPlan, vms: Sequence[VmRecords], nodes: Sequence[NodeView], now: str
) -> PowerStart:
    """The record of a start as it is by now. It has ended when nothing is on its way up any more, and nobody
    waits for a turn, nor for a node that takes nothing yet; `left` are those that still have no place."""
    if start.finished and not start.left:
        return start
    left = tuple(sorted(r.metadata.name for r in vms if _without_place(r)))
    starting = {r.metadata.name for r in vms if _standing(r, False, now) is Standing.STARTING}
    if start.finished:
        return replace(start, left=tuple(vm for vm in start.left if vm in starting.union(left)))
    if plan.binds or starting:
        return start
    missing = any(node.refuses for node in nodes) and _lately(start.ordered, now)
    return start if left and missing else replace(start, finished=now, left=left)


def _without_place(records: VmRecords) -> bool:
    owned = records.claim is not None and bool(records.claim.node)
    return records.desired.wish is Wish.RUN and records.binding is None and not owned


def _standing(records: VmRecords, placed: bool, now: str) -> Standing:
    """`placed`: it is about to get a place."""
    claim, binding = records.claim, records.binding
    if records.desired.wish is not Wish.RUN:
        return Standing.OUT
    if claim is not None and claim.node:
        return Standing.RUNNING if claim.phase is ClaimPhase.RUNNING else _starting(records, now)
    if placed:
        return Standing.WAITING
    return _starting(records, now) if binding is not None else Standing.OUT


def _starting(records: VmRecords, now: str) -> Standing:
    bound = records.binding.bound if records.binding is not None else ""
    if records.failed or not _lately(bound, now):
        return Standing.OUT
    return Standing.STARTING


def _lately(time: str, now: str) -> bool:
    """Not when the clock was set back since, as happens soon after a boot: that would be waited for too."""
    return abs(between(time, now, otherwise=math.inf)) <= PATIENCE
