"""The master's part in finding VMs that run beside the records: it hears all nodes first, then binds each VM
to where it runs, and says what a person has to decide.

Invariants: nothing is placed in a store before a majority of its nodes has said what runs on them; a running
VM keeps its uid, so that the records of its disks hold; every write compares the epoch.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import replace

from reconciler.loops.placement.context import MasterContext
from reconciler.loops.placement.writes import placed_status
from reconciler.loops.store.whereabouts import Whereabouts
from reconciler.planning.guests.whereabouts import Takeover, answers, untold
from reconciler.planning.placement.desired import Wish
from reconciler.planning.placement.master import VmRecords
from reconciler.planning.placement.needs import needs_of
from reconciler.resources import keys
from reconciler.resources.inventories import LEARNT, Learning
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Binding, EventType, dump
from reconciler.resources.status import RUNS_ALREADY

log = logging.getLogger(__name__)

PATIENCE = 10.0
"""Seconds for nodes that are heard to say what runs on them."""
TOLD_AFTER = 10.0
"""Seconds that a VM must have run twice before people are told: records follow reality a moment later."""

Write = Callable[[Mapping[str, int], Mapping[str, bytes]], Awaitable[bool]]
"""Commit these puts under the epoch, if these revisions still stand; whether that happened."""


class Takeovers:
    """One mastership's."""

    def __init__(self, context: MasterContext, write: Write) -> None:
        self._context = context
        self._write = write
        self.waits = ""
        self._began: float | None = None
        self._twice: dict[tuple[str, str], float] = {}
        self._told: set[tuple[str, str]] = set()

    async def look(self, vms: Mapping[str, VmRecords]) -> Mapping[str, str] | None:
        """Bind what runs beside the records to where it runs. By VM, why it is neither placed nor forgotten;
        None while the nodes have not said what runs on them (`waits`)."""
        whereabouts = self._context.whereabouts
        if whereabouts is None:
            return {}
        waits = whereabouts.opening() or await self._learn(whereabouts, vms)
        if waits != self.waits:
            log.info("master: %s", waits or "all is known that runs")
        self.waits = waits
        if waits:
            return None
        found = whereabouts.find(vms)
        for takeover in found.takeovers:
            await self._bind(takeover)
        for name in sorted(found.held.keys() - {takeover.vm for takeover in found.takeovers}):
            await self._explain(vms[name], found.held[name])
        self._tell(found.twice)
        return found.held

    async def _learn(self, whereabouts: Whereabouts, names: Iterable[str]) -> str:
        """Whom the master still waits for before anything is placed; empty once enough is known."""
        context = self._context
        nodes, now = whereabouts.nodes(), context.clock.monotonic()
        if nodes.learning is not None and nodes.learning.done:
            self._began = None
            return ""
        self._began = now if self._began is None else self._began
        found = answers(nodes, patience=now - self._began < PATIENCE)
        missing = ", ".join(found.missing)
        if not found.enough:
            return f"waiting for {missing} to say what runs there"
        before = nodes.learning or Learning(why="the store is new")
        silent = untold(nodes)
        vms = tuple(sorted({*names, *before.vms})) if silent else ()
        after = replace(before, done=context.clock.wall(), unheard=silent or found.missing, vms=vms)
        if not await self._write({LEARNT: context.views.cache.revision_of(LEARNT)}, {LEARNT: dump(after)}):
            return "the records have changed"
        if found.missing:
            words = f"VMs may run on {missing}, not heard since: what may be there is started nowhere else"
            log.warning("%s", words)
            context.event(EventType.WARNING, Kind.CLUSTER, "cluster", "NotHeard", words)
        return ""

    async def _bind(self, takeover: Takeover) -> None:
        context, cache, name = self._context, self._context.views.cache, takeover.vm
        record, vm = context.views.spec_record(Kind.VIRTUAL_MACHINE, name), context.views.vm(name)
        if record is None or vm is None:
            return
        spec, binding, claim = keys.spec(Kind.VIRTUAL_MACHINE, name), keys.binding(name), keys.claim(name)
        reason = "it runs there already"
        metadata = replace(record.metadata, uid=takeover.uid)
        bound = Binding(
            node=takeover.node,
            uid=takeover.uid,
            epoch=context.epoch.epoch,
            bound=context.clock.wall(),
            reason=reason,
            needs=needs_of(metadata, vm, context.views.cluster_spec().default_pool),
        )
        puts = {binding: dump(bound)}
        if metadata != record.metadata:
            puts[spec] = dump(replace(record, metadata=metadata))
        else:  # the status of another uid is not shown
            puts |= placed_status(context.views, name, takeover.node, True, reason, bound.bound)
        if await self._write({key: cache.revision_of(key) for key in (spec, binding, claim)}, puts):
            log.info("vm %s: bound to %s: %s", name, takeover.node, reason)
            context.event(
                EventType.NORMAL, Kind.VIRTUAL_MACHINE, name, "Placed", f"on {takeover.node}: {reason}"
            )

    async def _explain(self, records: VmRecords, why: str) -> None:
        """Of one that waits to start or to go: no node speaks for a VM that is bound to none."""
        context, name = self._context, records.metadata.name
        waits = records.desired.wish is Wish.RUN or records.metadata.deletion_timestamp
        if not waits or context.views.exists(keys.binding(name)):
            return
        puts = placed_status(context.views, name, None, False, why, context.clock.wall(), RUNS_ALREADY)
        if puts and await self._write({keys.binding(name): 0}, puts):
            log.info("vm %s: not placed: %s", name, why)

    def _tell(self, twice: Mapping[str, str]) -> None:
        """Once, and again when the words change, as when a paused copy goes on."""
        now = self._context.clock.monotonic()
        self._twice = {said: self._twice.get(said, now) for said in twice.items()}
        self._told &= self._twice.keys()
        for (name, words), since in sorted(self._twice.items()):
            if (name, words) not in self._told and now - since >= TOLD_AFTER:
                self._told.add((name, words))
                log.error("vm %s: %s", name, words)
                self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, name, "RunsTwice", words)
