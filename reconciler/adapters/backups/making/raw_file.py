"""A raw image file as the source of a backup. Nobody knows what changed in it since the last one: it is read
and compared."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator

from reconciler.planning.backups.changes import Change
from reconciler.resources.errors import ImageMissing, PoolUnavailable


class RawFileSource:
    """`BackupSource`. `image`: the identity of the file, which no other one has. Nobody may write to it."""

    snapshot = ""

    def __init__(self, path: str, image: str) -> None:
        self.image = image
        self._path = path
        try:
            self._handle = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            raise ImageMissing(f"{path} cannot be read: {error.strerror}") from error
        self.size = os.lseek(self._handle, 0, os.SEEK_END)

    def close(self) -> None:
        os.close(self._handle)

    def read(self, offset: int, length: int) -> bytes:
        """Raises PoolUnavailable, also when the file has become shorter."""
        try:
            data = os.pread(self._handle, length, offset)
            while len(data) < length and (
                more := os.pread(self._handle, length - len(data), offset + len(data))
            ):
                data += more
        except OSError as error:
            cure = "look at the storage below the pool"
            raise PoolUnavailable(f"{self._path}: {error.strerror}", cure=cure) from error
        if len(data) < length:
            raise PoolUnavailable(
                f"{self._path} has become shorter", cure="back it up while nobody writes to it"
            )
        return data

    def data(self) -> Iterator[Change]:
        """What the file system has stored."""
        end = 0
        while end < self.size:
            try:
                start = os.lseek(self._handle, end, os.SEEK_DATA)
            except OSError as error:
                if error.errno == errno.ENXIO:
                    self.read(self.size - 1, 1)  # or else it has become shorter
                    return
                raise PoolUnavailable(f"{self._path}: {error.strerror}") from error
            end = os.lseek(self._handle, start, os.SEEK_HOLE)
            yield start, end - start, True

    def changes(self, since: str) -> Iterator[Change] | None:
        return None
