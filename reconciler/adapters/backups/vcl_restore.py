#!/usr/bin/env python3
"""Restore backups of virtual machines that vcl has made, without vcl.

    vcl-restore DIR                                  list the backups in DIR
    vcl-restore DIR web1/20261224T020000Z-1f0c OUT   write its disk into the new file OUT, or onto a device
    vcl-restore DIR web1 OUT --disk data             of the newest one of web1 the disk `data`

It needs Python 3.11 or newer, and zstd: Python 3.14 has it, before that the package `zstandard` or the
command `zstd`. Encrypted backups need the package `cryptography`.
"""

# A copy of this file lies in every target, so it imports nothing but the standard library; and vcl itself
# reads backups by it, so there is no other reader. docs/reference/backup-format.md describes what it reads.
from __future__ import annotations

import argparse
import contextlib
import errno
import functools
import hashlib
import hmac
import importlib
import json
import os
import shutil
import signal
import stat
import struct
import subprocess
import sys
import tempfile
import threading
import zlib
from collections import OrderedDict, deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Protocol

FORMAT = "vcl backup 1"
STRETCH = 4 << 20
"""Bytes of a disk that one line of a list describes, and the most that a block holds."""
LEADER = struct.Struct("<4I")
MAGIC = 0x184D2A56
"""Of a frame that zstd skips: each part of a file begins with one, which has its length and CRC-32."""
_GRAIN = 64 << 10
_ZEROS = bytes(STRETCH)
SHARED = 512 << 10
"""The longest blocks that gather small changes of several stretches."""
_CACHED = 72 * SHARED
_LONGEST = 64 << 20

Piece = tuple[int, str, int]
"""A length, the block that has the bytes and the offset in it; no block: zeros."""


class RestoreError(Exception):
    """What is wrong, and in `cure` what to do about it."""

    def __init__(self, message: str, cure: str = "") -> None:
        super().__init__(f"{message}; {cure}" if cure else message)
        self.message = message
        self.cure = cure


class Damaged(RestoreError):
    """A file of the target is not as it was written, or not there. `file`: its name in the target."""

    def __init__(self, file: str, why: str) -> None:
        super().__init__(f"{file} {why}", "take it from another copy of the backups, or another backup")
        self.file = file
        self.why = why


class Unreadable(Damaged):
    """The file system has a file and does not give its bytes. They may be whole, and come another time."""


@contextlib.contextmanager
def reading(file: str) -> Iterator[None]:
    """Raises Unreadable for what a bad sector, a wrong checksum of the file system or a broken inode give."""
    try:
        yield
    except OSError as error:
        if errno.errorcode.get(error.errno or 0) in ("EIO", "EBADMSG", "ENODATA", "EUCLEAN"):
            raise Unreadable(file, f"cannot be read: {error.strerror}") from error
        raise


class Files(Protocol):
    """The files of a target; names are relative, with '/'."""

    def read(self, name: str, offset: int = 0, length: int = -1) -> bytes:
        """Raises FileNotFoundError, and Unreadable."""
        ...

    def names(self, directory: str) -> list[str]:
        """What is in a directory; nothing when there is none."""
        ...


class Folder:
    """The files of a mounted directory."""

    def __init__(self, path: str) -> None:
        self.path = path

    def read(self, name: str, offset: int = 0, length: int = -1) -> bytes:
        with reading(name), open(os.path.join(self.path, name), "rb", buffering=0) as file:
            if offset:
                file.seek(offset)
            return file.read(length) or b""

    def names(self, directory: str) -> list[str]:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            return os.listdir(os.path.join(self.path, directory))
        return []


class Plain:
    """How blocks are named, and how bytes are kept: here by SHA-256, and as they are."""

    suffix = ".zst"
    id = ""

    def name(self, data: bytes | bytearray) -> str:
        """Equal bytes have one name."""
        return hashlib.sha256(data).hexdigest()

    def seal(self, body: bytes, place: str) -> bytes:
        """The bytes as they are kept at this place."""
        return body

    def unseal(self, body: bytes, place: str) -> bytes:
        """The reverse. Raises some error when that cannot be."""
        return body


class Keyed(Plain):
    """AES-256-GCM. The keys for the bytes and for the names of blocks come from the bytes of a key file."""

    suffix = ".aes"

    def __init__(self, secret: bytes) -> None:
        if len(secret) < 32:
            raise RestoreError("the key has less than 32 bytes", "head -c 32 /dev/urandom > KEYFILE")
        try:
            ciphers: Any = importlib.import_module("cryptography.hazmat.primitives.ciphers.aead")
        except ImportError as error:
            raise RestoreError("encryption needs the Python package cryptography", "install it") from error
        self._names = self._derive(secret, "names")
        self._cipher = ciphers.AESGCM(self._derive(secret, "bytes"))
        self.id = self._derive(secret, "id").hex()[:16]

    @staticmethod
    def _derive(secret: bytes, use: str) -> bytes:
        return hmac.digest(secret, f"{FORMAT} {use}".encode(), "sha256")

    def name(self, data: bytes | bytearray) -> str:
        return hmac.digest(self._names, hashlib.sha256(data).digest(), "sha256").hex()

    def seal(self, body: bytes, place: str) -> bytes:
        nonce = os.urandom(12)
        return nonce + bytes(self._cipher.encrypt(nonce, body, place.encode()))

    def unseal(self, body: bytes, place: str) -> bytes:
        return bytes(self._cipher.decrypt(body[:12], body[12:], place.encode()))


def read_key(path: str) -> Plain:
    """The key in a file; none for no path. Raises RestoreError."""
    if not path:
        return Plain()
    try:
        with open(path, "rb") as file:
            return Keyed(file.read(1 << 20))
    except OSError as error:
        raise RestoreError(f"cannot read the key file {path}: {error.strerror}") from error


@functools.lru_cache(16)
def _decompressor(thread: int) -> Callable[[bytes], bytes]:
    """What turns a zstd frame into its bytes, or raises some error. Each thread needs its own."""
    with contextlib.suppress(ImportError):
        decompress: Callable[[bytes], bytes] = importlib.import_module("compression.zstd").decompress
        return decompress
    with contextlib.suppress(ImportError):
        made: Any = importlib.import_module("zstandard").ZstdDecompressor()
        return lambda frame: bytes(made.decompress(frame, max_output_size=_LONGEST))
    if not shutil.which("zstd"):
        raise RestoreError("nothing here can decompress zstd", "install it, or the Python package zstandard")
    return lambda frame: subprocess.run(["zstd", "-dcq"], input=frame, capture_output=True, check=True).stdout


def begin_part(leader: bytes, file: str) -> tuple[int, int]:
    """Length and CRC-32 of the part that begins so."""
    if len(leader) == LEADER.size:
        magic, size, length, crc = LEADER.unpack(leader)
        if (magic, size) == (MAGIC, 8) and length <= _LONGEST:
            return length, crc
    raise Damaged(file, "is cut off or damaged" if leader else "is empty")


def open_part(body: bytes, told: tuple[int, int], file: str, place: str, key: Plain | None) -> bytes:
    """The bytes of a part, of which `begin_part` has told. Without a key only its checksum is looked at."""
    if (len(body), zlib.crc32(body)) != told:
        raise Damaged(file, "is damaged: a checksum is wrong" if len(body) == told[0] else "is cut off")
    if key is None:
        return b""
    try:
        return _decompressor(threading.get_ident())(key.unseal(body, place))
    except RestoreError:
        raise
    except Exception as error:  # each decompressor has errors of its own, and so has the cipher
        raise Damaged(file, f"is damaged: {str(error) or type(error).__name__}") from error


def block_file(name: str, key: Plain) -> str:
    """Where a block is."""
    return f"blocks/{name[:2]}/{name}{key.suffix}"


def read_block(files: Files, name: str, key: Plain) -> bytes:
    """The bytes of a block, checked against its name. A prune may have set it aside. Raises Damaged."""
    file = block_file(name, key)
    for attempt in range(6):
        aside = files.names("aside") if attempt % 2 else ()
        for place in [f"aside/{other}" for other in aside if name in other] if attempt % 2 else [file]:
            with contextlib.suppress(FileNotFoundError):
                return check_block(files.read(place), file, key)
    raise Damaged(file, "is missing")


def check_block(content: bytes, file: str, key: Plain | None) -> bytes:
    """The bytes of a block's file. Raises Damaged. Without a key, only its checksum is looked at."""
    told = begin_part(content[: LEADER.size], file)
    name = file.rpartition("/")[2].partition(".")[0]
    data = open_part(content[LEADER.size :], told, file, name, key)
    if key is not None and key.name(data) != name:
        raise Damaged(file, "is damaged: it holds other bytes than its name says")
    return data


def parse(line: str) -> tuple[int, list[Piece]]:
    """The number of a stretch, and its pieces in order."""
    number, *words = line.split()
    pieces: list[Piece] = []
    for word in words:
        if word[0] != "=":
            length, _, source = word.partition("@")
            block, _, offset = source.partition("+")
            pieces.append((int(length), block, int(offset or 0)))
    return int(number), pieces


class Backup:
    """One backup, by the file of its list. `head` says what is in it, as the docs describe.

    Raises Damaged, and RestoreError for another key or format."""

    def __init__(self, files: Files, file: str, key: Plain) -> None:
        self.file = file
        self.key: Plain = Plain()
        """That of its blocks."""
        self._files = files
        self._first = 1
        self.head, self._begin = self._header(0, 0)
        cipher = self.head.get("encryption")
        if cipher:
            if cipher["key"] != key.id:
                raise RestoreError(f"{file} is encrypted with the key {cipher['key']}", "give its key file")
            self.key, self._first = key, 2
            self.head, self._begin = self._header(self._begin, 1)

    def _header(self, offset: int, number: int) -> tuple[dict[str, Any], int]:
        text, after = self.text(offset, number)
        first, _, rest = text.partition("\n")
        if first != FORMAT:
            raise RestoreError(f"{self.file} is no '{FORMAT}', but '{first[:40]}'", "use a newer vcl")
        return json.loads(rest), after

    def text(self, offset: int, number: int) -> tuple[str, int]:
        """The part of the list that begins there, and where the next one does."""
        told = begin_part(self._files.read(self.file, offset, LEADER.size), self.file)
        body = self._files.read(self.file, offset + LEADER.size, told[0])
        place = f"{self.file.rpartition('/')[2].removesuffix('.vcl')} {number}"
        text = open_part(body, told, self.file, place, self.key).decode()
        return text, offset + LEADER.size + told[0]

    def parts(self) -> Iterator[tuple[str, int, int, str]]:
        """Of each part, to the end: which disk it is about, its offset, its number and its text."""
        disk, offset, number = "", self._begin, self._first
        while True:
            text, after = self.text(offset, number)
            if text == "end\n":
                return
            disk = text[5:].partition("\n")[0] if text.startswith("disk ") else disk
            yield disk, offset, number, text
            offset, number = after, number + 1

    def check(self) -> None:
        """Read the whole list, so that any damage is found before a line is used."""
        deque(self.parts(), maxlen=0)

    def lines(self, disk: str) -> Iterator[str]:
        """What a disk consists of, by stretch and in order. Those that are left out are zeros."""
        for name, _, _, text in self.parts():
            if name == disk:
                yield from (line for line in text.splitlines(keepends=True) if not line.startswith("disk "))

    def size(self, disk: str) -> int:
        """In bytes. Raises RestoreError when it has no such disk."""
        sizes = {each["name"]: int(each["size"]) for each in self.head["disks"]}
        if disk not in sizes:
            raise RestoreError(f"{self.file} has no disk '{disk}'", f"it has {', '.join(sizes)}")
        return sizes[disk]


class Blocks:
    """The blocks of a target, for any thread. Those that several stretches share are kept for a while."""

    def __init__(self, files: Files, key: Plain) -> None:
        self._files = files
        self._key = key
        self._lock = threading.Lock()
        self._kept: OrderedDict[str, bytes] = OrderedDict()
        self._size = 0

    def stretch(self, pieces: list[Piece]) -> bytes:
        """The bytes that the pieces consist of. Raises Damaged."""
        blocks = {block: self._block(block) for block in sorted({block for _, block, _ in pieces if block})}
        if len(pieces) == 1 and blocks and pieces[0][0] == len(blocks[pieces[0][1]]):
            return blocks[pieces[0][1]]
        return b"".join(
            blocks[block][offset : offset + length] if block else _ZEROS[:length]
            for length, block, offset in pieces
        )

    def _block(self, name: str) -> bytes:
        with self._lock:
            if name in self._kept:
                self._kept.move_to_end(name)
                return self._kept[name]
        data = read_block(self._files, name, self._key)
        if len(data) <= SHARED:  # larger ones belong to one stretch
            with self._lock:
                self._size += 0 if name in self._kept else len(data)
                self._kept[name] = data
                while self._size > _CACHED:
                    self._size -= len(self._kept.popitem(last=False)[1])
        return data


class Output(Protocol):
    """Where a disk is restored to; used by several threads at once."""

    def write(self, data: bytes, offset: int) -> None: ...

    def zero(self, offset: int, length: int) -> None:
        """Make it zeros, unless it is that already."""
        ...


def restore(
    backup: Backup,
    disk: str,
    files: Files,
    output: Output,
    *,
    threads: int = 4,
    progress: Callable[[int], object] = lambda done: None,
) -> None:
    """Write all of a disk. `progress` is told how many of its bytes are done, and may raise to end it. Raises
    Damaged, and what writing raises."""
    size, blocks, end = backup.size(disk), Blocks(files, backup.key), 0

    def write(line: str) -> int:
        number, pieces = parse(line)
        data, start = blocks.stretch(pieces), number * STRETCH
        for offset, length, empty in runs(data):
            if empty:
                output.zero(start + offset, length)
            else:
                output.write(data[offset : offset + length], start + offset)
        return start + len(data)

    pool, wait = ThreadPoolExecutor(threads, thread_name_prefix="restore"), True
    under_way: deque[Future[int]] = deque()
    try:
        for line in backup.lines(disk):
            start = int(line.partition(" ")[0]) * STRETCH
            output.zero(end, start - end)
            end = min(start + STRETCH, size)
            under_way.append(pool.submit(write, line))
            if len(under_way) > 2 * threads:
                progress(under_way.popleft().result())
        while under_way:
            progress(under_way.popleft().result())
    except KeyboardInterrupt:  # it comes at any moment, also while this thread holds a lock that they need
        wait = False
        raise
    finally:
        pool.shutdown(wait, cancel_futures=True)
    output.zero(end, size - end)
    progress(size)


def runs(data: bytes) -> Iterator[tuple[int, int, bool]]:
    """Offset and length of what is zeros (True) and what is not, in steps of 64 KiB."""
    start, empty = 0, False
    for at in range(0, len(data), _GRAIN):
        grain = data[at : at + _GRAIN]
        same = grain == _ZEROS[: len(grain)]
        if same is not empty:
            if at > start:
                yield start, at - start, empty
            start, empty = at, same
    if start < len(data):
        yield start, len(data) - start, empty


def _alone(device: str) -> int:
    """Open a block device that nothing else on this host has: mounts and LVM claim theirs, QEMU locks it."""
    handle = None
    try:
        handle = os.open(device, os.O_WRONLY | os.O_EXCL)
        os.lockf(handle, os.F_TLOCK, 0)
    except OSError as error:
        if handle is not None:
            os.close(handle)
        if error.errno in (errno.EBUSY, errno.EAGAIN):
            raise RestoreError(f"{device} is in use", "unmount it, or stop the VM that has it") from error
        raise
    return handle


@contextlib.contextmanager
def new_file(path: str) -> Iterator[str]:
    """An empty file to fill, its owner's alone. It is called `path` when it is whole and on the disk, or it
    is gone. No file is replaced, be it one that comes meanwhile."""
    taken = RestoreError(f"{path} exists already", "remove it, or name another file")
    if os.path.lexists(path):
        raise taken
    folder, name = os.path.split(os.path.realpath(path))
    try:
        handle, partial = tempfile.mkstemp(".partial", f"{name}.", folder)
    except OSError as error:
        raise RestoreError(f"cannot make {path}: {error.strerror}") from error
    try:
        yield partial
        os.fsync(handle)
        try:  # a link would do both at once, but exFAT and some NAS have none
            os.close(os.open(path, os.O_CREAT | os.O_EXCL, 0o600))
        except FileExistsError:
            raise taken from None
        os.rename(partial, path)
    finally:
        os.close(handle)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(partial)


class RawFile:
    """A file that is open for writing: an empty one, which stays sparse, or a block device."""

    def __init__(self, handle: int, size: int) -> None:
        self._handle, self._device = handle, stat.S_ISBLK(os.fstat(handle).st_mode)
        if not self._device:
            os.truncate(handle, size)

    def write(self, data: bytes, offset: int) -> None:
        view = memoryview(data)
        while view:
            written = os.pwrite(self._handle, view, offset)
            view, offset = view[written:], offset + written

    def zero(self, offset: int, length: int) -> None:
        while self._device and length > 0:
            self.write(_ZEROS[:length], offset)
            offset, length = offset + STRETCH, length - STRETCH


@contextlib.contextmanager
def raw_file(path: str, size: int) -> Iterator[RawFile]:
    """A new file of this size, or the block device of that name."""
    device = os.path.exists(path) and stat.S_ISBLK(os.stat(path).st_mode)
    with contextlib.ExitStack() as stack:
        handle = _alone(path) if device else os.open(stack.enter_context(new_file(path)), os.O_WRONLY)
        stack.callback(os.close, handle)
        if device and os.lseek(handle, 0, os.SEEK_END) < size:
            raise RestoreError(f"{path} is smaller than the disk, which has {size} bytes")
        yield RawFile(handle, size)
        os.fsync(handle)


@contextlib.contextmanager
def ending_tidily() -> Iterator[None]:
    """Meanwhile `kill` and a terminal that closes raise KeyboardInterrupt too, so that no half file of a
    disk's size stays; `nohup` is heeded. Unless that is caught within, the process then ends without waiting
    for its threads, which may hang."""
    old = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    came: list[int] = []

    def end(number: int, frame: object) -> None:
        came.append(number)
        if number != signal.SIGHUP or len(came) == 1:  # a terminal and its shell each send one
            raise KeyboardInterrupt

    try:
        for number, handler in old.items():
            signal.signal(number, handler if handler == signal.SIG_IGN else end)
        yield
    except KeyboardInterrupt:
        os._exit(128 + (came[0] if came else signal.SIGINT))
    finally:
        for number, handler in old.items():
            signal.signal(number, handler)


def backups(files: Files) -> list[str]:
    """The ids of all backups, by VM and time."""
    found = ((vm, file) for vm in files.names("backups") for file in files.names(f"backups/{vm}"))
    return sorted(f"{vm}/{file[:-4]}" for vm, file in found if file.endswith(".vcl") and file[0] != ".")


def _show(files: Files, key: Plain) -> None:
    """What there is, a line each."""
    for id in backups(files):
        try:
            head = Backup(files, f"backups/{id}.vcl", key).head
            disks = ", ".join(f"{disk['name']} ({disk['size'] >> 20} MiB)" for disk in head["disks"])
            said = f"{head['level']}  {disks}"
        except FileNotFoundError:  # pruned just now
            continue
        except RestoreError as error:
            said = error.message
        sys.stdout.write(f"{id}  {said}\n")


def _run(arguments: argparse.Namespace) -> None:
    files, key = Folder(arguments.dir), read_key(arguments.key)
    found = backups(files)
    if not found:
        raise RestoreError(f"{arguments.dir} holds no backups", "name the directory that has some")
    if not arguments.backup:
        _show(files, key)
        return
    found = [id for id in found if arguments.backup in (id, id.partition("/")[0])]
    if not found:
        raise RestoreError(f"there is no backup {arguments.backup}", "vcl-restore DIR lists them")
    backup = Backup(files, f"backups/{found[-1]}.vcl", key)
    names = [disk["name"] for disk in backup.head["disks"]]
    if not arguments.out or (len(names) > 1 and not arguments.disk):
        raise RestoreError(
            f"{found[-1]} has {', '.join(names)}", "say OUT, and --disk NAME if there are more"
        )
    disk = arguments.disk or names[0]
    size = backup.size(disk)
    backup.check()
    say = sys.stderr.write if sys.stderr.isatty() else len
    try:
        with raw_file(arguments.out, size) as output:
            restore(backup, disk, files, output, progress=lambda done: say(f"\r{100 * done // size} %"))
    finally:
        say("\r       \r")
    sys.stdout.write(f"{found[-1]}: {disk} is in {arguments.out}\n")


def main() -> int:
    """The command; its exit status."""
    for name in ("stdin", "stdout", "stderr"):
        if getattr(sys, name) is None:  # the caller has closed it, and the image is not to get its number
            setattr(sys, name, open(os.devnull, "r+", encoding="utf-8"))  # noqa: SIM115 # it stays
    parser = argparse.ArgumentParser(
        prog="vcl-restore", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("dir", metavar="DIR", help="the backup target, or a copy of it")
    parser.add_argument("backup", metavar="BACKUP", nargs="?", help="its id, or a VM: the newest one")
    parser.add_argument("out", metavar="OUT", nargs="?", help="a new raw image file, or a block device")
    parser.add_argument("--disk", metavar="NAME", default="", help="which one, if there are several")
    parser.add_argument("--key", metavar="FILE", default="", help="the key file of encrypted backups")
    try:
        with ending_tidily():
            try:
                _run(parser.parse_args())
            except KeyboardInterrupt:
                sys.stderr.write("interrupted\n")
                raise
    except (RestoreError, OSError) as error:
        sys.stderr.write(f"error: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
