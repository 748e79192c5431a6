"""The nodes whose own pools have a VM's images, as this node's copy of the store shows it: for agents and the
master."""

from __future__ import annotations

from reconciler.loops.store.views import Views
from reconciler.planning.disks.own_pools import Place, Unmade, home, unmade
from reconciler.planning.disks.preparing import pool_of
from reconciler.resources import keys
from reconciler.resources.infrastructure import StoragePoolSpec
from reconciler.resources.kinds import Kind
from reconciler.resources.places import OwnImages
from reconciler.resources.records import VolumeRecord
from reconciler.resources.virtualmachine import VirtualMachineSpec


def own_images(views: Views) -> dict[str, OwnImages]:
    """What each member says."""
    said = views.records(keys.OWN_IMAGES, OwnImages)
    return {node: own for node, own in said.items() if views.exists(keys.member(node))}


def unmade_of(views: Views, name: str, vm: VirtualMachineSpec) -> list[Unmade]:
    """Its disks of which no record says where the image is that they name."""
    record = views.spec_record(Kind.VIRTUAL_MACHINE, name) if vm.disks else None
    places = views.places(name, record.metadata.uid) if record is not None else None
    lost = [it for it in _images(views, name, vm) if _recorded(views, it) and not _member(views, it)]
    default = views.cluster_spec().default_pool
    return unmade(name, vm, places or {}, default, lost, lambda: views.specs(Kind.IMAGE))


def homes_of(views: Views, name: str, vm: VirtualMachineSpec) -> tuple[str, ...]:
    """By the images' records; where these name no member, by what the nodes say."""
    disks, binding = unmade_of(views, name, vm), views.binding(name)
    former = [disk.former for disk in disks if disk.former is not None and not _member(views, disk.image)]
    found = {_member(views, place) for place in (*_images(views, name, vm), *former)}
    if not any(found):
        found = {home(disk, own_images(views), binding.node if binding else "") for disk in disks}
    return tuple(sorted(found - {""}))


def writes_only_on(views: Views, name: str, vm: VirtualMachineSpec, node: str) -> bool:
    """Whether it writes to images, and by their records no other node reaches one of them."""
    images = zip(vm.disks, _images(views, name, vm), strict=True)
    return {_recorded(views, place) for disk, place in images if not disk.read_only} == {node}


def _images(views: Views, name: str, vm: VirtualMachineSpec) -> list[Place]:
    return [(pool_of(disk, views.cluster_spec().default_pool), disk.image_name(name)) for disk in vm.disks]


def _recorded(views: Views, place: Place) -> str:
    """The node that alone has the image; none once its pool is said to be shared."""
    volume = views.record(keys.volume(*place), VolumeRecord)
    if volume is None or not volume.node:
        return ""
    pool = views.spec(Kind.STORAGE_POOL, place[0], StoragePoolSpec)
    return "" if pool is not None and pool.directory is not None and pool.directory.shared else volume.node


def _member(views: Views, place: Place) -> str:
    """The same, unless that node was deleted."""
    node = _recorded(views, place)
    return node if node and views.exists(keys.member(node)) else ""
