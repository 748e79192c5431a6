"""The nodes whose own pools have a VM's images, as this node's copy of the store shows it: for agents and the
master."""

from __future__ import annotations

from reconciler.loops.store.views import Views
from reconciler.planning.disks.own_pools import Place, Unmade, home, unmade
from reconciler.planning.disks.preparing import pool_of
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.places import OwnImages
from reconciler.resources.records import VolumeRecord
from reconciler.resources.virtualmachine import VirtualMachineSpec


def own_images(views: Views) -> dict[str, OwnImages]:
    """What each member says."""
    said = views.records(keys.OWN_IMAGES, OwnImages)
    return {node: own for node, own in said.items() if views.exists(keys.member(node))}


def unmade_of(views: Views, name: str, vm: VirtualMachineSpec) -> list[Unmade]:
    """Its disks that have no record of the image that they name."""
    record = views.spec_record(Kind.VIRTUAL_MACHINE, name) if vm.disks else None
    places = views.places(name, record.metadata.uid) if record is not None else None
    return unmade(name, vm, places or {}, views.cluster_spec().default_pool)


def homes_of(views: Views, name: str, vm: VirtualMachineSpec) -> tuple[str, ...]:
    """By the images' records; where these name no node, by what the nodes say."""

    def recorded(place: Place | None) -> str:
        volume = views.record(keys.volume(*place), VolumeRecord) if place is not None else None
        return volume.node if volume is not None else ""

    default = views.cluster_spec().default_pool
    disks, binding = unmade_of(views, name, vm), views.binding(name)
    found = {recorded((pool_of(disk, default), disk.image_name(name))) for disk in vm.disks}
    found |= {recorded(disk.image) or recorded(disk.former) for disk in disks}
    if not any(found):
        found = {home(disk, own_images(views), binding.node if binding else "") for disk in disks}
    return tuple(sorted(found - {""}))
