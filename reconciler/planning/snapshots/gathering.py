"""What the snapshots of single images amount to: those of the VM.

Invariant: one counts only when each of its images had it before the note was written; what has no note was
broken off, and is nobody's.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from reconciler.resources.places import where
from reconciler.resources.snapshots import ImageSnapshot, Level, SnapshotNote


@dataclass(frozen=True, slots=True, kw_only=True)
class VmImage:
    """An image of a VM, by its disk."""

    disk: str
    pool: str
    image: str


@dataclass(frozen=True, slots=True, kw_only=True)
class SnapshotDisk:
    """A disk as it was. `path`: by which a copy or clone is made of it; `size` in bytes."""

    name: str
    image: str
    size: int
    path: str


@dataclass(frozen=True, slots=True, kw_only=True)
class VmSnapshot:
    """Of a VM. `missing`: disks that it had then, and whose images are not the VM's any more. The rest as in
    SnapshotNote."""

    name: str
    taken: str
    level: Level
    reason: str = ""
    schedule: str = ""
    node: str = ""
    disks: tuple[SnapshotDisk, ...] = ()
    missing: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Gathered:
    """`whole`: the VM's snapshots, the oldest first; `broken`: names of those that were never finished."""

    whole: tuple[VmSnapshot, ...]
    broken: tuple[str, ...]


def gather(
    found: Sequence[tuple[VmImage, Collection[ImageSnapshot]]], notes: Mapping[str, SnapshotNote]
) -> Gathered:
    """`notes`: those that can be read, by the text that says them."""
    by_name: dict[str, list[tuple[VmImage, ImageSnapshot]]] = {}
    for image, snapshots in found:
        for snapshot in snapshots:
            by_name.setdefault(snapshot.name, []).append((image, snapshot))
    whole, broken = [], []
    for name, parts in sorted(by_name.items()):
        said = next((notes[part.note] for _, part in parts if part.note in notes), None)
        if said is None:
            broken.append(name)
            continue
        disks = tuple(_disk(image, part) for image, part in parts)
        there = {_as_noted(image, said, notes.get(part.note) == said) for image, part in parts}
        whole.append(
            VmSnapshot(
                name=name,
                taken=said.taken,
                level=said.level,
                reason=said.reason,
                schedule=said.schedule,
                node=said.node,
                disks=disks,
                missing=tuple(sorted(disk for disk, image in said.disks.items() if image not in there)),
            )
        )
    return Gathered(whole=tuple(sorted(whole, key=lambda each: each.taken)), broken=tuple(broken))


def _as_noted(image: VmImage, said: SnapshotNote, carries: bool) -> str:
    """What the note calls the image: its pool may have had another name then. `carries`: it has this note."""
    now, then = where(image.pool, image.image), said.disks.get(image.disk, "")
    renamed = carries and now not in said.disks.values() and then.partition("/")[2] == image.image
    return then if renamed else now


def _disk(image: VmImage, part: ImageSnapshot) -> SnapshotDisk:
    return SnapshotDisk(name=image.disk, image=where(image.pool, image.image), size=part.size, path=part.path)
