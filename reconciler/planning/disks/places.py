"""A VM's disks are where their records say, whatever the Cluster's `defaultPool` is by now (SAFETY rule 21).

Invariant: what the manifest says outright of a disk's `pool` and `image` is never hidden by the record: where
the two differ, the start asks (disk_questions.py).
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from reconciler.resources.places import DiskPlace
from reconciler.resources.virtualmachine import Disk, DiskBus, VirtualMachineSpec


def placed(name: str, vm: VirtualMachineSpec, places: Mapping[str, DiskPlace]) -> VirtualMachineSpec:
    """The VM of that name with the pool and the image of each disk that has a record, by the disk's name."""
    if not places:
        return vm
    disks = tuple(placed_disk(name, disk, places.get(disk.name)) for disk in vm.disks)
    return vm if disks == vm.disks else replace(vm, disks=disks)


def in_force(disk: Disk, place: DiskPlace | None) -> DiskPlace | None:
    """An image that is not finished is the disk only while the manifest gives up another for it."""
    while place is not None and place.before is not None:
        if disk.replaces in (place.where, place.before.where):
            break
        place = replace(place.before, left=place.left or place.before.left)
    return place


def is_made(disk: Disk, place: DiskPlace | None) -> bool:
    """Whether the image is finished that the manifest means. Another pool without `replaces` is at most
    another name."""
    if place is None or not place.identity:
        return False
    return disk.image in (None, place.image) and (disk.pool in (None, place.pool) or not disk.replaces)


def placed_disk(vm: str, disk: Disk, place: DiskPlace | None) -> Disk:
    """What the manifest leaves open is as recorded. A CD of something else is an image of its own, as is a
    disk by the name of a CD: it would write to that."""
    place = in_force(disk, place)
    if place is None:
        return disk
    image = place.image
    if disk.iso and place.iso is not None and disk.iso != place.iso:
        image = f"{vm}.{disk.name}.{hashlib.sha256(disk.iso.encode()).hexdigest()[:7]}"
    elif disk.iso is None and place.iso is not None:
        image = f"{vm}.{disk.name}"
    return replace(disk, pool=disk.pool or place.pool, image=disk.image or image)


def isos(started: Mapping[str, Any]) -> dict[str, str]:
    """By name, the `iso` of the CDs of a spec as in the store, where they are copies."""
    sources = {
        disk["name"]: disk.get("source") or {}
        for disk in started.get("disks") or ()
        if disk.get("readOnly") and disk.get("bus") == DiskBus.SATA
    }
    found = {name: source.get("import") or source.get("image") for name, source in sources.items()}
    return {name: iso for name, iso in found.items() if iso}
