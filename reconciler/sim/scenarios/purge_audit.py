"""Whether an image is purged that somebody else owns (SAFETY rule 23), by what the store accepts: the
tombstone comes before the trash.

Who had an image made is what the audit has seen, also of a store that is gone, not what a record says.
"""

from __future__ import annotations

from collections.abc import Mapping

from reconciler.resources import keys
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import SpecRecord, VolumeRecord, load
from reconciler.resources.transactions import Txn
from reconciler.sim.scenarios.disk_audit import SPECS, Read


class PurgeAudit:
    """`broken`: what happened that must not."""

    def __init__(self, read: Read) -> None:
        self.broken: list[str] = []
        self._read = read
        self._begun: set[tuple[str, str]] = set()
        """By uid and the key of its volume, the images that were to be made."""
        self._makers: dict[str, set[str]] = {}
        """By identity, the uid that had it made, and those that this VM has under later names."""
        self._specs: dict[str, Mapping[str, bytes]] = {}
        """By the key of an image's claim, the VMs as they were when it was taken."""

    def committed(self, txn: Txn) -> None:
        """Look at what was written."""
        for put in txn.puts:
            if put.key.startswith(keys.PLACES):
                self._follow(keys.owner_of(put.key), load(DiskPlace, put.value))
            elif put.key.startswith(keys.DISKS):
                self._specs[put.key] = self._read(SPECS)
            elif put.key.startswith(keys.VOLUMES) and (stone := load(VolumeRecord, put.value)).trashed:
                self._judge(put.key, stone, txn)

    def _follow(self, uid: str, place: DiskPlace) -> None:
        begun = uid, keys.volume(place.pool, place.image)
        if not place.identity:
            self._begun.add(begun)
            return
        makers = self._makers.setdefault(place.identity, set())
        formers = {it.instead.uid for it in self._records() if it.metadata.uid == uid and it.instead}
        if (begun in self._begun and not makers) or makers & formers:
            makers.add(uid)

    def _judge(self, key: str, stone: VolumeRecord, txn: Txn) -> None:
        if any(put.key.startswith(keys.CLAIMS) for put in txn.puts):
            return  # it says that it is done
        makers = self._makers.get(stone.identity)
        if not (stone.uid in makers if makers else (stone.uid, key) in self._begun):
            self.broken.append(f"{key} is purged with {stone.uid}, which has not had it made")
        known = self._specs.get(keys.disk(stone.identity), {}).values()
        for value in self._read(SPECS).values():
            if value not in known:
                continue  # who comes later is told where it went
            record = load(SpecRecord, value)
            uid, disks = record.metadata.uid, record.spec.get("disks", ())
            named = any(keys.volume(disk.get("pool", ""), disk.get("image", "")) == key for disk in disks)
            places = (load(DiskPlace, each) for each in self._read(keys.places(uid)).values())
            has = any(it.identity == stone.identity and not it.left for it in places)
            if uid != stone.uid and (has or named):
                self.broken.append(f"{key} is purged with {stone.uid}, and is a disk of {uid}")

    def _records(self) -> list[SpecRecord]:
        return [load(SpecRecord, value) for value in self._read(SPECS).values()]
