"""Before an image is made: whether the VM, or whoever had its name or its file, has data elsewhere.

Invariant (SAFETY rule 21): no default, rename or edit leads to a new image in place of one that was there.
The person is told both places, and what to write to keep the old disk or to ask for a new one.
"""

from __future__ import annotations

from dataclasses import dataclass

from reconciler.resources.errors import DiskInQuestion, ImageMissing
from reconciler.resources.images import ImageInfo
from reconciler.resources.places import DiskPlace, where
from reconciler.resources.records import VolumeRecord
from reconciler.resources.virtualmachine import Disk

ANEW = "delete the VM and apply it again; with `deletionPolicy: Delete` its other images would go too"


@dataclass(frozen=True, slots=True, kw_only=True)
class Old:
    """An image that may be the one that is meant. `whose`: as what it is known, for a person."""

    whose: str
    pool: str
    image: str

    @property
    def where(self) -> str:
        return where(self.pool, self.image)


@dataclass(frozen=True, slots=True, kw_only=True)
class Past:
    """What is known besides of a disk whose image is not there, or not where its record says.

    `place`: the disk's record; `still`: the image that it names, None when that is gone, or not known
    (`unknown` says why). `others`: images that the VM, or the one that its file defined before, had under
    other names, and those of the same name in other pools and their trash. `volume`: the record of the
    image's name. `of_xml`: the paths of disks of its domainXML that the VM would start without.
    """

    place: DiskPlace | None = None
    still: ImageInfo | None = None
    unknown: str = ""
    others: tuple[Old, ...] = ()
    volume: VolumeRecord | None = None
    of_xml: tuple[str, ...] = ()


def moved(past: Past, pool: str, image: str) -> bool:
    """Whether the manifest has the disk elsewhere than its record."""
    return past.place is not None and past.place.where != where(pool, image)


def settle_move(disk: Disk, pool: str, image: str, info: ImageInfo | None, past: Past) -> None:
    """The manifest names another place than the record. Raises DiskInQuestion unless it is clear that the
    image there (`info`, None: there is none) is meant."""
    place, new = past.place, where(pool, image)
    assert place is not None
    if disk.replaces == place.where or not (place.identity or past.still or past.unknown):
        return  # what it gives up was said, or there never was anything
    if disk.is_cd and place.iso is not None:
        return  # another CD
    if info is not None:
        if info.identity == place.identity or image != place.image:
            return  # the pool has another name; or another image, which is there, was named outright
        if past.still is None and not past.unknown:
            return  # somebody moved it, and then said so
        raise DiskInQuestion(
            f"disk '{disk.name}' is {place.where}, and there is an image {new} too, which the manifest names",
            cure=f"to go on with the old one, write `pool: {place.pool}`; to take the other one, write "
            f"`replaces: {place.where}` beside `pool: {pool}`",
        )
    if past.still is None and not past.unknown:
        raise ImageMissing(
            f"disk '{disk.name}': neither {place.where}, which it was, nor {new} is there",
            cure=f"bring it back; if its data may be lost, write `replaces: {place.where}` in the disk",
        )
    raise DiskInQuestion(
        f"disk '{disk.name}' is {place.where}, and the manifest has it in {new}, where there is none",
        cure=f"to go on with the old one, write `pool: {place.pool}, image: {place.image}`; "
        f"{how_to_move(place)}; for an empty disk, write `replaces: {place.where}` alone",
    )


def settle_variables(uid: str, pool: str, info: ImageInfo | None, past: Past) -> None:
    """The pool of the UEFI variables of the VM `uid` is gone, and they have no line in which to answer.
    Raises DiskInQuestion unless the image of their name in this pool (`info`) is they, or may be a copy."""
    place, volume = past.place, past.volume
    assert place is not None
    anothers = volume.identity if volume is not None and volume.uid != uid else None
    if info is not None and (info.identity == place.identity or info.identity != anothers):
        return
    raise DiskInQuestion(
        f"its UEFI variables are {place.where}, and there is no pool '{place.pool}' any more",
        cure=f"apply the StoragePool '{place.pool}' again, or copy that image to {where(pool, place.image)}"
        + (", in place of another VM's" if info is not None else "")
        + f". If they may be lost, {ANEW}",
    )


def how_to_move(old: DiskPlace) -> str:
    """What to write for vcl to copy a disk into the pool that the manifest names."""
    clone = f"source: {{clone: {{pool: {old.pool}, image: {old.image}}}}}"
    return f"to move its data, write `replaces: {old.where}` and `{clone}` in the disk"


def refuse_loss(disk: Disk, pool: str, image: str, past: Past) -> None:
    """An image is about to be made for a disk that has no record. Raises DiskInQuestion when the data that is
    meant may be elsewhere."""
    here = where(pool, image)
    stone = past.volume if past.volume is not None and past.volume.trashed else None
    if stone is not None and disk.replaces not in {here, *(old.where for old in past.others)}:
        raise DiskInQuestion(
            f"disk '{disk.name}': {here} went into the trash with VM '{stone.vm}' on {stone.trashed}",
            cure=f"to get it back: {stone.restore}; for a new one, write `replaces: {here}` in the disk",
        )
    _ask(disk, f"the new image {here}", "a new one", past)
    blank = disk.source is None or disk.source.blank is not None
    if past.of_xml and blank and not (disk.read_only or disk.replaces):
        old = past.of_xml[0]
        is_plain = old.startswith("/") and not old.startswith("/dev/")
        copy = f", or have it copied: `source: {{import: {old}}}`" if is_plain else ""
        raise DiskInQuestion(
            f"disk '{disk.name}' would be the empty image {here}, and its data may be in "
            f"{' or '.join(past.of_xml)}, which the VM has had by its domainXML",
            cure=f"to go on with that, name it by `pool` and `image` in the disk{copy}; for an empty one, "
            f"write `replaces: {here}`",
        )


def refuse_return(disk: Disk, pool: str, image: str, past: Past) -> None:
    """The disk has the name of one that the VM has run without since. Raises DiskInQuestion when the data
    that is meant may be in what it had instead."""
    _ask(disk, f"{where(pool, image)} again, without which the VM has run", "the older one", past)


def _ask(disk: Disk, new: str, choice: str, past: Past) -> None:
    if not past.others or disk.replaces in {old.where for old in past.others}:
        return
    told = "; ".join(f"{old.where} ({old.whose})" for old in past.others)
    first, which = past.others[0], "the first" if past.others[1:] else "that one"
    raise DiskInQuestion(
        f"disk '{disk.name}' would be {new}, and its data may be in {told}",
        cure=f"to go on with {which}, write `pool: {first.pool}, image: {first.image}` in the disk; for "
        f"{choice}, `replaces: {first.where}`",
    )
