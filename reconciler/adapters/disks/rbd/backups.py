"""Snapshots of RBD images as sources of backups, and images to restore to.

Invariants: what is backed up is opened read-only; and `diff_iterate` is asked for exact extents, since
`whole_object` has left changes out in the field.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from functools import partial
from typing import Any

from reconciler.adapters.disks.rbd.errors import ceph_errors
from reconciler.adapters.disks.rbd.images import Images, open_at
from reconciler.planning.backups.changes import Change

_WINDOW = 4 << 30
"""Bytes whose changes are asked for at once, so that their list stays small."""

Errors = Callable[[], AbstractContextManager[None]]


class RbdSnapshotSource:
    """`BackupSource`: an image that is open at one of its snapshots. `name` is that snapshot's; `errors`
    translates those of Ceph."""

    def __init__(self, opened: Any, image: str, name: str, errors: Errors) -> None:
        self._opened = opened
        self._errors = errors
        self._ids = {snap["name"]: int(snap["id"]) for snap in opened.list_snaps()}
        self.size = int(opened.size())
        self.image = image
        self.snapshot = f"{self._ids[name]}@{name}"

    def read(self, offset: int, length: int) -> bytes:
        with self._errors():
            return bytes(self._opened.read(offset, length))

    def data(self) -> Iterator[Change]:
        """What was ever written, the template's data included."""
        return self._changes(None)

    def changes(self, since: str) -> Iterator[Change] | None:
        """None when that snapshot is gone, or a later one."""
        id, _, name = since.partition("@")
        known = self._ids.get(name)
        mine = int(self.snapshot.partition("@")[0])
        return self._changes(name) if str(known) == id and int(id) < mine else None

    def _changes(self, since: str | None) -> Iterator[Change]:
        for start in range(0, self.size, _WINDOW):
            end = min(start + _WINDOW, self.size)
            found: list[Change] = []
            with self._errors():
                self._opened.diff_iterate(
                    start, end - start, since, lambda *change, found=found: found.append(change)
                )
            yield from found or [(end, 0, False)]


class RbdOutput:
    """Where a backup is restored to: an open image. `fresh`: it is new, and so all zeros."""

    def __init__(self, opened: Any, *, fresh: bool, errors: Errors) -> None:
        self._opened = opened
        self._fresh = fresh
        self._errors = errors

    def write(self, data: bytes, offset: int) -> None:
        with self._errors():
            self._opened.write(data, offset)

    def zero(self, offset: int, length: int) -> None:
        """`discard` would leave alone what is less than an object."""
        with self._errors():
            if not self._fresh and length:
                self._opened.write_zeroes(offset, length)


@contextlib.contextmanager
def snapshot_source(images: Images, image: str, snapshot: str) -> Iterator[RbdSnapshotSource]:
    """One of an image's snapshots. Raises ImageMissing, PoolUnavailable."""
    errors = _errors(images, f"{image}@{snapshot}")
    with images.context() as context:
        with errors():
            opened = open_at(context, image, snapshot)
        with contextlib.closing(opened):
            with errors():
                found = RbdSnapshotSource(opened, images.describe(image, opened).identity, snapshot, errors)
            yield found


@contextlib.contextmanager
def restored_image(images: Images, image: str, *, fresh: bool) -> Iterator[RbdOutput]:
    """An image that is there already and as large as the disk, and that nobody else has open. `fresh`: it is
    new.

    All of it is on the OSDs at the end. Raises ImageMissing, PoolUnavailable, NoSpace.
    """
    with images.writable(image) as opened:
        yield RbdOutput(opened, fresh=fresh, errors=_errors(images, image))
        opened.flush()


def _errors(images: Images, where: str) -> Errors:
    return partial(ceph_errors, images.name(where).spec, user=images.cluster.user, pool=images.pool)
