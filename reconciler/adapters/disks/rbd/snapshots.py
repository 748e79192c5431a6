"""Snapshots of RBD images: RBD's own, named `vcl-snap-NAME`, with a note in the image's metadata.

Blocking calls. All but `revert` work while a guest has the image and its lock: that guest's own client does
them between two of its writes.
"""

from __future__ import annotations

import contextlib
from typing import Any

from reconciler.adapters.disks.rbd.images import REVERTING, Images, children, noted
from reconciler.resources.errors import AlreadyExists, HasClones, ImageMissing
from reconciler.resources.snapshots import ImageSnapshot

PREFIX = "vcl-snap-"


def found(images: Images, image: str) -> tuple[ImageSnapshot, ...]:
    """By name; none of an image that does not exist."""
    try:
        with images.readable(image) as opened:
            snaps = [snap for snap in opened.list_snaps() if snap["name"].startswith(PREFIX)]
            notes = {snap["name"]: noted(opened, snap["name"]) for snap in snaps}
    except ImageMissing:
        return ()
    made = (
        ImageSnapshot(
            name=snap["name"].removeprefix(PREFIX),
            path=f"{images.name(image).path}@{snap['name']}",
            size=int(snap["size"]),
            note=notes[snap["name"]],
        )
        for snap in snaps
    )
    return tuple(sorted(made, key=lambda each: each.name))


def take(images: Images, image: str, name: str) -> None:
    """Raises AlreadyExists."""
    with images.writable(image) as opened:
        if _there(opened, PREFIX + name):
            raise AlreadyExists(f"the image '{image}' has a snapshot '{name}' already")
        opened.create_snap(PREFIX + name)


def note(images: Images, image: str, name: str, text: str) -> None:
    """Raises ImageMissing."""
    with images.writable(image) as opened:
        _require(opened, image, name)
        opened.metadata_set(PREFIX + name, text)


def drop(images: Images, image: str, name: str) -> None:
    """Its note first, so that no later one of this name has it. Raises HasClones."""
    with images.writable(image) as opened:
        there = _there(opened, PREFIX + name)
        protected = there and opened.is_protected_snap(PREFIX + name)
        if protected and (clones := _clones(opened, PREFIX + name)):
            raise HasClones(
                f"{', '.join(clones)} are built on snapshot '{name}' of the image '{image}'",
                cure="delete those first, or make them whole: `rbd flatten POOL/IMAGE`",
            )
        with contextlib.suppress(KeyError):
            opened.metadata_remove(PREFIX + name)
        if protected:
            opened.unprotect_snap(PREFIX + name)
        if there:
            opened.remove_snap(PREFIX + name)


def announce(images: Images, image: str, name: str) -> None:
    """Raises ImageMissing."""
    with images.writable(image) as opened:
        _require(opened, image, name)
        opened.metadata_set(REVERTING, name)


def revert(images: Images, image: str, name: str) -> None:
    """As long as it takes: RBD writes each object anew. Raises ImageInUse."""
    with images.readable(image) as opened:
        images.refuse_writers(images.name(image), opened)
        _require(opened, image, name)
    with images.writable(image) as opened:
        opened.rollback_to_snap(PREFIX + name)
        with contextlib.suppress(KeyError):
            opened.metadata_remove(REVERTING)


def _require(opened: Any, image: str, name: str) -> None:
    if not _there(opened, PREFIX + name):
        raise ImageMissing(f"the image '{image}' has no snapshot '{name}'")


def _clones(opened: Any, name: str) -> list[str]:
    opened.set_snap(name)
    try:
        return children(opened)
    finally:
        opened.set_snap(None)


def _there(opened: Any, name: str) -> bool:
    return any(snap["name"] == name for snap in opened.list_snaps())
