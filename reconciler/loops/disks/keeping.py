"""Keeps the records of disks whole while the daemon runs (planning/disks/keeping.py): VMs that were made by a
version without them get theirs before anything about them is edited.

Invariant: an image is said to be gone, and so no clone, only when its pool answered that it is not there.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping

from reconciler.loops.disks.asking.past import look
from reconciler.loops.disks.preparing import DiskWork
from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.writer import conflicts
from reconciler.planning.disks.keeping import DiskFacts, Tidy, kept_on, tidy, without_place
from reconciler.ports.disks import TrashPool
from reconciler.resources import keys
from reconciler.resources.errors import DiskError, StoreError, VclError
from reconciler.resources.kinds import Kind
from reconciler.resources.places import BaseRecord, Built, DiskPlace
from reconciler.resources.records import SpecRecord, VolumeRecord, dump
from reconciler.resources.virtualmachine import Disk

log = logging.getLogger(__name__)


SWEEP_SECONDS = 15.0


class DiskKeeping:
    """Each node looks at the disks of the VMs that it has, and the master at those of all others."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._disks = DiskWork(context)

    async def run(self) -> None:
        """For ever."""
        while True:
            if not self._context.frozen():
                try:
                    await self.sweep()
                except StoreError as error:
                    log.warning("the records of disks wait for the store: %s", error)
            await asyncio.sleep(SWEEP_SECONDS)

    async def sweep(self) -> None:
        """One look at all records. Raises StoreError."""
        facts = self._facts()
        default = self._context.views.cluster_spec().default_pool
        for name in filter(self._looks_after, self._context.views.names(Kind.VIRTUAL_MACHINE)):
            record = self._context.views.spec_record(Kind.VIRTUAL_MACHINE, name)
            vm = self._context.views.vm(name)
            if record is None or vm is None:
                continue
            disks = without_place(name, record.metadata.uid, vm, default, facts)
            if disks:
                await self._place(record, disks)
        found = tidy(facts, self._context.clock.wall())
        if self._is_master:
            await self._write(found)
        await self._forget(found)
        for key in kept_on(self._context.node, facts):
            await self._forget_image(key, facts.volumes[key])

    def _facts(self) -> DiskFacts:
        views = self._context.views
        records = [
            views.spec_record(Kind.VIRTUAL_MACHINE, name) for name in views.names(Kind.VIRTUAL_MACHINE)
        ]
        there = [record for record in records if record is not None]
        living = {record.metadata.uid for record in there}
        living |= {record.instead.uid for record in there if record.instead is not None}
        return DiskFacts(
            living=living if len(there) == len(records) else None,
            places=self._all(keys.PLACES, DiskPlace),
            volumes=self._all(keys.VOLUMES, VolumeRecord),
            bases=self._all(keys.BASES, BaseRecord),
            tpms=[item.key for item in self._context.views.cache.prefix(keys.TPMS)],
        )

    def _all[T](self, prefix: str, cls: type[T]) -> dict[str, T]:
        return {prefix + rest: record for rest, record in self._context.views.records(prefix, cls).items()}

    @property
    def _is_master(self) -> bool:
        return self._context.views.leads(self._context.node)

    def _looks_after(self, name: str) -> bool:
        claim = self._context.views.claim(name)
        owner = claim.node if claim is not None else ""
        return owner == self._context.node or (not owner and self._is_master)

    async def _place(self, record: SpecRecord, disks: tuple[Disk, ...]) -> None:
        """Write where these disks are, if they are there. A pool that is away is looked at again."""
        name, context = record.metadata.name, self._context
        try:
            puts = await self._disks.volumes_of(record, disks)
        except StoreError:
            raise
        except VclError as error:
            log.info("the disks of %s have no records yet: %s", name, error.message)
            return
        spec = keys.spec(Kind.VIRTUAL_MACHINE, name)
        watched = {key: context.views.cache.revision_of(key) for key in (spec, *puts)}
        if puts and not conflicts(await context.writer.commit(compares=watched, puts=puts)):
            log.info("the disks of %s have records: %s", name, ", ".join(disk.name for disk in disks))

    async def _write(self, found: Tidy) -> None:
        puts = {key: dump(base) for key, base in found.puts.items()}
        if puts or found.deletes:
            await self._commit(puts, found.deletes)

    async def _forget(self, found: Tidy) -> None:
        """Clones that somebody removed by hand keep nobody from writing to what they were built on."""
        for key, clone in found.orphans:
            sees = clone.node == self._context.node or (not clone.node and self._is_master)
            if sees and await self._is_gone(clone):
                base = self._context.views.record(key, BaseRecord)
                left = tuple(each for each in base.clones if each != clone) if base is not None else ()
                log.info("%s is gone, and built on nothing any more", clone.where)
                await self._commit(
                    {key: dump(BaseRecord(clones=left))} if left else {}, () if left else (key,)
                )

    async def _forget_image(self, key: str, volume: VolumeRecord) -> None:
        """If it is not there, and no VM has come to make it anew meanwhile."""
        try:
            gone = await look(self._context, *keys.volume_place(key)) is None
        except DiskError as error:
            log.debug("whether the image of %s is there is not known: %s", key, error.message)
            return
        if gone and self._context.views.record(key, VolumeRecord) == volume:
            await self._commit({}, (key,))

    async def _is_gone(self, clone: Built) -> bool:
        """One in a trash may come back. Of a trash that is not asked it counts as long as it is told of."""
        backend, timeout = self._context.pools.all().get(clone.pool), self._context.deadlines.disk
        if backend is None:
            return False
        try:
            if isinstance(backend, TrashPool):
                trashed = await backend.in_trash(clone.image, timeout=timeout)
            else:
                stone = self._context.views.record(keys.volume(clone.pool, clone.image), VolumeRecord)
                trashed = stone is not None and bool(stone.trashed)
            return not trashed and await backend.inspect(clone.image, timeout=timeout) is None
        except VclError as error:
            log.info("whether %s is there is not known: %s", clone.where, error.message)
            return False

    async def _commit(self, puts: Mapping[str, bytes], deletes: tuple[str, ...]) -> None:
        """What changed meanwhile is looked at in the next sweep."""
        compares = {key: self._context.views.cache.revision_of(key) for key in (*puts, *deletes)}
        await self._context.writer.commit(compares=compares, puts=puts, deletes=deletes)
