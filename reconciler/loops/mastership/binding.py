"""The master: binds VMs to nodes and says why not, ends bindings, finishes deletions.

Invariants: every write compares the epoch (and schema), so a master that was replaced while it slept cannot
write; of a VM whose records changed after they were read for the plan nothing is written; each write compares
them.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from reconciler.loops.mastership.takeovers import Takeovers
from reconciler.loops.migration.master import Migrations
from reconciler.loops.migration.rebalancing import Rebalancer, RebalancerContext, Situation
from reconciler.loops.migration.requests import Ask, new_migration
from reconciler.loops.placement.context import MasterContext
from reconciler.loops.placement.input import (
    away,
    migrations_by_vm,
    read_constraints,
    read_nodes,
    read_vm,
)
from reconciler.loops.placement.writes import placed_status
from reconciler.loops.store.writer import conflicts
from reconciler.planning.placement.desired import Wish, runs
from reconciler.planning.placement.eviction import Evictions, Guest, Held, Move, Way
from reconciler.planning.placement.master import (
    Bind,
    Finalise,
    MasterPlan,
    NotPlaced,
    Stay,
    Unbind,
    VmRecords,
    guests_of,
)
from reconciler.planning.placement.placing import NamedConstraint, NodeView
from reconciler.planning.power.drains import drain_status, with_unplanned
from reconciler.planning.power.node_intents import BY_MANIFEST, InForce, asks_nothing, kept
from reconciler.planning.power.start_turns import in_turn, progress
from reconciler.resources import keys
from reconciler.resources.errors import StoreError
from reconciler.resources.infrastructure import NodeSpec
from reconciler.resources.inventories import LEARNT
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import MigrationRecord
from reconciler.resources.records import Binding, EventType, NodeIntent, Tombstone, dump
from reconciler.resources.shutdowns import PowerStart
from reconciler.resources.status import NodeMasterStatus

log = logging.getLogger(__name__)

RESYNC = 30.0
SETTLE = 0.02
"""Seconds to gather changes before a pass: a burst of a thousand files is one or a few passes."""

_RELEVANT = (
    keys.SPECS,
    keys.INTENTS,
    keys.BINDINGS,
    keys.CLAIMS,
    f"{keys.NODE_STATUS}{Kind.NODE}/",
    keys.EPOCH,
    keys.FENCES,
    keys.FAILURES,
    keys.MIGRATIONS,
    keys.REBALANCE,
    keys.INVENTORIES,
    keys.OWN_IMAGES,
    LEARNT,
)
_OF_ONE_VM = (
    f"{keys.SPECS}{Kind.VIRTUAL_MACHINE}/",
    f"{keys.INTENTS}{Kind.VIRTUAL_MACHINE}/",
    keys.BINDINGS,
    keys.CLAIMS,
    keys.FAILURES,
)
_BATCH = 50
MIGRATE_AGAIN = 60.0
"""Seconds from one request for a VM's migration to the next one to that node, if it came to nothing."""
LARGE = 500
"""VMs from which on a plan is made on a thread: it takes longer than heartbeats and leases may wait for."""


class Master:
    """One mastership. `run()` ends when the epoch is another's."""

    def __init__(self, context: MasterContext) -> None:
        self._context = context
        self._changed = asyncio.Event()
        self._migrations = Migrations(context, lambda: list(self._records.values()))
        self._rebalancer = Rebalancer(
            RebalancerContext(
                clock=context.clock,
                views=context.views,
                writer=context.writer,
                event=context.event,
                absent=context.absent,
            )
        )
        self._takeovers = Takeovers(context, self._write)
        self._records: dict[str, VmRecords] = {}
        self._dirty: set[str] | None = None
        self._outdated: set[str] = set()
        """The VMs whose records changed since they were read for the plan at hand."""
        self._pass_seconds = 0.0
        self._resting: dict[tuple[str, str, str], float] = {}
        """Whose migration was asked for, from where, to where, and until when it is not again (monotonic)."""
        self._asked = 0

    async def run(self) -> None:
        """Pass after pass, and live migrations beside them, until the epoch is lost."""
        async with asyncio.TaskGroup() as group:
            migrations = group.create_task(self._migrations.run())
            await self._plan_on()
            migrations.cancel()

    async def _plan_on(self) -> None:
        unsubscribe = self._context.views.cache.subscribe(self._note)
        try:
            while self._context.writer.holds(keys.EPOCH):
                self._changed.clear()
                try:
                    await self.step()
                except StoreError as error:
                    log.warning("master: %s; trying again", error)
                    await asyncio.sleep(1.0)
                    continue
                await self._wait()
            log.warning("master: epoch %d is over; this node writes no more", self._context.epoch.epoch)
        finally:
            unsubscribe()

    def look_again(self) -> None:
        """Something outside of the store changed: plan again, for all VMs."""
        self._dirty = None
        self._changed.set()

    def _note(self, changed: frozenset[str]) -> None:
        for key in changed:
            if not key.startswith(_RELEVANT):
                continue
            self._changed.set()
            vm = self._vm_of(key)
            if not vm:
                self._dirty = None
                continue
            self._outdated.add(vm)
            if self._dirty is not None:
                self._dirty.add(vm)

    def _vm_of(self, key: str) -> str:
        """The one VM that a change of this key concerns; empty when it may be any."""
        if key.startswith(keys.MIGRATIONS):
            record = self._context.views.record(key, MigrationRecord)
            return record.vm if record is not None else ""
        prefix = next((p for p in _OF_ONE_VM if key.startswith(p)), None)
        return key.removeprefix(prefix).partition("/")[0] if prefix is not None else ""

    async def _wait(self) -> None:
        try:
            async with asyncio.timeout(1.0 if self._takeovers.waits else RESYNC):
                await self._changed.wait()
        except TimeoutError:
            self._dirty = None
            return
        await asyncio.sleep(max(SETTLE, 2.0 * self._pass_seconds))

    async def step(self) -> MasterPlan:
        """One pass: plan, then write what it says. Raises StoreError."""
        began = self._context.clock.monotonic()
        await self._keep_intents()
        self._read_changed()
        held = await self._takeovers.look(self._records)
        if held is None:
            return MasterPlan()
        nodes = read_nodes(self._context.views, self._context.absent)
        constraints = read_constraints(self._context.views)
        vms = [self._as_sought(records) for name, records in self._records.items() if name not in held]
        plan = await self._plan(vms, nodes, constraints)
        plan = await self._in_turn(plan, nodes)
        self._pass_seconds = self._context.clock.monotonic() - began
        for final in plan.finals:
            await self._finalise(final)
        for unbind in plan.unbinds:
            await self._unbind(unbind)
        binds = (*plan.confirms, *plan.binds)
        for start in range(0, len(binds), _BATCH):
            await self._bind(binds[start : start + _BATCH])
        for start in range(0, len(plan.not_placed), _BATCH):
            await self._tell(plan.not_placed[start : start + _BATCH])
        await self._tell_stays(plan.stays)
        await self._evict(plan, [node.name for node in nodes], held)
        await self._rebalance(nodes, constraints)
        return plan

    def _as_sought(self, records: VmRecords) -> VmRecords:
        """Anew for each plan: who is heard is in no record."""
        whereabouts = self._context.whereabouts
        if records.desired.wish is not Wish.DELETED or whereabouts is None:
            return records
        return replace(records, sought=whereabouts.is_sought(records.metadata.name))

    async def _keep_intents(self) -> None:
        """Bring what verbs asked of nodes in step with the manifests. What cannot be read is left alone."""
        views, cache = self._context.views, self._context.views.cache
        prefix = keys.intent(Kind.NODE, "")
        asked = (item.key.removeprefix(prefix) for item in cache.prefix(prefix))
        for name in sorted({*views.names(Kind.NODE), *asked}):
            key, said = keys.intent(Kind.NODE, name), keys.spec(Kind.NODE, name)
            spec, intent = views.spec(Kind.NODE, name, NodeSpec), views.record(key, NodeIntent)
            if (spec is None and views.exists(said)) or (intent is None and views.exists(key)):
                continue
            before, at = intent or NodeIntent(), {each: cache.revision_of(each) for each in (key, said)}
            after = kept(spec or NodeSpec(), before, f"{BY_MANIFEST}-{at[said]}")
            if after == before:
                continue
            if not asks_nothing(after):
                await self._write(at, {key: dump(after)})
            elif intent is not None:
                await self._write(at, {}, deletes=(key,))

    async def _rebalance(self, nodes: list[NodeView], constraints: list[NamedConstraint]) -> None:
        situation = Situation(vms=list(self._records.values()), nodes=nodes, constraints=constraints)
        try:
            await self._rebalancer.step(situation)
        except StoreError:
            raise
        except Exception:
            # A bug here is no reason to give up mastership: VMs are placed all the same.
            log.exception("rebalancing: unexpected error")

    async def _in_turn(self, plan: MasterPlan, nodes: list[NodeView]) -> MasterPlan:
        """What may start now, of what is to start; nothing moves while the cluster is shut down."""
        context, vms, now = self._context, list(self._records.values()), self._context.clock.wall()
        if not context.views.power_on():
            return replace(plan, evictions=Evictions())
        start = context.views.record(keys.POWER_START, PowerStart)
        if start is not None:
            after = progress(start, plan, vms, nodes, now)
            if after != start:
                await self._note_start(after, ended=not start.finished)
        return in_turn(plan, vms, start, now)

    async def _note_start(self, start: PowerStart, *, ended: bool) -> None:
        key, words = keys.POWER_START, "all VMs that can run do"
        words += f"; without a place: {len(start.left)}" if start.left else ""
        written = await self._write({key: self._context.views.cache.revision_of(key)}, {key: dump(start)})
        if written and ended:
            log.info("the start of the cluster has ended: %s", words)
            self._context.event(EventType.NORMAL, Kind.CLUSTER, "cluster", "Started", words)

    async def _evict(self, plan: MasterPlan, nodes: list[str], unplanned: Mapping[str, str]) -> None:
        """Begin the moves, and record how far each drain is. `unplanned`: why VMs are not in the plan."""
        evictions = self._without_resting(plan.evictions)
        restarts = [move for move in evictions.moves if move.way is Way.RESTART]
        await self._bind(tuple(Bind(vm=m.vm, node=m.target, reason=m.reason) for m in restarts))
        for move in evictions.moves:
            if move.way is Way.MIGRATE:
                await self._migrate(move)
        views, now = self._context.views, self._context.clock.wall()
        guests: list[Guest] | None = None
        for name in nodes:
            key, asked = keys.master_status(Kind.NODE, name), views.node_in_force(name)
            before = views.record(key, NodeMasterStatus)
            if not asked.drain and (before is None or (before.finished and not before.away)):
                continue
            guests = guests_of(list(self._records.values())) if guests is None else guests
            absent = away(views, self._context.absent, name)
            waits = with_unplanned(evictions, name, unplanned)
            after = drain_status(name, before, asked, guests, waits, now, absent)
            if after is not None and after != before and await self._write({}, {key: dump(after)}):
                self._tell_drain(name, asked, before, after)

    def _without_resting(self, evictions: Evictions) -> Evictions:
        """What was asked for a moment ago and is not under way has failed, unless the VM has got there: it is
        left alone for a while."""
        now = self._context.clock.monotonic()
        for vm, source, target in list(self._resting):
            claim = self._context.views.claim(vm)
            there = claim is not None and claim.node == target and claim.migration is None
            if there or self._resting[vm, source, target] <= now:
                del self._resting[vm, source, target]
        resting = [
            move
            for move in evictions.moves
            if move.way is Way.MIGRATE and (move.vm, move.source, move.target) in self._resting
        ]
        held = [
            Held(vm=m.vm, node=it, reason=self._again(m.vm)) for m in resting for it in (m.source, m.target)
        ]
        return Evictions(
            moves=tuple(move for move in evictions.moves if move not in resting),
            held=tuple(sorted((*evictions.held, *held), key=lambda each: each.vm)),
        )

    def _again(self, vm: str) -> str:
        records = self._records.get(vm)
        last = records.tries.last if records is not None else ""
        return f"{last}; it is tried again soon" if last else "its migration is tried again soon"

    async def _migrate(self, move: Move) -> None:
        """Ask for the VM's live migration, as a person would."""
        context, cache = self._context, self._context.views.cache
        claim, spec = context.views.claim(move.vm), context.views.vm(move.vm)
        if claim is None or spec is None or claim.node != move.source or not self._stands(move.vm):
            return
        if not runs(claim):
            return  # until its start has succeeded, or failed
        drain = context.views.node_in_force(move.source).drain or ""
        at = cache.revision_of(keys.claim(move.vm))
        # One for each run of the VM on the node and each try: two masters cannot ask twice.
        seed = f"{claim.uid}/{at}/{drain}/{self._asked}"
        self._asked += 1
        ask = Ask(vm=move.vm, target=move.target, reason=move.reason, seed=seed, drain=drain)
        record = new_migration(context.views, ask, spec, claim, context.clock.wall())
        key = keys.migration(record.id)
        if await self._write({key: 0, keys.claim(move.vm): at}, {key: dump(record)}):
            resting = (move.vm, move.source, move.target)
            self._resting[resting] = context.clock.monotonic() + MIGRATE_AGAIN
            log.info("vm %s: to be migrated to %s: %s", move.vm, move.target, move.reason)

    def _tell_drain(
        self, name: str, asked: InForce, before: NodeMasterStatus | None, after: NodeMasterStatus
    ) -> None:
        event = partial(self._context.event, EventType.NORMAL, Kind.NODE, name)
        if before is None or before.started != after.started:
            words = "its VMs are shut down with it" if asked.stops else "its VMs are moved away"
            log.info("node %s: %s", name, words)
            event("Draining", words)
        if after.finished and (before is None or before.finished != after.finished):
            words = "the drain was cancelled; VMs that are left stay" if after.cancelled else "no VM is left"
            log.info("node %s: %s", name, words)
            event("DrainCancelled" if after.cancelled else "Drained", words)

    async def _plan(
        self, vms: list[VmRecords], nodes: list[NodeView], constraints: list[NamedConstraint]
    ) -> MasterPlan:
        if len(vms) < LARGE:
            return self._context.plan(vms, nodes, constraints)
        return await asyncio.to_thread(self._context.plan, vms, nodes, constraints)

    def _stands(self, vm: str) -> bool:
        """Whether the VM's records are those that the plan was made from; if not, the next plan decides."""
        return vm not in self._outdated

    def _read_changed(self) -> None:
        """Bring the VMs' records up to date: all of them after a change that concerns all."""
        views = self._context.views
        self._outdated.clear()
        dirty, self._dirty = self._dirty, set()
        if dirty is None:
            self._records.clear()
            dirty = set(views.names(Kind.VIRTUAL_MACHINE))
        power, now, migrations = views.power_on(), self._context.clock.wall(), migrations_by_vm(views)
        for name in dirty:
            records = read_vm(views, name, power_on=power, now=now, migrations=migrations)
            if records is None:
                self._records.pop(name, None)
            else:
                self._records[name] = records

    async def _bind(self, binds: tuple[Bind, ...]) -> None:
        context, cache = self._context, self._context.views.cache
        compares: dict[str, int] = {}
        puts: dict[str, bytes] = {}
        written: list[Bind] = []
        for bind in binds:
            record = context.views.spec_record(Kind.VIRTUAL_MACHINE, bind.vm)
            known = self._records.get(bind.vm)
            if record is None or known is None or not self._stands(bind.vm):
                continue
            spec, binding = keys.spec(Kind.VIRTUAL_MACHINE, bind.vm), keys.binding(bind.vm)
            if context.views.exists(binding):
                # It moves: only from a node that has not claimed it again meanwhile.
                compares[keys.claim(bind.vm)] = cache.revision_of(keys.claim(bind.vm))
            compares[spec] = cache.revision_of(spec)
            compares[binding] = cache.revision_of(binding)
            puts[binding] = dump(
                Binding(
                    node=bind.node,
                    uid=record.metadata.uid,
                    epoch=context.epoch.epoch,
                    bound=context.clock.wall(),
                    reason=bind.reason,
                    needs=known.needs,
                )
            )
            puts.update(self._status(bind.vm, bind.node, True, bind.reason))
            written.append(bind)
        if written and await self._write(compares, puts):
            for bind in written:
                log.info("vm %s: bound to %s: %s", bind.vm, bind.node, bind.reason)
                self._event(bind.vm, "Placed", f"on {bind.node}: {bind.reason}")

    async def _unbind(self, unbind: Unbind) -> None:
        if not self._stands(unbind.vm):
            return
        cache = self._context.views.cache
        binding, claim = keys.binding(unbind.vm), keys.claim(unbind.vm)
        compares = {binding: cache.revision_of(binding), claim: cache.revision_of(claim)}
        if await self._write(compares, {}, deletes=(binding,)):
            log.info("vm %s: unbound: %s", unbind.vm, unbind.reason)

    async def _tell(self, reasons: tuple[NotPlaced, ...]) -> None:
        puts: dict[str, bytes] = {}
        for item in reasons:
            puts.update(self._status(item.vm, None, False, item.reason))
        if puts and await self._write({}, puts):
            for item in reasons:
                if keys.master_status(Kind.VIRTUAL_MACHINE, item.vm) in puts:
                    if item.in_turn:
                        log.info("vm %s: %s", item.vm, item.reason)
                        continue
                    log.info("vm %s: not placed: %s", item.vm, item.reason)
                    self._event(item.vm, "Unschedulable", item.reason, EventType.WARNING)

    async def _tell_stays(self, stays: tuple[Stay, ...]) -> None:
        puts: dict[str, bytes] = {}
        for item in stays:
            puts.update(self._status(item.vm, item.node, True, item.reason))
        if puts and await self._write({}, puts):
            for item in stays:
                if keys.master_status(Kind.VIRTUAL_MACHINE, item.vm) in puts:
                    log.info("vm %s: %s", item.vm, item.reason)

    async def _finalise(self, final: Finalise) -> None:
        """The VM's last transaction: nothing of it stays but the tombstone."""
        context, cache = self._context, self._context.views.cache
        kind, name = Kind.VIRTUAL_MACHINE, final.vm
        record = context.views.spec_record(kind, name)
        if record is None or not self._stands(name):
            return
        spec, claim = keys.spec(kind, name), keys.claim(name)
        mine = (
            spec,
            claim,
            keys.binding(name),
            keys.intent(kind, name),
            keys.pin(name),
            keys.backup(name),
            keys.node_status(kind, name),
            keys.master_status(kind, name),
            *(item.key for item in cache.prefix(keys.failures(name))),
        )
        last, before = context.views.claim(name), context.views.record(keys.tombstone(kind, name), Tombstone)
        former = (last and last.former_clients) or (before and before.former_clients) or ()
        tombstone = Tombstone(uid=record.metadata.uid, deleted=context.clock.wall(), former_clients=former)
        done = await self._write(
            {spec: cache.revision_of(spec), claim: cache.revision_of(claim)},
            {keys.tombstone(kind, name): dump(tombstone)},
            deletes=tuple(key for key in mine if cache.get(key) is not None),
        )
        if done:
            log.info("vm %s: deleted", name)
            self._event(name, "Deleted", "stopped and forgotten")

    async def _write(
        self, compares: Mapping[str, int], puts: Mapping[str, bytes], deletes: tuple[str, ...] = ()
    ) -> bool:
        result = await self._context.writer.commit(
            compares=compares, puts=puts, deletes=deletes, guards=(keys.SCHEMA, keys.EPOCH)
        )
        lost = conflicts(result)
        if lost:
            log.info("master: decided on an old state (%s); planning again", ", ".join(lost[:3]))
            self._changed.set()
        return not lost

    def _event(self, vm: str, reason: str, message: str, type: EventType = EventType.NORMAL) -> None:
        self._context.event(type, Kind.VIRTUAL_MACHINE, vm, reason, message)

    def _status(self, vm: str, node: str | None, placed: bool, message: str) -> dict[str, bytes]:
        context = self._context
        return placed_status(context.views, vm, node, placed, message, context.clock.wall())
