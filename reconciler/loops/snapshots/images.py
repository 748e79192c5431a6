"""The images of a VM that its snapshots are of, and the snapshots that their pools have."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import dataclass, replace

from reconciler.loops.disks.asking.past import look
from reconciler.loops.disks.image_holders import refuse_unheard, refuse_written
from reconciler.loops.disks.vm_disks import images_of, own_network_disks
from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.homes import homes_of
from reconciler.planning.disks.preparing import NVRAM
from reconciler.planning.snapshots.gathering import Gathered, VmImage, VmSnapshot, gather
from reconciler.ports.disks import DiskBackend
from reconciler.ports.snapshots import SnapshotPool
from reconciler.resources.errors import (
    ConflictError,
    DiskError,
    ImageMissing,
    InvalidInput,
    NotFound,
    PoolUnavailable,
)
from reconciler.resources.kinds import Kind
from reconciler.resources.places import where
from reconciler.resources.records import load
from reconciler.resources.snapshots import ImageSnapshot, SnapshotNote
from reconciler.resources.virtualmachine import VirtualMachineSpec

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Kept:
    """An image, and the pool that keeps its snapshots. `files`: a guest that has it open must stand still.
    `variables`: of its UEFI, and so no disk to its hypervisor."""

    image: VmImage
    pool: SnapshotPool
    files: bool
    variables: bool


class SnapshotImages:
    """Of the VMs of the cluster, as far as this node reaches their pools."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context

    def home(self, vm: str) -> str:
        """The node that alone can work on its images: it runs there, or one of them is only there. Empty: any
        node can. Raises NotFound."""
        views = self._context.views
        if views.spec_record(Kind.VIRTUAL_MACHINE, vm) is None:
            raise NotFound(f"virtualmachine '{vm}' not found", cure="`vcl get vms` shows which there are")
        claim = views.claim(vm)
        if claim is not None and claim.node:
            return claim.node
        if (spec := views.vm(vm)) is None:
            return ""
        written = replace(spec, disks=tuple(disk for disk in spec.disks if not disk.read_only))
        return min(homes_of(views, vm, written), default="")

    def elsewhere(self, vm: str) -> str:
        """The other node that has to be asked about the VM; empty: this one will do. Raises NotFound."""
        home = self.home(vm)
        return home if home != self._context.node else ""

    async def of(self, vm: str) -> tuple[Kept, ...]:
        """Those that the VM writes to, as it runs, or as it would start. Raises DiskError."""
        spec = self.spec(vm)
        found = [each for each in await images_of(self._context, vm, spec) if each.written]
        pools, kept = self._context.pools.all(), []
        for each in found:
            backend = pools.get(each.pool)
            if each.problem or backend is None:
                raise PoolUnavailable(each.problem or f"the pool '{each.pool}' is not on this node")
            image = VmImage(disk=each.disk, pool=each.pool, image=each.image)
            variables = each.disk == NVRAM and all(disk.name != NVRAM for disk in spec.disks)
            pool = _require_snapshots(each.pool, backend)
            kept.append(Kept(image, pool, files=backend.network is None, variables=variables))
        return tuple(kept)

    def spec(self, vm: str) -> VirtualMachineSpec:
        """As it runs, or as it would start. Raises InvalidInput."""
        views, claim = self._context.views, self._context.views.claim(vm)
        started = views.started_with(vm, claim.uid) if claim is not None and claim.node else None
        spec = started or views.vm(vm)
        if spec is None:
            raise InvalidInput(f"the spec of virtualmachine '{vm}' cannot be used; apply its manifest again")
        return spec

    async def identities(self, vm: str, images: tuple[Kept, ...], *, whole: bool) -> list[str]:
        """By which they are held. `whole`: a snapshot is to be taken, and one without a disk would pass for
        the whole VM, whose data may still be in the image that a restore is to replace. Raises ImageMissing,
        DiskError."""
        found: list[str] = []
        for image in (kept.image for kept in images):
            if (info := await look(self._context, image.pool, image.image)) is not None:
                found += info.identities
            elif whole:
                raise ImageMissing(
                    f"disk '{image.disk}' of '{vm}' has no image {where(image.pool, image.image)}",
                    cure=f"`vcl start {vm}` makes a disk that is new or to be restored; "
                    "if the image was moved or removed, put it back under that name",
                )
        return found

    async def require_off(self, vm: str, images: tuple[Kept, ...], identities: Sequence[str]) -> None:
        """Of a VM whose claim is empty, while these images are held: a guest that an older store does not
        know may run on them, also as another VM. Raises ConflictError, ImageInUse."""
        whereabouts = self._context.whereabouts
        if whereabouts is not None and (why := whereabouts.anywhere(vm, identities)):
            raise ConflictError(
                f"virtualmachine '{vm}' may write to its disks: {why}", cure="try again later"
            )
        await refuse_written(self._context, identities)
        for kept in images:
            await refuse_unheard(self._context, vm, kept.image.disk, kept.image.pool, kept.image.image)

    async def reverting(self, images: tuple[Kept, ...]) -> str:
        """The snapshot that one of them is to become again. Raises DiskError."""
        found = [await look(self._context, kept.image.pool, kept.image.image) for kept in images]
        return next((info.reverting for info in found if info is not None and info.reverting), "")

    async def gathered(self, images: tuple[Kept, ...]) -> Gathered:
        """The snapshots that there are of them. Raises DiskError."""
        timeout = self._context.deadlines.disk
        found = await asyncio.gather(
            *(kept.pool.snapshots(kept.image.image, timeout=timeout) for kept in images)
        )
        notes = {note: said for each in found for note in _notes(each) if (said := _read(note)) is not None}
        return gather([(kept.image, each) for kept, each in zip(images, found, strict=True)], notes)


def without_idle(spec: VirtualMachineSpec, snapshot: VmSnapshot) -> VmSnapshot:
    """Images of domainXML that the guest does not write to are not missed: earlier releases took those
    along."""
    if not snapshot.missing:
        return snapshot
    idle = {target for target, _, written in own_network_disks(spec) if not written}
    idle -= {disk.name for disk in spec.disks} - {disk.name for disk in snapshot.disks}
    return replace(snapshot, missing=tuple(disk for disk in snapshot.missing if disk not in idle))


def _require_snapshots(pool: str, backend: DiskBackend) -> SnapshotPool:
    if not isinstance(backend, SnapshotPool):
        raise DiskError(f"the pool '{pool}' has no snapshots")
    return backend


def _notes(snapshots: tuple[ImageSnapshot, ...]) -> set[str]:
    return {each.note for each in snapshots if each.note}


def _read(note: str) -> SnapshotNote | None:
    """None when it is none of vcl's."""
    try:
        return load(SnapshotNote, note.encode())
    except (InvalidInput, ValueError) as error:
        log.warning("the note of a snapshot cannot be read: %s", error)
        return None
