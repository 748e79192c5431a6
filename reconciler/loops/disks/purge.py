"""Puts the images of a purged VM into their pools' trash, but for those that it did not make or that somebody
else needs (planning/disks/purging.py).

Invariant: an image is put aside only under the claim of its identity, so that nobody starts on it or builds
on it meanwhile; what it leaves is a tombstone, by which whoever names it is told where it went.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.asking.past import look
from reconciler.loops.disks.identities import identity_of, with_former
from reconciler.loops.disks.image_holders import refuse_unheard, refuse_written
from reconciler.loops.disks.layers import record_layers
from reconciler.loops.disks.records import may_be_anothers
from reconciler.loops.disks.vm_disks import disks_of
from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.places import in_force
from reconciler.planning.disks.preparing import name_key, pool_of, require_pool
from reconciler.planning.disks.purging import Others, paths_naming, pools_naming, spared
from reconciler.resources import keys
from reconciler.resources.errors import DiskError, HasClones
from reconciler.resources.images import ImageInfo
from reconciler.resources.infrastructure import ImageSpec
from reconciler.resources.kinds import Kind
from reconciler.resources.places import BaseRecord, DiskPlace, where
from reconciler.resources.records import Claim, SpecRecord, VolumeRecord, dump
from reconciler.resources.virtualmachine import Disk, VirtualMachineSpec

BACK = "it came back while the others were put aside"
ANOTHER = "it is another image than the store knows"
IN_TRASH = "look into the trash of pool '{}'"


@dataclass(frozen=True, slots=True, kw_only=True)
class Purged:
    """`puts` go with the claim that says so; `gone` and `kept` by POOL/IMAGE, the latter with why."""

    puts: Mapping[str, bytes] = field(default_factory=dict)
    gone: tuple[str, ...] = ()
    kept: Mapping[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        told = [f"moved to their pools' trash: {', '.join(self.gone)}"] if self.gone else []
        told += [f"kept {image}: {why}" for image, why in sorted(self.kept.items())]
        return "; ".join(told) or "it had no images"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Image:
    """`volume`: its record; `why` it is to stay, empty when it goes."""

    pool: str
    name: str
    info: ImageInfo
    volume: VolumeRecord | None
    why: str


class Purge:
    """Of the VMs of one node."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context

    async def keys(self, record: SpecRecord, vm: VirtualMachineSpec) -> tuple[str, ...]:
        """What is to be claimed first: the images that go. Raises DiskError."""
        going = [image for image in await self._images(record, vm) if not image.why]
        names = {name_key(image.pool, image.name) for image in going}
        images = await with_former(self._context, [image.info.identity for image in going])
        return tuple(sorted(names | images))

    async def run(self, record: SpecRecord, vm: VirtualMachineSpec, claim: Claim) -> Purged:
        """Under that claim. Raises DiskError, StoreError."""
        context, images = self._context, await self._images(record, vm)
        images = [i if i.why or i.info.identity in claim.disks else replace(i, why=BACK) for i in images]
        going = [image for image in images if not image.why]
        identities = [image.info.identity for image in going]
        await refuse_written(context, identities)
        # A run that did not end in order has left locks: under them no image is put aside.
        await NetworkClients(context).clear(identities, claim.former_clients)
        # First, so that it is told of also when this daemon ends before it has said more.
        stones = {keys.volume(i.pool, i.name): self._stone(record, i, IN_TRASH.format(i.pool)) for i in going}
        if stones:
            await context.writer.commit(puts=stones, guards=(keys.SCHEMA, keys.session(context.node)))
        kept, gone, puts = {where(i.pool, i.name): i.why for i in images if i.why}, [], {}
        for image in going:
            place, key = where(image.pool, image.name), keys.volume(image.pool, image.name)
            backend = context.pools.all()[image.pool]
            try:
                restore = await backend.trash(image.name, timeout=context.deadlines.disk)
            except HasClones as error:
                kept[place] = error.message
                if image.volume is not None:
                    puts[key] = dump(image.volume)
                continue
            gone.append(place)
            if restore:
                puts[key] = self._stone(record, image, restore)
        return Purged(puts=puts, gone=tuple(gone), kept=kept)

    async def _images(self, record: SpecRecord, vm: VirtualMachineSpec) -> list[_Image]:
        """The writable images that are there, and why each is to stay."""
        others, disks = self._others(record), disks_of(self._context, record.metadata.name, vm)
        found = [await self._image(record, disk, others) for disk in disks if not disk.read_only]
        return [image for image in found if image is not None]

    async def _image(self, record: SpecRecord, disk: Disk, others: Others) -> _Image | None:
        context, views, meta = self._context, self._context.views, record.metadata
        pool, name = pool_of(disk, others.default_pool), disk.image_name(meta.name)
        backends = context.pools.all()
        require_pool(pool, backends)
        info = await backends[pool].inspect(name, timeout=context.deadlines.disk)
        if info is None:
            return None
        place = in_force(disk, views.record(keys.place(meta.uid, disk.name), DiskPlace))
        volume = views.record(keys.volume(pool, name), VolumeRecord)
        if place is None:  # of a version that had no such records
            place = DiskPlace(disk=disk.name, pool=pool, image=name)
            if volume is not None and volume.uid == meta.uid:
                place = replace(place, identity=volume.identity, made=volume.made_by_vcl)
        made = place.made and place.where == where(pool, name)
        await record_layers(context, pool)
        base = views.record(keys.base(info.identity), BaseRecord)
        asked = sorted(pools_naming(name, others) - {pool})
        places = {(pool, name), *[(each, name) for each in asked if await self._has(each, name, info)]}
        paths = {info.path, *[path for path in paths_naming(info.path, others) if await self._is(path, info)]}
        why = spared(places, paths, others, base, made=made)
        why = why or self._had_by(others, info)
        if not why and await may_be_anothers(context, meta.uid, place, info):
            why = ANOTHER
        if not why:
            await refuse_unheard(context, meta.name, disk.name, pool, name)
        return _Image(pool=pool, name=name, info=info, volume=volume, why=why)

    def _had_by(self, others: Others, info: ImageInfo) -> str:
        """A manifest can name another image long before its VM has given this one up."""
        views = self._context.views
        for name in sorted(others.vms):
            record = views.spec_record(Kind.VIRTUAL_MACHINE, name)
            places = views.places(name, record.metadata.uid) if record is not None else None
            had = (it for place in (places or {}).values() if not place.left for it in place.with_earlier)
            if any(place.identity == info.identity for place in had):
                return f"VM '{name}' has it"
        return ""

    async def _has(self, pool: str, name: str, info: ImageInfo) -> bool:
        """Whether another pool may be the image's under another name; one that is away may."""
        try:
            found = await look(self._context, pool, name)
        except DiskError:
            return True
        return found is not None and found.identity == info.identity

    async def _is(self, path: str, info: ImageInfo) -> bool:
        """The same of a path."""
        try:
            return await identity_of(self._context, path) == info.identity
        except DiskError:
            return True

    def _others(self, record: SpecRecord) -> Others:
        views, me = self._context.views, record.metadata.name
        names = (name for name in views.names(Kind.VIRTUAL_MACHINE) if name != me)
        images: dict[str, ImageSpec] = views.specs(Kind.IMAGE)
        return Others(
            vms={name: vm for name in names if (vm := views.vm(name)) is not None},
            images=images,
            default_pool=views.cluster_spec().default_pool,
        )

    def _stone(self, record: SpecRecord, image: _Image, restore: str) -> bytes:
        now, meta = self._context.clock.wall(), record.metadata
        return dump(
            VolumeRecord(
                identity=image.info.identity,
                uid=meta.uid,
                created=now,
                trashed=now,
                vm=meta.name,
                restore=restore,
            )
        )
