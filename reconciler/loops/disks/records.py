"""What the store knows of VMs' disks (SAFETY rules 18, 21, 23): that an image was made once, whose disk it
is, and what is built on it.

Invariant: the record that an image is being made comes before the image, and the one that something is built
on another image before the clone, in a transaction that shows that nobody writes to that image.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from reconciler.loops.disks.identities import directories, with_former
from reconciler.loops.disks.image_holders import holders_of
from reconciler.loops.disks.vm_disks import disks_of
from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.whereabouts import of_older_store
from reconciler.loops.store.writer import conflicts
from reconciler.planning.disks.backings import recorded_backing
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError, ImageInUse
from reconciler.resources.images import ImageInfo
from reconciler.resources.kinds import Kind
from reconciler.resources.places import Backing, BaseRecord, Built, DiskPlace
from reconciler.resources.records import SpecRecord, VolumeRecord, dump
from reconciler.resources.virtualmachine import VirtualMachineSpec


@dataclass(frozen=True, slots=True)
class Placing:
    """A disk of a VM and the image that it is, or is to be. `parent`: the identity of the file that the image
    is built on, or nothing. `shared`: read-only, so that others may have it too. `iso`: as in Disk."""

    record: SpecRecord
    disk: str
    pool: str
    image: str
    parent: str = ""
    shared: bool = False
    iso: str | None = None

    def is_at(self, place: DiskPlace) -> bool:
        return (place.pool, place.image) == (self.pool, self.image)


async def may_be_anothers(context: NodeContext, uid: str, place: DiskPlace, info: ImageInfo) -> bool:
    """Whether the image has only the name of the one that the VM `uid` had. What a restore or a person puts
    in the place of a VM's disk is its own as well; but not if another VM has had that first, by whatever name
    of the pool, or the VM had no such disk meanwhile, or the record is of an older store, which has not heard
    of later VMs."""
    if place.identity == info.identity:
        return False
    volumes = context.views.records(keys.VOLUMES, VolumeRecord)
    called_so = (each for key, each in volumes.items() if key.endswith(f"/{place.image}"))
    taken = any(each.identity == info.identity and each.uid != uid for each in called_so)
    doubted = taken or place.left or of_older_store(context.views, keys.place(uid, place.disk))
    return doubted and place.identity not in await with_former(context, [info.identity])


class DiskRecords:
    """Writes and words them for one node."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context

    def only_node(self, pool: str) -> str:
        """This node, for a pool whose images no other node sees."""
        return self._context.node if pool in self._context.pools.own() else ""

    async def begin(self, placing: Placing) -> None:
        """Before the image is made. Raises ImageInUse when somebody writes to what it is to be built on,
        ConflictError, StoreError."""
        context, uid = self._context, placing.record.metadata.uid
        cache, node = context.views.cache, self.only_node(placing.pool)
        key = keys.place(uid, placing.disk)
        before = (context.views.places(placing.record.metadata.name, uid) or {}).get(placing.disk)
        if before is not None and (placing.is_at(before) or before.iso is not None):
            before = before.before
        place = DiskPlace(
            disk=placing.disk,
            pool=placing.pool,
            image=placing.image,
            made=True,
            parent=placing.parent,
            node=node,
            created=context.clock.wall(),
            iso=placing.iso,
            before=before,
        )
        compares, puts = {key: cache.revision_of(key), **self._as_asked(placing.record)}, {key: dump(place)}
        if placing.parent:
            base = keys.base(placing.parent)
            names = await with_former(context, [placing.parent])
            compares |= {base: cache.revision_of(base), **{keys.disk(name): 0 for name in names}}
            built = Built(pool=placing.pool, image=placing.image, node=node)
            puts[base] = dump(BaseRecord(clones=(*self._others(placing.parent, built), built)))
        guards = (keys.SCHEMA, keys.session(context.node))
        lost = conflicts(await context.writer.commit(compares=compares, puts=puts, guards=guards))
        if any(each.startswith(keys.DISKS) for each in lost):
            raise ImageInUse(
                f"what disk '{placing.disk}' is to be built on is being written: "
                f"{await holders_of(context, lost)}",
                cure="stop that VM first; a template that is written under its clones destroys them",
            )
        if lost:
            raise ConflictError(f"the records of disk '{placing.disk}' changed: {', '.join(lost)}")

    def _as_asked(self, record: SpecRecord) -> dict[str, int]:
        """What to compare, so that its disks are still as the record has them: an answer can be taken back.
        Raises ConflictError."""
        views, name = self._context.views, record.metadata.name
        now, key = views.spec_record(Kind.VIRTUAL_MACHINE, name), keys.spec(Kind.VIRTUAL_MACHINE, name)
        later = now if now is not None and now.metadata.generation > record.metadata.generation else record
        if later.spec.get("disks") != record.spec.get("disks"):
            raise ConflictError(f"the disks of {name} changed while they were made")
        return {key: views.cache.revision_of(key)}

    def _others(self, identity: str, built: Built) -> tuple[Built, ...]:
        known = self._context.views.record(keys.base(identity), BaseRecord)
        return tuple(each for each in known.clones if each != built) if known is not None else ()

    async def found(self, placing: Placing, info: ImageInfo, *, anew: bool = False) -> Mapping[str, bytes]:
        """The records of an image that is there, as far as they change; `anew`: see `refuse_unheard`."""
        context, meta = self._context, placing.record.metadata
        now, node = context.clock.wall(), self.only_node(placing.pool)
        puts: dict[str, bytes] = {}
        volume_key = keys.volume(placing.pool, placing.image)
        known = context.views.record(volume_key, VolumeRecord)
        as_known = (known.identity, known.uid, known.node, known.trashed) if known is not None else None
        if not placing.shared and as_known != (info.identity, meta.uid, node, ""):
            puts[volume_key] = dump(
                VolumeRecord(identity=info.identity, uid=meta.uid, created=now, node=node, vm=meta.name)
            )
        elif anew and not placing.shared and known is not None:
            puts[volume_key] = dump(known)
        key = keys.place(meta.uid, placing.disk)
        stored = context.views.record(key, DiskPlace)
        before = next(filter(placing.is_at, stored.with_earlier if stored is not None else ()), None)
        if before is None:
            before = DiskPlace(
                disk=placing.disk,
                pool=placing.pool,
                image=placing.image,
                made=self._made(placing.record, known, info.identity),
                node=node,
                created=now,
            )
        elif before.made and await may_be_anothers(context, meta.uid, before, info):
            before = replace(before, made=False)
        parent = placing.parent or before.parent
        iso = placing.iso if known is None else None  # what somebody has written to is no CD
        after = replace(before, identity=info.identity, parent=parent, left=False, iso=iso, before=None)
        after = replace(after, backing=None if placing.shared else self._backing(before, info, node))
        if after != stored or of_older_store(context.views, key):
            puts[key] = dump(after)
        return puts

    def _backing(self, before: DiskPlace, info: ImageInfo, node: str) -> Backing | None:
        """As it is recorded, unless the image is another one, or was built on another file by hand."""
        if info.backing is None or not info.backing_changed:
            return None
        if not (node or info.backing.startswith(directories(self._context, shared=True))):
            return None
        return recorded_backing(before, info) or Backing(path=info.backing, changed=info.backing_changed)

    def _made(self, record: SpecRecord, volume: VolumeRecord | None, identity: str) -> bool:
        """Whether the image was made for this VM, under another name of the disk, or of the VM perhaps."""
        vms = [(vm.name, vm.uid) for vm in (record.metadata, record.instead) if vm is not None]
        places = (place for vm in vms for place in (self._context.views.places(*vm) or {}).values())
        if any(it.identity == identity and it.made for place in places for it in place.with_earlier):
            return True
        # Records of versions that had none of places say it of what a VM had made, or had found.
        older = volume is not None and volume.uid == record.metadata.uid and not volume.vm
        return volume is not None and older and volume.made_by_vcl

    def left_behind(self, record: SpecRecord, vm: VirtualMachineSpec) -> Mapping[str, bytes]:
        """The records of disks that the VM has no more, when it runs without them."""
        named = {disk.name for disk in disks_of(self._context, record.metadata.name, vm)}
        places = self._context.views.places(record.metadata.name, record.metadata.uid) or {}
        return {
            keys.place(record.metadata.uid, name): dump(replace(place, left=True))
            for name, place in places.items()
            if name not in named and not place.left
        }
