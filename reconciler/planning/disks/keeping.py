"""Which records of disks are missing, and which nobody needs any more (SAFETY rules 21 and 23).

Versions without `place/` records left only `volume/` records. What a clone of theirs is built on is found
when the clone is looked at.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from reconciler.planning.disks.preparing import pool_of
from reconciler.planning.wall import later
from reconciler.resources import keys
from reconciler.resources.places import BaseRecord, Built, DiskPlace
from reconciler.resources.records import VolumeRecord
from reconciler.resources.virtualmachine import Disk, VirtualMachineSpec

STONE_SECONDS = 30 * 86400.0
"""For how long it is told where a purged image went."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskFacts:
    """All records of disks, by their keys. `living`: the uids of VMs that are there, and of those whose disks
    another may be asked about; None when one of them cannot be read. `tpms`: the keys of those records."""

    living: Collection[str] | None
    places: Mapping[str, DiskPlace] = field(default_factory=dict)
    volumes: Mapping[str, VolumeRecord] = field(default_factory=dict)
    bases: Mapping[str, BaseRecord] = field(default_factory=dict)
    tpms: Collection[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Tidy:
    """What is to be written and removed, by key. `orphans`: clones of VMs that are gone, by the key of what
    they are built on: those that are gone too count no more."""

    puts: Mapping[str, BaseRecord] = field(default_factory=dict)
    deletes: tuple[str, ...] = ()
    orphans: tuple[tuple[str, Built], ...] = ()


def without_place(
    name: str, uid: str, vm: VirtualMachineSpec, default_pool: str, facts: DiskFacts
) -> tuple[Disk, ...]:
    """The disks that the VM is known to have had, and of which no record says which image they are."""
    found = []
    for disk in vm.disks:
        volume = facts.volumes.get(keys.volume(pool_of(disk, default_pool), disk.image_name(name)))
        had = volume is not None and volume.uid == uid and not volume.trashed
        if had and keys.place(uid, disk.name) not in facts.places:
            found.append(disk)
    return tuple(found)


def kept_on(node: str, facts: DiskFacts) -> list[str]:
    """The keys of the images in that node's own pools whose VMs are gone: each still sends a VM that names it
    there, which is wrong once a person has taken it away."""
    if facts.living is None:
        return []
    return [
        key for key, it in sorted(facts.volumes.items()) if it.node == node and it.uid not in facts.living
    ]


def tidy(facts: DiskFacts, now: str) -> Tidy:
    """Each clone noted with what it is built on; places of VMs that are gone and old tombstones forgotten."""
    built: dict[str, set[Built]] = {key: set(base.clones) for key, base in facts.bases.items()}
    used = set()
    for place in facts.places.values():
        used.add((place.pool, place.image))
        if place.parent:
            clone = Built(pool=place.pool, image=place.image, node=place.node)
            built.setdefault(keys.base(place.parent), set()).add(clone)
    puts = {
        key: BaseRecord(clones=tuple(sorted(clones, key=lambda each: (each.where, each.node))))
        for key, clones in built.items()
        if key not in facts.bases or clones != set(facts.bases[key].clones)
    }
    orphans = tuple(
        (key, clone)
        for key, base in sorted(facts.bases.items())
        for clone in base.clones
        if key not in puts and (clone.pool, clone.image) not in used
    )
    living = facts.living
    gone = [
        key for key in (*facts.places, *facts.tpms) if living is not None and keys.owner_of(key) not in living
    ]
    stones = {key for key, volume in facts.volumes.items() if volume.trashed}
    old = [key for key in stones if later(facts.volumes[key].trashed, STONE_SECONDS) < now]
    return Tidy(puts=puts, deletes=tuple(sorted([*gone, *old])), orphans=orphans)
