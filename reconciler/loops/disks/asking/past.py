"""What the records and the pools know of a disk whose image is not where the manifest has it: what is looked
at before anything is made (planning/disks/questions.py). Only reads."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Set
from dataclasses import replace

from reconciler.loops.disks.asking.own_pools import on_other_nodes, refuse_second_of
from reconciler.loops.disks.vm_disks import own_disks
from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.preparing import NVRAM, pool_of
from reconciler.planning.disks.questions import Old, Past, moved
from reconciler.resources import keys
from reconciler.resources.errors import DiskError
from reconciler.resources.images import ImageInfo
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import SpecRecord, VolumeRecord
from reconciler.resources.virtualmachine import Disk, VirtualMachineSpec

log = logging.getLogger(__name__)


async def past_of(
    context: NodeContext, record: SpecRecord, disk: Disk, place: DiskPlace | None, info: ImageInfo | None
) -> Past:
    """Of a disk of the VM; `place`: its record, `info`: the image where the manifest has it."""
    default = context.views.cluster_spec().default_pool
    pool, image = pool_of(disk, default), disk.image_name(record.metadata.name)
    volume = context.views.record(keys.volume(pool, image), VolumeRecord)
    if place is not None and place.left and (instead := await _under_other_names(context, record, disk)):
        # The VM has run without it, and on those: the name alone does not say which one is meant.
        return Past(volume=volume, others=instead)
    past = Past(place=place, volume=volume)
    if place is not None and moved(past, pool, image):
        try:
            past = Past(place=place, volume=volume, still=await look(context, place.pool, place.image))
        except DiskError as error:
            return Past(place=place, volume=volume, unknown=error.message)
    if info is not None or (place is not None and not _came_to_nothing(disk, place, past)):
        return past
    vm = context.views.vm(record.metadata.name)
    if disk.name == NVRAM and vm is not None and any(each.replaces for each in vm.disks):
        return Past(volume=None if volume is not None and volume.trashed else volume)  # answered with that
    refuse_second_of(context, record.metadata.name, disk, pool, image)
    others = [*await _under_other_names(context, record, disk), *await _in_other_pools(context, pool, image)]
    others += on_other_nodes(context, pool, image)
    if volume is None or not volume.trashed:
        others += _purged(context, image)
    of_xml = await _left_by_xml(context, record, vm) if vm is not None else ()
    return Past(volume=volume, others=tuple(dict.fromkeys(others)), of_xml=of_xml)


def _came_to_nothing(disk: Disk, place: DiskPlace, past: Past) -> bool:
    """Whether the disk's first image was begun and no more: what was asked before that is asked again, for
    the answer may have been taken back."""
    return not (place.identity or place.before or past.still) and disk.replaces != place.where


async def look(context: NodeContext, pool: str, image: str) -> ImageInfo | None:
    """None: proven absent. Raises DiskError."""
    backend = context.pools.all().get(pool)
    if backend is None:
        raise DiskError(f"there is no pool '{pool}' on this node")
    return await backend.inspect(image, timeout=context.deadlines.disk)


async def _under_other_names(context: NodeContext, record: SpecRecord, disk: Disk) -> tuple[Old, ...]:
    """What may be the disk: those that the VM had until its manifest changed, and those of the VM that its
    file defined before. UEFI variables have one name only, and no line in which a question could be answered.
    """
    if disk.name == NVRAM:
        return ()
    views, name = context.views, record.metadata.name
    vm = views.vm(name)
    default = views.cluster_spec().default_pool
    named = (
        {(pool_of(each, default), each.image_name(name)) for each in vm.disks} if vm is not None else set()
    )
    own = await _recorded(context, name, record.metadata.uid, named)
    # First what this disk would be under the other one's name: the question offers that.
    own.sort(key=lambda place: replace(disk, name=place.disk).image_name(name) != place.image)
    found = [
        Old(whose=f"its disk '{place.disk}' until now", pool=place.pool, image=place.image)
        for place in own
        if not place.left
    ]
    before = record.instead
    there = views.spec_record(Kind.VIRTUAL_MACHINE, before.name) if before is not None else None
    if before is not None and (there is None or record.metadata.uid not in there.others):
        for place in await _recorded(context, before.name, before.uid, named):
            whose = f"disk '{place.disk}' of VM '{before.name}', whose manifest went when this one came"
            found.append(Old(whose=whose, pool=place.pool, image=place.image))
    return tuple(found)


async def _left_by_xml(context: NodeContext, record: SpecRecord, vm: VirtualMachineSpec) -> tuple[str, ...]:
    """The paths of the disks that the VM has had by its domainXML alone, and would start without. They have
    no records: what it was last started with says it."""
    views, name = context.views, record.metadata.name
    before = views.started_with(name, record.metadata.uid)
    stay = {each for target, path, written in own_disks(vm) if written for each in (target, path)}
    had = own_disks(before) if before is not None else ()
    left = {path for target, path, written in had if written and path and not stay & {target, path}}
    for disk in vm.disks if left else ():
        info = await look(context, pool_of(disk, views.cluster_spec().default_pool), disk.image_name(name))
        left -= {info.path if info else None, disk.source.import_path if disk.source else None}
    return tuple(sorted(left))


async def _recorded(context: NodeContext, vm: str, uid: str, named: Set[tuple[str, str]]) -> list[DiskPlace]:
    """Those that were made and are not `named`, by name; no CDs and no UEFI variables."""
    places = context.views.places(vm, uid) or {}
    disks = [place for disk, place in sorted(places.items()) if disk != NVRAM and place.iso is None]
    data = (replace(it, left=it.left or place.left) for place in disks for it in place.with_earlier)
    others = (place for place in data if (place.pool, place.image) not in named)
    return [place for place in others if place.identity or await _is_there(context, place)]


async def _is_there(context: NodeContext, place: DiskPlace) -> bool:
    """Whether an image was finished whose record says that it is being made. Of a pool that is away nothing
    is asked: that may be why the disk is to be elsewhere."""
    try:
        return await look(context, place.pool, place.image) is not None
    except DiskError as error:
        log.info("whether %s was made is not known: %s", place.where, error.message)
        return False


def _purged(context: NodeContext, image: str) -> Iterable[Old]:
    """Images of the same name in any pool's trash: a pool may have two names, or have been the default."""
    for pool in sorted(context.pools.all()):
        stone = context.views.record(keys.volume(pool, image), VolumeRecord)
        if stone is not None and stone.trashed:
            whose = f"in the trash since VM '{stone.vm}' was purged; to get it back: {stone.restore}"
            yield Old(whose=whose, pool=pool, image=image)


async def _in_other_pools(context: NodeContext, pool: str, image: str) -> list[Old]:
    """Images of the same name. A pool that is away is passed over: what is in it stays as it is."""
    found = []
    for name, backend in sorted(context.pools.all().items()):
        if name == pool:
            continue
        try:
            info = await backend.inspect(image, timeout=context.deadlines.disk)
        except DiskError as error:
            log.info("whether pool %s has an image %s is not known: %s", name, image, error.message)
            continue
        if info is not None:
            found.append(Old(whose="of the same name", pool=name, image=image))
    return found
