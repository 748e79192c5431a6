"""Whether a VM that has run ever gets a new image in place of one that it had (SAFETY rule 21), by what the
store accepts: the record of a disk comes before its image.

Judged by the manifest, not by the code that decides: an image that the VM had, under its former name too, is
still one of its disks, or given up by name. A new disk that is called as a purged image gives up one (rule
23).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import SpecRecord, VolumeRecord, load
from reconciler.resources.transactions import Txn

SPECS = keys.spec(Kind.VIRTUAL_MACHINE, "")
Read = Callable[[str], Mapping[str, bytes]]
"""All values of the store under a prefix, by key."""


class DiskAudit:
    """`broken`: what happened that must not."""

    def __init__(self, read: Read) -> None:
        self.broken: list[str] = []
        self._read = read
        self._disks: set[str] = set()
        self._given_up: dict[tuple[str, str], set[str]] = {}
        """By VM and image that was begun, what was given up for it."""

    def committed(self, txn: Txn) -> None:
        """Look at what was written."""
        for put in txn.puts:
            if not put.key.startswith(keys.PLACES):
                continue
            place = load(DiskPlace, put.value)
            if not place.identity and not place.left:  # it is about to be made
                self._judge(keys.owner_of(put.key), place, first=put.key not in self._disks)
            self._disks.add(put.key)

    def _judge(self, uid: str, new: DiskPlace, *, first: bool) -> None:
        """`first`: the disk had no record before."""
        records = [load(SpecRecord, value) for value in self._read(SPECS).values()]
        record = next((record for record in records if record.metadata.uid == uid), None)
        disks = record.spec.get("disks", ()) if record is not None else ()
        named = {disk["replaces"] for disk in disks if "replaces" in disk}
        given_up = named.union(*(self._given_up.get((uid, where), ()) for where in named))
        self._given_up[uid, new.where] = given_up
        unasked = first and not named
        for owner in (uid, *(self._former(record, records) if record is not None and unasked else ())):
            for value in self._read(keys.places(owner)).values():
                old = load(DiskPlace, value)
                had = old.identity and not old.left and old.where != new.where
                if had and old.where not in given_up and not any(_is(disk, old) for disk in disks):
                    self.broken.append(f"{uid} gets the new image {new.where}, and had {old.where}")
        for key, value in self._read(keys.VOLUMES).items():
            if unasked and key.endswith(f"/{new.image}") and load(VolumeRecord, value).trashed:
                self.broken.append(f"{uid} gets the new image {new.where}, and {key} is in the trash")

    def _former(self, record: SpecRecord, records: list[SpecRecord]) -> tuple[str, ...]:
        """The uid that it had under another name, unless that VM stands in a file of its own again."""
        if record.instead is None:
            return ()
        paths = {each.source.path for each in records if each.metadata.uid == record.instead.uid}
        back = any(self._read(keys.manifest(path)) for path in paths - {record.source.path})
        return () if back else (record.instead.uid,)


def _is(disk: Mapping[str, Any], old: DiskPlace) -> bool:
    """Whether the disk is that image."""
    named = disk.get("image") == old.image or (disk["name"] == old.disk and "image" not in disk)
    return bool(named and disk.get("pool", old.pool) == old.pool)
