"""A disk of a backup as a block device that can only be read: an NBD server on a socket, for QEMU's programs.

Nothing is restored first: what is asked for is read. The protocol: doc/proto.md of the nbd project.
"""

from __future__ import annotations

import contextlib
import errno
import socketserver
import struct
import threading
from collections.abc import Callable, Iterator
from functools import lru_cache
from pathlib import Path
from urllib.parse import quote

from reconciler.adapters.backups.opening.commands import output_of
from reconciler.adapters.backups.vcl_restore import (
    STRETCH,
    Backup,
    Blocks,
    Files,
    RestoreError,
    parse,
)
from reconciler.resources.errors import BackupError

_KEPT = 16
"""Stretches in memory."""

_GREETING = struct.pack(">8s8sH", b"NBDMAGIC", b"IHAVEOPT", 0b11)  # fixed newstyle, no zeroes
_OPTION = struct.Struct(">8sII")
_ANSWER = struct.Struct(">QIII")
_REQUEST = struct.Struct(">IHHQQI")
_REPLY = struct.Struct(">IIQ")
_ANSWERING, _ASKING, _REPLYING = 0x3E889045565A9, 0x25609513, 0x67446698
_EXPORT_NAME, _ABORT, _GO = 1, 2, 7
_ACK, _INFO, _UNSUPPORTED = 1, 3, 0x80000001
_READ, _DISCONNECT, _FLUSH = 0, 2, 3
_FLAGS = 1 | 2 | 1 << 8  # has flags, read-only, several connections are fine
_LONGEST = 32 << 20


class BackedDisk:
    """Any bytes of a disk, for any thread. Of its list only one part is in memory."""

    def __init__(self, backup: Backup, disk: str, files: Files) -> None:
        """Reads the whole list. Raises RestoreError."""
        self.size = backup.size(disk)
        self._backup = backup
        self._parts = [
            (_first(text), offset, number) for name, offset, number, text in backup.parts() if name == disk
        ]
        self._blocks = Blocks(files, backup.key)
        self._lines = lru_cache(1)(self._read_lines)
        self._stretch = lru_cache(_KEPT)(self._read_stretch)

    def read(self, offset: int, length: int) -> bytes:
        """Raises Damaged, and what the target does."""
        found = []
        while length:
            number, start = divmod(offset, STRETCH)
            part = min(length, STRETCH - start)
            found.append(self._stretch(number)[start : start + part].ljust(part, b"\0"))
            offset, length = offset + part, length - part
        return b"".join(found)

    def _read_stretch(self, number: int) -> bytes:
        part = max((at for at, (first, _, _) in enumerate(self._parts) if first <= number), default=0)
        line = self._lines(part).get(number)
        return self._blocks.stretch(parse(line)[1]) if line else b""

    def _read_lines(self, part: int) -> dict[int, str]:
        """Those of a part of the list, by stretch. One that is left out is zeros."""
        _, offset, number = self._parts[part]
        lines = self._backup.text(offset, number)[0].splitlines()
        return {_first(line): line for line in lines if not line.startswith("disk ")}


def _first(text: str) -> int:
    """The number of the first stretch of a part; the one that begins a disk may have none."""
    line = text.partition("\n")[2] if text.startswith("disk ") else text
    return int(line.partition(" ")[0] or 0)


class _Server(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
    daemon_threads = True
    disk: BackedDisk
    complain: Callable[[str], object]


class _Connection(socketserver.StreamRequestHandler):
    server: _Server

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError, struct.error):  # the client has gone
            if self._agree():
                while self._serve():
                    pass

    def _agree(self) -> bool:
        self.wfile.write(_GREETING)
        self.rfile.read(4)
        export = struct.pack(">QH", self.server.disk.size, _FLAGS)
        while True:
            _, option, length = _OPTION.unpack(self.rfile.read(_OPTION.size))
            self.rfile.read(length)
            if option == _EXPORT_NAME:
                self.wfile.write(export)
                return True
            if option == _GO:
                self._answer(option, _INFO, struct.pack(">H", 0) + export)
            self._answer(option, _ACK if option in (_GO, _ABORT) else _UNSUPPORTED)
            if option in (_GO, _ABORT):
                return bool(option == _GO)

    def _answer(self, option: int, kind: int, data: bytes = b"") -> None:
        self.wfile.write(_ANSWER.pack(_ANSWERING, option, kind, len(data)) + data)

    def _serve(self) -> bool:
        magic, _, command, handle, offset, length = _REQUEST.unpack(self.rfile.read(_REQUEST.size))
        if magic != _ASKING or command == _DISCONNECT:
            return False
        error, data = errno.EPERM, b""
        if command == _FLUSH:
            error = 0
        elif command == _READ:
            error, data = self._read(offset, length)
        self.wfile.write(_REPLY.pack(_REPLYING, error, handle) + data)
        return True

    def _read(self, offset: int, length: int) -> tuple[int, bytes]:
        if length > _LONGEST or offset + length > self.server.disk.size:
            return errno.EINVAL, b""
        try:
            return 0, self.server.disk.read(offset, length)
        except (RestoreError, BackupError, OSError) as error:
            self.server.complain(str(error))
            return errno.EIO, b""


@contextlib.contextmanager
def serving(disk: BackedDisk, socket: Path, complain: Callable[[str], object]) -> Iterator[None]:
    """While entered, the socket answers. `complain` is told of what cannot be read. Raises BackupError."""
    try:
        made = _Server(str(socket), _Connection)
    except OSError as error:
        message = f"there can be no socket at {socket}: {error.strerror or error}"
        raise BackupError(message, cure="name a short path in a directory that takes new files") from error
    with made as server:
        server.disk, server.complain = disk, complain
        thread = threading.Thread(target=server.serve_forever, args=(0.1,), name="backup-nbd")
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()


def uri_of(socket: Path) -> str:
    """What QEMU and other clients of NBD call the disk that is served there."""
    return f"nbd+unix:///?socket={quote(bytes(socket))}"


@contextlib.contextmanager
def writable(disk: BackedDisk, path: Path, complain: Callable[[str], object]) -> Iterator[None]:
    """While entered, `path` is a qcow2 image of the disk, which keeps what is written to it. Raises
    BackupError."""
    socket = path.with_suffix(".nbd")
    with serving(disk, socket, complain):
        backing = ("-F", "raw", "-b", uri_of(socket))
        output_of("qemu-img", "create", "-q", "-f", "qcow2", *backing, str(path))
        yield
