"""Which images a VM has: those of its manifest's disks, its UEFI variables where these are an image, and the
network disks that its own domainXML brings along. One answer for whoever claims, shows or unlocks them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from reconciler.domainxml.read import DiskFacts, covered, describe_own, describe_xml
from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.views import Views
from reconciler.planning.disks.preparing import NVRAM, nvram_disk, pool_of, source_place
from reconciler.ports.disks import DiskBackend
from reconciler.resources import keys
from reconciler.resources.errors import ImageInvalid, ImageMissing, PoolUnavailable
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import Former, SpecRecord
from reconciler.resources.virtualmachine import Disk, VirtualMachineSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class NamedImage:
    """An image by the disk that it is for. `problem`: why nothing is known of it; `written`: whether the
    guest may write to it."""

    disk: str
    pool: str
    image: str
    problem: str = ""
    written: bool = True


def disks_of(context: NodeContext, name: str, vm: VirtualMachineSpec) -> tuple[Disk, ...]:
    """The disks of the VM called `name`, and its UEFI variables where they are kept like one."""
    views, pools = context.views, context.pools
    record = views.spec_record(Kind.VIRTUAL_MACHINE, name)
    place = views.record(keys.place(record.metadata.uid, NVRAM), DiskPlace) if record else None
    variables = nvram_disk(vm, pools.seen_by_all(), views.cluster_spec().default_pool, place, pools.specs())
    return vm.disks if variables is None else (*vm.disks, variables)


def formerly(views: Views, record: SpecRecord, vm: VirtualMachineSpec) -> Former | None:
    """The VM that this one is under a new name: it has come for that one, and starts from an image of it, or
    from a copy of one."""
    before, first = record.instead, next((disk for disk in vm.disks if not disk.read_only), None)
    if before is None:
        return None
    if first is None:
        spec = views.started_with(before.name, before.uid)
        own = [disk for disk in own_disks(vm) if disk[2]]
        return before if own and spec is not None and own[0] in own_disks(spec) else None
    default = views.cluster_spec().default_pool
    its = {
        (pool_of(first, default), first.image_name(record.metadata.name)),
        source_place(first, {}, default),
    }
    places = (views.places(before.name, before.uid) or {}).values()
    return before if any((place.pool, place.image) in its and not place.left for place in places) else None


async def images_of(context: NodeContext, name: str, vm: VirtualMachineSpec) -> tuple[NamedImage, ...]:
    """Every image of the VM called `name`; a disk of its domainXML goes by its target, such as `vdb`."""
    default = context.views.cluster_spec().default_pool
    found = [
        NamedImage(
            disk=disk.name,
            pool=pool_of(disk, default),
            image=disk.image_name(name),
            written=not disk.read_only,
        )
        for disk in disks_of(context, name, vm)
    ]
    named = {(each.pool, each.image) for each in found}
    for target, path, written in own_network_disks(vm):
        image = await _named(context, target, path)
        if image is not None and (image.pool, image.image) not in named:
            found.append(replace(image, written=written))
    return tuple(found)


def written_by_xml(vm: VirtualMachineSpec) -> tuple[str, ...]:
    """The paths that its domainXML has it write to. Raises DomainXmlInvalid."""
    return describe_xml(vm.domain_xml).writable if vm.domain_xml is not None else ()


def own_disks(vm: VirtualMachineSpec) -> list[tuple[str, str, bool]]:
    """Those of its domainXML: target, path, and whether the guest writes to it. It does not to a CD, nor to
    one that a disk of the spec goes over."""
    return _own(vm, describe_own(vm.domain_xml).disks)


def _own(vm: VirtualMachineSpec, disks: Sequence[DiskFacts]) -> list[tuple[str, str, bool]]:
    under = covered(disks, (disk.name for disk in vm.disks))
    return [(own.target or own.alias, own.source, not (own.read_only or own in under)) for own in disks]


def own_network_disks(vm: VirtualMachineSpec) -> tuple[tuple[str, str, bool], ...]:
    """Those of its `own_disks` and its UEFI variables that are in a Ceph."""
    facts = describe_own(vm.domain_xml)
    disks = [*_own(vm, facts.disks), (NVRAM, facts.nvram, True)]
    return tuple(disk for disk in disks if RbdName.parse(disk[1]) is not None)


async def _named(context: NodeContext, target: str, path: str) -> NamedImage | None:
    """In which of the pools the image is."""
    name = RbdName.parse(path)
    assert name is not None
    problem = f"no StoragePool has {name.spec}"
    for pool, backend in sorted(context.pools.all().items()):
        if backend.network is None:
            continue
        try:
            if await _has(context, backend, path):
                return NamedImage(disk=target, pool=pool, image=name.image)
        except PoolUnavailable as error:
            problem = f"whether it is in the pool '{pool}' is not known: {error.message}"
    return NamedImage(disk=target, pool="", image=name.spec, problem=problem)


async def _has(context: NodeContext, backend: DiskBackend, path: str) -> bool:
    """Whether images of this name are in the pool, this one perhaps not (any more)."""
    try:
        await backend.identify(path, timeout=context.deadlines.disk)
    except ImageInvalid:
        return False
    except ImageMissing:
        return True
    return True
