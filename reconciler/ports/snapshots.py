"""SnapshotPool: what a DiskBackend adds that can keep an image as it was at one moment.

Invariant: a snapshot is there whole or not at all; its data never changes; none belongs to another image that
gets the same name later.
"""

from __future__ import annotations

from typing import Protocol, runtime_checkable

from reconciler.ports.disks import Progress
from reconciler.resources.images import ImageInfo
from reconciler.resources.snapshots import ImageSnapshot


@runtime_checkable
class SnapshotPool(Protocol):
    """Every method raises PoolUnavailable when the pool does not answer, and ImageMissing for a snapshot or
    an image that is proven absent."""

    async def snapshots(self, image: str, *, timeout: float) -> tuple[ImageSnapshot, ...]:
        """Those of an image, sorted by name; none of an image that does not exist."""
        ...

    async def at_once(self, image: str, *, timeout: float) -> bool:
        """Whether one of this image takes no longer with a larger image: then it can be made while a guest
        has the image open. Otherwise it is a copy, and nobody may write until it is done."""
        ...

    async def take(self, image: str, name: str, progress: Progress) -> None:
        """Make one, without a note. A guest that has a file open must stand still meanwhile. AlreadyExists;
        NoSpace."""
        ...

    async def note(self, image: str, name: str, note: str, *, timeout: float) -> None:
        """Say about one what `snapshots` then tells, in place of what was said before."""
        ...

    async def drop(self, image: str, name: str, *, timeout: float) -> None:
        """Remove one; nothing when it is absent. HasClones."""
        ...

    async def announce(self, image: str, name: str, *, timeout: float) -> None:
        """That the image is to become what it was: `inspect` tells it (`reverting`) until `revert` is done,
        so that nobody starts on half of it. A write that has begun is waited for beyond `timeout`: one that
        came after the VM's start would have its next start undo all that it has written."""
        ...

    async def revert(self, image: str, name: str, progress: Progress) -> None:
        """Make the image again what it was, size included; it keeps its identity. ImageInUse when somebody
        has it open. One that was broken off leaves neither state: it is to be repeated. However often its
        task is cancelled, it ends only when nothing writes any more."""
        ...


@runtime_checkable
class CopiedPool(Protocol):
    """What a pool of files adds, whose snapshots may be copies: one of an image that a guest has open is
    written by the hypervisor, which alone knows what the guest has."""

    async def begin(self, image: str, name: str, *, timeout: float) -> ImageInfo:
        """Where the copy is to be made, and in which format; nothing is there yet. AlreadyExists."""
        ...

    async def finish(self, image: str, name: str) -> None:
        """It is complete: it is the snapshot from now on. `drop` gives it up instead."""
        ...
