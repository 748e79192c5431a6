"""Whether a VM that has run ever gets a new image in place of one that it had (SAFETY rule 21), by what the
store accepts: the record of a disk comes before its image.

Judged by the manifest, not by the code that decides: an image that the VM had, under its former name too, is
still one of its disks, or given up by name. A disk that gives up one that the VM had answers for no other.
A new disk that is called as a purged image gives up one (rule 23). UEFI variables stand for no disk, nor a
disk for them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from reconciler.planning.disks.preparing import NVRAM
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import Pin, SpecRecord, VolumeRecord, load
from reconciler.resources.transactions import Txn

SPECS = keys.spec(Kind.VIRTUAL_MACHINE, "")
Read = Callable[[str], Mapping[str, bytes]]
"""All values of the store under a prefix, by key."""


class DiskAudit:
    """`broken`: what happened that must not."""

    def __init__(self, read: Read) -> None:
        self.broken: list[str] = []
        self._read = read
        self._given_up: dict[str, dict[str, set[str]]] = {}
        """By VM and image that it has not run with yet, what was given up for that."""
        self._ever: dict[tuple[str, str], set[str]] = {}
        """The same of all images: an older store may have one as not finished."""
        self._apart: set[str] = set()
        """The VMs that have stood in a file while the one that they came instead of stood in another."""
        self.begin_anew()

    def begin_anew(self) -> None:
        """Of the store that is in place. It tells of a record only when the one before is gone."""
        self._places: dict[str, DiskPlace] = {}
        for key, value in self._read(keys.PLACES).items():
            self._given_up.setdefault(uid := keys.owner_of(key), {}).update(self._unfinished(uid))
            for place in reversed(load(DiskPlace, value).with_earlier):
                self._note(key, place)

    def _unfinished(self, uid: str) -> dict[str, set[str]]:
        """What was given up for the images that the VM's disks are still to get."""
        places = (load(DiskPlace, value) for value in self._read(keys.places(uid)).values())
        begun = (it for place in places if not place.left for it in place.with_earlier if not it.identity)
        return {it.where: self._ever.get((uid, it.where), set()) for it in begun}

    def _note(self, key: str, place: DiskPlace) -> None:
        """An image that is not finished does not take the place of one that is."""
        if place.identity or place.left or key not in self._places or not _has(self._places[key]):
            self._places[key] = place

    def committed(self, txn: Txn) -> None:
        """Look at what was written."""
        if any(put.key.startswith((SPECS, keys.MANIFESTS)) for put in txn.puts):
            self._tell_apart(self._records())
        for key in txn.deletes:
            self._places.pop(key, None)
        for put in txn.puts:
            if put.key.startswith(keys.PINS):
                uid = load(Pin, put.value).uid
                self._given_up[uid] = self._unfinished(uid)
            elif put.key.startswith(keys.PLACES):
                place = load(DiskPlace, put.value)
                if not place.identity and not place.left:  # it is about to be made
                    self._judge(keys.owner_of(put.key), place, self._places.get(put.key))
                self._note(put.key, place)

    def _judge(self, uid: str, new: DiskPlace, before: DiskPlace | None) -> None:
        """`before`: the record that the disk had."""
        records = self._records()
        self._tell_apart(records)
        record = next((record for record in records if record.metadata.uid == uid), None)
        disks = record.spec.get("disks", ()) if record is not None else ()
        named = {disk["replaces"] for disk in disks if "replaces" in disk}
        unasked = before is None and not named
        former = record.instead if record is not None and unasked and uid not in self._apart else None
        owners = (uid,) if former is None else (uid, former.uid)
        places = [load(DiskPlace, v) for owner in owners for v in self._read(keys.places(owner)).values()]
        places = [place for place in places if (place.disk == NVRAM) == (new.disk == NVRAM)]
        had = [old for place in places if not place.left for old in place.with_earlier if _has(old)]
        lost = {old.where for old in had if not any(_is_image(disk, old) for disk in disks)}
        lost.discard(new.where)
        earlier = self._given_up.setdefault(uid, {})
        stands_for = next((disk.get("replaces", "") for disk in disks if disk["name"] == new.disk), "")
        if before is not None and _has(before):
            lost.add(stands_for := before.where)
        given = named.union(*(earlier.get(where, ()) for where in named))
        if stands_for in given & lost:  # the others are disks that were taken out
            earlier.setdefault(stands_for, set()).update(lost)
            given |= lost
        self._ever[uid, new.where] = earlier[new.where] = given
        for where in sorted(lost - given):
            self.broken.append(f"{uid} gets the new image {new.where}, and had {where}")
        for key, value in self._read(keys.VOLUMES).items():
            if unasked and key.endswith(f"/{new.image}") and load(VolumeRecord, value).trashed:
                self.broken.append(f"{uid} gets the new image {new.where}, and {key} is in the trash")

    def _records(self) -> list[SpecRecord]:
        return [load(SpecRecord, value) for value in self._read(SPECS).values()]

    def _tell_apart(self, records: list[SpecRecord]) -> None:
        paths = {each.metadata.uid: each.source.path for each in records}
        for record in records:
            path = paths.get(record.instead.uid) if record.instead is not None else None
            if path is not None and path != record.source.path and self._read(keys.manifest(path)):
                self._apart.add(record.metadata.uid)


def _has(place: DiskPlace) -> bool:
    """Whether it was made, and the VM has not run without it."""
    return bool(place.identity) and not place.left


def _is_image(disk: Mapping[str, Any], old: DiskPlace) -> bool:
    """Whether the disk is that image."""
    named = disk.get("image") == old.image or (disk["name"] == old.disk and "image" not in disk)
    return bool(named and disk.get("pool", old.pool) == old.pool)
