"""Who holds a VM's images, and shutting a holder out because a person says so: `vcl disk show` and `unlock`.

Invariants (SAFETY rules 6, 8, 10, 11): the image is held under an operation's id before anybody is shut out;
nobody but those whom the person saw; a lock is broken only after its owner's exact entry was seen. An unlock
that was interrupted may be done again by anyone: it writes nothing, and late effects hit only clients that
were to be shut out.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection
from dataclasses import dataclass, replace

from reconciler.loops.disks.access.client_records import known_of
from reconciler.loops.disks.operations import ImageOperations
from reconciler.loops.disks.vm_disks import NamedImage, images_of
from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.unlocking import DiskHolder, identified, refusal
from reconciler.ports.disks import NetworkImages
from reconciler.resources.errors import (
    ImageInUse,
    ImageMissing,
    InvalidInput,
    NotFound,
    PoolUnavailable,
)
from reconciler.resources.fencing import canonical
from reconciler.resources.images import Holder
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import EventType

log = logging.getLogger(__name__)

SWEEP_SECONDS = 15.0


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldDisk:
    """A disk of a VM and who holds it. `missing`: the image does not exist yet; `network`: its holders are
    clients of a storage; `problem`: why nothing is known; `recorded`: POOL/IMAGE of the last image that the
    disk has had, which is another one until a start has made that of the manifest."""

    name: str
    pool: str
    image: str
    identity: str = ""
    network: bool = False
    missing: bool = False
    problem: str = ""
    holders: tuple[DiskHolder, ...] = ()
    recorded: str = ""


class DiskLocks:
    """Of the VMs of the cluster, as far as this node reaches their pools."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._operations = ImageOperations(context, "unlock", again=True)

    async def show(self, vm: str) -> tuple[HeldDisk, ...]:
        """All disks of a VM with who holds them now. Raises NotFound."""
        found = [await self._look(image) for image in await self._images(vm)]
        record = self._context.views.spec_record(Kind.VIRTUAL_MACHINE, vm)
        places = (self._context.views.places(vm, record.metadata.uid) if record else None) or {}
        return tuple(replace(disk, recorded=_last_made(disk, places.get(disk.name))) for disk in found)

    async def unlock(self, vm: str, disk: str, clients: Collection[str]) -> tuple[DiskHolder, ...]:
        """Shut `clients` out, who must be all that hold the image, and break their locks; who it was.

        Raises NotFound, InvalidInput (no image of a storage), ImageInUse (held by a VM, a daemon, or by
        others than those), ConflictError, DiskError, StoreError.
        """
        images = await self._images(vm)
        found = next((each for each in images if each.disk == disk), None)
        if found is None:
            names = ", ".join(each.disk for each in images) or "none"
            raise NotFound(f"virtualmachine '{vm}' has no disk '{disk}'", cure=f"it has: {names}")
        held = await self._look(found)
        network = self._require_network(held)
        _require_same(held, clients)
        async with self._operations.holding(vm, [held.identity]):
            return await self._shut_out(vm, held, network)

    async def run(self) -> None:
        """For ever: release what an unlock took and did not release, in an earlier run of this daemon too."""
        while True:
            await self._operations.sweep()
            await asyncio.sleep(SWEEP_SECONDS)

    async def _images(self, vm: str) -> tuple[NamedImage, ...]:
        spec = self._context.views.vm(vm)
        if spec is None:
            raise NotFound(f"virtualmachine '{vm}' not found", cure="`vcl get vms` shows which there are")
        return await images_of(self._context, vm, spec)

    async def _look(self, image: NamedImage) -> HeldDisk:
        context = self._context
        found = HeldDisk(name=image.disk, pool=image.pool, image=image.image, problem=image.problem)
        if found.problem:
            return found
        backend, timeout = context.pools.all().get(image.pool), context.deadlines.disk
        if backend is None:
            return replace(found, problem=f"the pool '{image.pool}' is not on node {context.node}")
        found = replace(found, network=backend.network is not None)
        try:
            info = await backend.inspect(found.image, timeout=timeout)
            if info is None:
                return replace(found, missing=True)
            holders = await backend.holders(found.image, timeout=timeout)
        except PoolUnavailable as error:
            return replace(found, problem=f"{error.message}: {error.cure}" if error.cure else error.message)
        return replace(found, identity=info.identity, holders=self._identified(holders))

    def _identified(self, holders: Collection[Holder]) -> tuple[DiskHolder, ...]:
        known = known_of(self._context.views, strict=True)
        return tuple(identified(holder, known) for holder in holders)

    def _require_network(self, held: HeldDisk) -> NetworkImages:
        if held.problem:
            raise PoolUnavailable(held.problem)
        if held.missing:
            raise ImageMissing(f"the image '{held.image}' of disk '{held.name}' does not exist")
        backend = self._context.pools.all().get(held.pool)
        if backend is None or backend.network is None:
            raise InvalidInput(
                f"the disk '{held.name}' is a file: whoever has it open is a process of a host",
                cure="end that process; `vcl disk show` names it",
            )
        return backend.network

    async def _shut_out(self, vm: str, held: HeldDisk, network: NetworkImages) -> tuple[DiskHolder, ...]:
        """Under the key: nobody can start on the image now."""
        timeout = self._context.deadlines.disk
        holders = await network.holders_of(held.identity, timeout=timeout) or ()
        now = self._identified(holders)
        _require_same(replace(held, holders=now), [holder.client for holder in held.holders])
        await network.cut_off(holders, held.identity, timeout=timeout)
        left = await network.holders_of(held.identity, timeout=timeout) or ()
        if left := tuple(holder for holder in left if not holder.fenced or holder.lock):
            raise ImageInUse(f"it is held still, or again: {left[0].description}", cure="look again")
        told = ", ".join(holder.client for holder in now)
        message = f"a person had {told} shut out of {held.image} for years, and its locks broken"
        self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, vm, "DiskUnlocked", message)
        return now


def _last_made(disk: HeldDisk, place: DiskPlace | None) -> str:
    """An image may be finished before its record says so."""
    for each in place.with_earlier if place is not None else ():
        if each.identity or (disk.identity and (each.pool, each.image) == (disk.pool, disk.image)):
            return each.where
    return ""


def _require_same(held: HeldDisk, clients: Collection[str]) -> None:
    """Raises ImageInUse unless it is held by those clients, and all of them may be shut out."""
    for holder in held.holders:
        problem, cure = refusal(holder)
        if problem:
            raise ImageInUse(f"the image {held.image} is not unlocked: {problem}", cure=cure)
    now, asked = {holder.client for holder in held.holders}, {canonical(client) for client in clients}
    if now == asked:
        return
    told = ", ".join(sorted(now)) or "nobody"
    raise ImageInUse(
        f"the image {held.image} is held by {told} now, and not by those that were shown",
        cure="look with `vcl disk show`, and ask again",
    )
