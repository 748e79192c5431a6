"""What a new disk is made of: another image, as it is or was; and images on which others are built."""

from __future__ import annotations

import logging

from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.backings import require_backing
from reconciler.planning.disks.preparing import Template, pool_of, require_pool, template_place
from reconciler.ports.disks import DiskBackend
from reconciler.ports.snapshots import SnapshotPool
from reconciler.resources import keys
from reconciler.resources.errors import DiskError, ImageInUse, ImageMissing
from reconciler.resources.images import ImageInfo
from reconciler.resources.infrastructure import ImageSpec
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.snapshots import ImageSnapshot
from reconciler.resources.virtualmachine import Disk

log = logging.getLogger(__name__)


def backend_of(context: NodeContext, pool: str) -> DiskBackend:
    """Raises PoolUnavailable that names what exists."""
    pools = context.pools.all()
    require_pool(pool, pools)
    return pools[pool]


def require_backing_of(context: NodeContext, uid: str, disk: str, info: ImageInfo) -> None:
    """Raises ImageInvalid when the template of that disk of the VM `uid` has changed; `info`: its image."""
    require_backing(context.views.record(keys.place(uid, disk), DiskPlace), info)


async def require_backings(context: NodeContext, uid: str) -> None:
    """Before the images of the VM `uid` are opened anew while its guest may run. Raises ImageInvalid when a
    template of them has changed, DiskError."""
    for place in context.views.records(keys.places(uid), DiskPlace).values():
        if place.backing is not None and not place.left and place.pool in context.pools.all():
            info = await backend_of(context, place.pool).inspect(place.image, timeout=context.deadlines.disk)
            if info is not None:
                require_backing(place, info)


class Templates:
    """Through the pools of this node."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context

    async def of(self, disk: Disk) -> Template | None:
        default = self._context.views.cluster_spec().default_pool
        images: dict[str, ImageSpec] = self._context.views.specs(Kind.IMAGE)
        place = template_place(disk, images, default)
        if place is None:
            return None
        shared = disk.source is not None and disk.source.image is not None
        timeout = self._context.deadlines.disk
        if isinstance(place, str):
            identity = await backend_of(self._context, pool_of(disk, default)).identify(
                place, timeout=timeout
            )
            wanted = images[disk.source.image].format if disk.source and disk.source.image else None
            return Template(path=place, format=wanted, identity=identity, shared=shared)
        info = await backend_of(self._context, place[0]).inspect(place[1], timeout=timeout)
        clone = disk.source.clone if disk.source is not None else None
        if info is not None and clone is not None and clone.snapshot is not None:
            return await self._as_it_was(disk, place[0], info, clone.snapshot)
        if info is not None and info.reverting:
            raise ImageInUse(
                f"disk '{disk.name}': its source image '{place[1]}' is half of snapshot '{info.reverting}'",
                cure="start its VM, which finishes that, or name the snapshot: `clone: {snapshot: ...}`",
            )
        if info is None:
            raise ImageMissing(
                f"disk '{disk.name}': its source image '{place[1]}' is not in pool '{place[0]}'",
                cure="correct the name or put the image there",
            )
        return Template(path=info.path, format=info.format, identity=info.identity, shared=shared)

    async def _as_it_was(self, disk: Disk, pool: str, info: ImageInfo, snapshot: str) -> Template:
        """The image's snapshot, to which nobody writes."""
        backend = backend_of(self._context, pool)
        found: tuple[ImageSnapshot, ...] = ()
        if isinstance(backend, SnapshotPool):
            found = await backend.snapshots(info.name, timeout=self._context.deadlines.disk)
        kept = next((each for each in found if each.name == snapshot), None)
        if kept is None:
            raise ImageMissing(
                f"disk '{disk.name}': its source image '{info.name}' has no snapshot '{snapshot}'",
                cure="`vcl snapshot list VM` shows which there are",
            )
        return Template(path=kept.path, format=info.format, identity="", shared=backend.network is not None)

    async def refuse(self, disk: Disk, place_: tuple[str, str], info: ImageInfo) -> None:
        """A template that clones are built on is never attached for writing."""
        images: dict[str, ImageSpec] = self._context.views.specs(Kind.IMAGE)
        default = self._context.views.cluster_spec().default_pool
        for name, spec in sorted(images.items()):
            place = spec.path or (spec.pool or default, spec.image or name)
            same_name = place in (info.path, place_)
            if same_name or await self._identity(place) == info.identity:
                raise ImageInUse(
                    f"disk '{disk.name}' would write to the template of Image '{name}'",
                    cure="use `source: {image: ...}` to get a clone of it, or `readOnly: true`",
                )

    async def _identity(self, place: str | tuple[str, str]) -> str | None:
        """The identity of a template by (pool, image) or path; None when it cannot be had now: a template
        that is away does not keep VMs of other images from starting."""
        timeout = self._context.deadlines.disk
        pools = self._context.pools.all()
        try:
            if isinstance(place, str):
                return await pools[min(pools)].identify(place, timeout=timeout) if pools else None
            info = await pools[place[0]].inspect(place[1], timeout=timeout) if place[0] in pools else None
        except DiskError as error:
            log.debug("the template %s cannot be looked at: %s", place, error)
            return None
        return info.identity if info is not None else None
