"""A file of a directory pool as the source of a backup: raw ones as they are, qcow2 through a qemu-nbd."""

from __future__ import annotations

import asyncio
import contextlib
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from reconciler.adapters.backups.making.raw_file import RawFileSource
from reconciler.adapters.disks.nbd import NbdReader
from reconciler.adapters.disks.qemu_img import QemuImg
from reconciler.adapters.host.subprocesses import bound
from reconciler.planning.backups.changes import Change
from reconciler.ports.backups import BackupSource
from reconciler.resources.virtualmachine import DiskFormat

_START_SECONDS = 15.0
_READERS = 8


class QcowSource:
    """`BackupSource`, with a connection for each thread that reads. Nobody knows what changed since the last
    backup: it is read and compared."""

    snapshot = ""

    def __init__(self, socket: Path, image: str, extents: list[Change]) -> None:
        self.image = image
        self._socket = socket
        self._extents = extents
        self._own = threading.local()
        self._readers: list[NbdReader] = []
        self.size = self._reader().size

    def _reader(self) -> NbdReader:
        if not hasattr(self._own, "reader"):
            self._own.reader = NbdReader(self._socket, patience=_START_SECONDS)
            self._readers.append(self._own.reader)
        found: NbdReader = self._own.reader
        return found

    def read(self, offset: int, length: int) -> bytes:
        """See BackupSource."""
        return self._reader().read(offset, length)

    def data(self) -> Iterator[Change]:
        """See BackupSource."""
        yield from self._extents

    def changes(self, since: str) -> Iterator[Change] | None:
        """See BackupSource."""
        return None

    def close(self) -> None:
        """Let the server go."""
        for reader in self._readers:
            reader.close()


@contextlib.contextmanager
def image_file(path: str, format: DiskFormat, image: str) -> Iterator[BackupSource]:
    """A file to which nobody writes; `image`: what it is called in lists. Raises DiskError."""
    if format is DiskFormat.RAW:
        raw = RawFileSource(path, image)
        try:
            yield raw
        finally:
            raw.close()
        return
    extents = [(start, length, True) for start, length in asyncio.run(QemuImg().extents(path, format))]
    with tempfile.TemporaryDirectory(prefix="vcl-backup-") as scratch:
        socket = Path(scratch, "nbd")
        words = ["--read-only", f"--shared={_READERS}", "--persistent", f"--format={format}"]
        serving = subprocess.Popen(bound(["qemu-nbd", *words, f"--socket={socket}", path]))
        try:
            source = QcowSource(socket, image, extents)
            try:
                yield source
            finally:
                source.close()
        finally:
            serving.terminate()
            serving.wait(_START_SECONDS)
