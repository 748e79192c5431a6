"""Snapshots of the files of a directory pool: full copies that share their blocks with the image wherever the
file system can do that (XFS, btrfs, bcachefs, some NFS servers); elsewhere they take time and room.

The snapshot NAME of `web.root.qcow2` is the file `.web.root@NAME.qcow2`, beside it since what it is built on
may be named relative to it, and its note `.web.root@NAME.json`. Both go into the trash with the image.
Blocking calls. Invariant: the file appears last, complete and on disk.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import threading
import uuid
from collections.abc import Iterator
from dataclasses import replace

from reconciler.adapters.disks.files import PoolDirectory, find, open_file, reverting
from reconciler.adapters.disks.headers import read_header, suffix_format
from reconciler.ports.disks import Progress
from reconciler.resources.errors import AlreadyExists, ImageInvalid, ImageMissing
from reconciler.resources.images import ImageInfo
from reconciler.resources.snapshots import ImageSnapshot

_FICLONE = 0x40049409  # linux/fs.h
_NO_CLONES = frozenset({errno.EOPNOTSUPP, errno.EXDEV, errno.EINVAL, errno.ENOTTY, errno.ENOSYS})
_PIECE = 1 << 20
_ZEROS = bytes(_PIECE)
_PARTIAL = ".tmp"


class FileSnapshots:
    """Of one pool. Raises what PoolDirectory raises."""

    def __init__(self, directory: PoolDirectory) -> None:
        self._directory = directory

    def found(self, image: str) -> tuple[ImageSnapshot, ...]:
        """Those of an image, by name."""
        with self._directory.opened() as directory:
            name = find(directory, image)
            return () if name is None else tuple(self._of(directory, name))

    def shares(self, image: str) -> bool:
        """Whether the image's file can share its blocks with a copy."""
        with self._directory.opened() as directory, _image(directory, image) as (_, source):
            partial = _partial()
            try:
                with _made(directory, partial) as copy:
                    return _clone(source, copy)
            finally:
                os.unlink(partial, dir_fd=directory)

    def take(self, image: str, name: str, progress: Progress, stop: threading.Event) -> None:
        """Copy the file. Raises AlreadyExists, NoSpace."""
        partial = os.path.basename(self.begin(image, name).path)
        with (
            self._directory.opened() as directory,
            _image(directory, image) as (_, source),
            _made(directory, partial) as copy,
        ):
            copied(source, copy, progress, stop)
        self.finish(image, name)

    def begin(self, image: str, name: str) -> ImageInfo:
        """Where a copy is to be made: the image as it is, by that path. What was broken off before is
        removed, whatever its name: there is one at a time. Raises AlreadyExists."""
        info = self._directory.inspect(image)
        with self._directory.opened() as directory, _image(directory, image) as (file, _):
            final, _ = _names(file, name)
            if _exists(directory, final):
                raise AlreadyExists(f"the image '{image}' has a snapshot '{name}' already")
            start = _names(file, "")[0].partition("@")[0] + "@"
            for each in os.listdir(directory):
                if each.startswith(start) and each.endswith(_PARTIAL):
                    os.unlink(each, dir_fd=directory)
        assert info is not None
        return replace(info, path=str(self._directory.path / f"{final}{_PARTIAL}"))

    def finish(self, image: str, name: str) -> None:
        """Give the copy its name; it is on disk before. Raises AlreadyExists, ImageMissing."""
        with self._directory.opened() as directory, _image(directory, image) as (file, _):
            final, _ = _names(file, name)
            partial = f"{final}{_PARTIAL}"
            with open_file(partial, directory) as copy:
                os.fsync(copy)
            try:  # a link never replaces a file
                os.link(partial, final, src_dir_fd=directory, dst_dir_fd=directory)
            except FileExistsError as error:
                raise AlreadyExists(f"the image '{image}' has a snapshot '{name}' already") from error
            finally:
                os.unlink(partial, dir_fd=directory)
            os.fsync(directory)

    def note(self, image: str, name: str, note: str) -> None:
        """Raises ImageMissing."""
        with self._directory.opened() as directory, _image(directory, image) as (file, _):
            _require(directory, file, name)
            _write_note(directory, _names(file, name)[1], note)

    def drop(self, image: str, name: str) -> None:
        """Remove the note first, so that no later one of this name has it."""
        with self._directory.opened() as directory:
            file = find(directory, image)
            final, told = _names(file or image, name)
            for each in (told, f"{final}{_PARTIAL}", final) if file is not None else ():
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(each, dir_fd=directory)
            os.fsync(directory)

    def announce(self, image: str, name: str) -> None:
        """Raises ImageMissing."""
        with self._directory.opened() as directory, _image(directory, image) as (file, _):
            _require(directory, file, name)
            _write_note(directory, reverting(file), name)
            os.fsync(directory)

    def revert(self, image: str, name: str, progress: Progress, stop: threading.Event) -> None:
        """Write the snapshot's content into the image's file."""
        with self._directory.opened() as directory, _image(directory, image) as (file, _):
            _require(directory, file, name)
            with open_file(_names(file, name)[0], directory) as source:
                descriptor = os.open(file, os.O_WRONLY | os.O_CLOEXEC, dir_fd=directory)
                try:
                    copied(source, descriptor, progress, stop)
                    os.fsync(descriptor)
                finally:
                    os.close(descriptor)
            with contextlib.suppress(FileNotFoundError):
                os.unlink(reverting(file), dir_fd=directory)

    def _of(self, directory: int, file: str) -> Iterator[ImageSnapshot]:
        stem, suffix = os.path.splitext(file)
        for entry in sorted(os.listdir(directory)):
            if not (entry.startswith(f".{stem}@") and entry.endswith(suffix)):
                continue
            name = entry.removeprefix(f".{stem}@").removesuffix(suffix)
            if "@" in name:
                continue  # of an image with such a name
            path = str(self._directory.path / entry)
            try:
                with open_file(entry, directory) as descriptor:
                    length, format = os.fstat(descriptor).st_size, suffix_format(entry)
                    size = read_header(descriptor, path, size=length, format=format).size
            except ImageMissing:
                continue  # dropped since it was listed
            yield ImageSnapshot(
                name=name, path=path, size=size, note=_read_note(directory, _names(file, name)[1])
            )


def copied(source: int, target: int, progress: Progress, stop: threading.Event) -> None:
    """Make an open file the same as another one: in no time where they can share blocks, else by copying what
    is not zeros. Raises OSError, and InterruptedError when it is told to stop."""
    size = os.fstat(source).st_size
    os.ftruncate(target, size)  # a last block that is not full is shared only at the target's end
    if not _clone(source, target):
        os.ftruncate(target, 0)
        at = 0
        while (at := _data(source, at, os.SEEK_DATA, size)) < size:
            end = _data(source, at, os.SEEK_HOLE, size)
            while at < end:
                if stop.is_set():
                    raise InterruptedError("the copy was cancelled")
                piece = os.pread(source, min(_PIECE, end - at), at)
                if not piece:
                    return os.ftruncate(target, at)  # it has become shorter
                # CephFS and NFS before 4.2 tell of no holes: a copy would take all that the guest sees.
                at += len(piece) if _ZEROS.startswith(piece) else os.pwrite(target, piece, at)
                progress(at / size)
        os.ftruncate(target, size)
    progress(1.0)


def _data(descriptor: int, at: int, what: int, size: int) -> int:
    try:
        return os.lseek(descriptor, at, what) if at < size else size
    except OSError as error:
        if error.errno == errno.ENXIO:  # only holes are left
            return size
        raise


def _clone(source: int, target: int) -> bool:
    """Share all blocks; whether that is possible."""
    try:
        fcntl.ioctl(target, _FICLONE, source)
    except OSError as error:
        if error.errno in _NO_CLONES:
            return False
        raise
    return True


@contextlib.contextmanager
def _image(directory: int, image: str) -> Iterator[tuple[str, int]]:
    """An image's file, open for reading, and its name. Raises ImageMissing, ImageInvalid."""
    file = find(directory, image)
    if file is None:
        raise ImageMissing(f"there is no image '{image}'")
    with open_file(file, directory) as descriptor:
        if not os.path.isfile(f"/proc/self/fd/{descriptor}"):
            raise ImageInvalid(
                f"the image '{image}' is a block device",
                cure="take snapshots where it was made (lvcreate -s)",
            )
        yield file, descriptor


def _names(file: str, snapshot: str) -> tuple[str, str]:
    """The file of a snapshot, and its note's."""
    stem, suffix = os.path.splitext(file)
    return f".{stem}@{snapshot}{suffix}", f".{stem}@{snapshot}.json"


def _require(directory: int, file: str, snapshot: str) -> None:
    if not _exists(directory, _names(file, snapshot)[0]):
        raise ImageMissing(f"{file} has no snapshot '{snapshot}'")


def _exists(directory: int, name: str) -> bool:
    with contextlib.suppress(FileNotFoundError):
        os.stat(name, dir_fd=directory, follow_symlinks=False)
        return True
    return False


def _partial() -> str:
    return f".snapshot.{uuid.uuid4().hex}{_PARTIAL}"


@contextlib.contextmanager
def _made(directory: int, name: str) -> Iterator[int]:
    descriptor = os.open(name, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600, dir_fd=directory)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _write_note(directory: int, name: str, note: str) -> None:
    partial = _partial()
    with _made(directory, partial) as descriptor:
        os.write(descriptor, note.encode())
        os.fsync(descriptor)
    os.rename(partial, name, src_dir_fd=directory, dst_dir_fd=directory)


def _read_note(directory: int, name: str) -> str:
    with contextlib.suppress(ImageMissing), open_file(name, directory) as descriptor:
        return os.read(descriptor, 1 << 20).decode("utf-8", "replace")
    return ""
