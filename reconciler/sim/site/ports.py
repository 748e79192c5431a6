"""A host's ways to the world's Ceph: its storage pool, its fencer, and its QEMUs as clients.

Invariant: nothing here answers a host whose way to Ceph is cut or stalled; it learns that by its deadline. A
blocklisted host's monitors answer, and its OSDs refuse it.
"""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace

from reconciler.ports.controller import (
    ResourceController,
)
from reconciler.ports.disks import Progress
from reconciler.ports.fencer import Guard
from reconciler.resources.changes import AttachDisk, DetachDisk, LiveChange, Shape
from reconciler.resources.domains import (
    Definition,
    Gone,
    GuestKey,
    Observed,
)
from reconciler.resources.errors import (
    ChangeWaits,
    ControllerUnavailable,
    FenceFailed,
    PoolUnavailable,
    StartFailed,
)
from reconciler.resources.fencing import FenceOrder, Proof, client_host
from reconciler.resources.images import Content, RbdName, Restored
from reconciler.resources.infrastructure import PoolType, RbdPool, StoragePoolSpec
from reconciler.sim.backup_runner import SimBackups
from reconciler.sim.ceph import SimImage
from reconciler.sim.controller import DummyController
from reconciler.sim.disks import SimFiles
from reconciler.sim.fencer import SimCephFencer
from reconciler.sim.guests.hypervisor import DummyHypervisor
from reconciler.sim.guests.lent import LentController, LentLifecycle
from reconciler.sim.guests.migration import DummyMigrator
from reconciler.sim.rbd import SimRbd
from reconciler.sim.site.ceph import NO_MEMORY, POOL, SiteCeph

POOL_NAME = "ceph"
POOL_SPEC = StoragePoolSpec(type=PoolType.RBD, rbd=RbdPool(pool=POOL))


class SiteRbd(SimRbd):
    """A pool as one host sees it."""

    def __init__(self, site: SiteCeph, host: str, pool: str, *, files: SimFiles, backups: SimBackups) -> None:
        super().__init__(site.images, pool, files=files)
        self._backups = backups
        self.copy_seconds = self.revert_seconds = 3.0
        self._site = site
        self._host = host

    async def _answers(self, timeout: float) -> None:
        await self._site.lag(self._host, timeout)
        if not self._site.reaches(self._host):
            await asyncio.sleep(timeout)
            raise PoolUnavailable(f"the Ceph pool {self.pool} did not answer within {timeout:g} s")
        if self._site.bars(self._host):
            await asyncio.sleep(self._site.refusal_seconds)
            raise PoolUnavailable(f"the Ceph pool {self.pool} refuses this host: it is blocklisted")
        await super()._answers(timeout)

    def _make(self, content: Content) -> SimImage:
        if isinstance(content, Restored):
            self._backups.require(content.directory)
            self._site.restored += 1
        made = super()._make(content)
        self._site.cloned += "@" in (made.parent or "")
        return made

    async def take(self, image: str, name: str, progress: Progress) -> None:
        """See SnapshotPool: what guests count is kept with it."""
        await super().take(image, name, progress)
        identity = self._site.identity(self._name(image))
        self._site.counters[f"{identity}@{name}"] = self._site.counters.get(identity, 0)

    async def revert(self, image: str, name: str, progress: Progress) -> None:
        """See SnapshotPool."""
        await super().revert(image, name, progress)
        identity = self._site.identity(self._name(image))
        self._site.counters[identity] = self._site.counters[f"{identity}@{name}"]


class SiteFencer(SimCephFencer):
    """The blocklist's fencer on one host: it also closes what it sees at the images (SAFETY 10)."""

    def __init__(self, site: SiteCeph, host: str) -> None:
        super().__init__(site.blocklist)
        self._site = site
        self._host = host

    async def fence(self, order: FenceOrder, guard: Guard, *, timeout: float) -> Proof:
        """See Fencer."""
        return await super().fence(self._with_observed(order), guard, timeout=timeout)

    async def settle(self, order: FenceOrder, proof: Proof, *, timeout: float) -> None:
        """See Fencer."""
        await super().settle(self._with_observed(order), proof, timeout=timeout)

    async def break_locks(self, order: FenceOrder, guard: Guard, *, timeout: float) -> tuple[str, ...]:
        """See Fencer."""
        await super().break_locks(order, guard, timeout=timeout)
        broken = []
        for image in self._site.images.every():
            if image.lock and client_host(image.lock) in order.addresses and self.blocklist.bars(image.lock):
                broken.append(f"{image.id}: {image.lock}")
                image.lock = None
        return tuple(sorted(broken))

    def _with_observed(self, order: FenceOrder) -> FenceOrder:
        seen = {
            client
            for image in self._site.images.every()
            for client in (*image.watchers, *([image.lock] if image.lock else []))
            if client_host(client) in order.addresses
        }
        return replace(order, clients=tuple(sorted({*order.clients, *seen})))

    async def _answer(self, timeout: float) -> None:
        await self._site.lag(self._host, timeout)
        if not self._site.reaches(self._host):
            await asyncio.sleep(timeout)
            raise FenceFailed(f"the monitors did not answer within {timeout:g} s")
        await super()._answer(timeout)


class _Lifecycle(LentLifecycle):
    def __init__(self, inner: ResourceController, site: SiteCeph, host: str) -> None:
        super().__init__(inner)
        self._site = site
        self._host = host

    async def observe(self, name: str, *, uid: str = "", timeout: float) -> Observed | Gone:
        seen = await self._inner.observe(name, uid=uid, timeout=timeout)
        if isinstance(seen, Gone):
            self._site.look(self._host)
        return seen

    async def create(self, definition: Definition, *, timeout: float) -> Observed:
        names = tuple(name for path in definition.writable if (name := RbdName.parse(path)) is not None)
        if names and not self._site.reaches(self._host):
            await asyncio.sleep(timeout)
            raise ControllerUnavailable(f"the QEMU of {definition.name} could not open its images")
        refused = StartFailed(f"the QEMU of {definition.name} may not open its images: blocklisted")
        if names and self._site.bars(self._host):
            raise refused
        try:
            seen = await self._inner.create(definition, timeout=timeout)
        except StartFailed as error:
            if error.reason == NO_MEMORY and not self._site.bars(self._host):
                self._site.failed(self._host, names)
            raise
        if names and self._site.bars(self._host):  # while it came up
            await self._inner.destroy(definition.name, uid=definition.uid, timeout=timeout)
            raise refused
        for name in names:  # each as a client of its own
            self._site.started(self._host, definition.name, seen.incarnation, (name,))
        return seen

    async def change(self, definition: Definition, change: LiveChange, *, timeout: float) -> None:
        """As QEMU: it waits for the storage when it opens or closes an image."""
        name, before = definition.name, await self.shape(definition.name, timeout=timeout)
        comes = isinstance(change, AttachDisk) and change.disk not in before.disks
        image = _image(definition, change, before)
        if image is not None and not self._site.reaches(self._host):
            await asyncio.sleep(timeout)
            raise ControllerUnavailable(f"the QEMU of {name} waits for its storage")
        if image is not None and comes and self._site.bars(self._host):
            raise ChangeWaits(f"the QEMU of {name} may not open the image: blocklisted")
        await super().change(definition, change, timeout=timeout)
        seen = await self._inner.observe(name, timeout=timeout)
        if image is None or isinstance(seen, Gone):
            return
        if not comes:
            self._site.let_go(seen.incarnation, image)
        elif image.path in definition.writable:  # who only reads does not watch
            self._site.started(self._host, name, seen.incarnation, (image,))

    async def destroy(self, name: str, *, uid: str, timeout: float) -> None:
        await self._inner.destroy(name, uid=uid, timeout=timeout)
        self._site.look(self._host)


def _image(definition: Definition, change: LiveChange, before: Shape) -> RbdName | None:
    """What a QEMU opens or closes for it, if anything."""
    if isinstance(change, AttachDisk) and change.disk not in before.disks:
        return RbdName.parse(json.loads(definition.document)["disks"][change.disk])
    if isinstance(change, DetachDisk) and change.disk in before.disks:
        return RbdName.parse(before.disks[change.disk])
    return None


class _Mover(_Lifecycle):
    """With `Migrator`: images are opened and closed by the wire."""

    def __init__(self, inner: ResourceController, site: SiteCeph, host: str) -> None:
        super().__init__(inner, site, host)
        assert isinstance(inner, DummyMigrator)
        self.offer = inner.offer
        self.let_in = inner.let_in
        self.shut = inner.shut
        self.hand_over = inner.hand_over
        self.job = inner.job
        self.abort = inner.abort
        self.allow_downtime = inner.allow_downtime
        self.look = inner.look


class SiteGuests(LentController):
    """A Controller whose guests are clients of the world's Ceph."""

    def __init__(self, inner: DummyController, site: SiteCeph, host: str) -> None:
        self._dummy, self._site, self._host = inner, site, host
        moves = isinstance(inner.lifecycle, DummyMigrator)
        super().__init__(inner, (_Mover if moves else _Lifecycle)(inner.lifecycle, site, host))

    def by_hand(self, name: str, uid: str, image: RbdName) -> None:
        """Somebody starts a domain on this host that vcl knows nothing of."""
        hypervisor = self._dummy.hypervisor
        hypervisor.foreign(name, uid, writable=(image.path,))
        guest = hypervisor.get(name)
        assert guest is not None
        self._site.started(self._host, name, guest.incarnation, (image,))

    @property
    def hypervisor(self) -> DummyHypervisor:
        """The one behind it, for tests."""
        return self._dummy.hypervisor

    async def keep_key(self, key: GuestKey, *, timeout: float) -> None:
        """See KeyKeeper: nothing here asks for it."""
