"""Who has a file open for writing, on this host and - where the file system carries locks - on others.

Two ways are asked, since each is blind somewhere: /proc shows every process, but of this host only (and
without root only one's own); QEMU's own locks on the image reach as far as the file system's locks do.
What this host has mounted, the kernel writes to itself: /sys shows that.
Invariant: a running QEMU that may write is always found by at least one of them when vcld is root.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import stat
import struct
from collections.abc import Callable
from pathlib import Path

from reconciler.adapters.host.machine import blocks
from reconciler.resources.images import Holder

_WRITER_BYTE = 101  # QEMU locks byte 100 + permission; permission 1 is "write" (block/file-posix.c)
_OFD_GETLK = 36
_FLOCK = struct.Struct("hhqqi4x")
_WRITABLE = os.O_WRONLY | os.O_RDWR
_VANISHED = (FileNotFoundError, ProcessLookupError, PermissionError)
"""The process or its file went away meanwhile, or it is not ours to look into."""


def holders(descriptor: int) -> tuple[Holder, ...]:
    """Everybody but this process who can write to an open file, sorted. Raises OSError."""
    found = _on_this_host(descriptor)
    if not found and _locked(descriptor):
        found = (Holder(client="lock", description="a QEMU that this host does not see holds its lock"),)
    return found


def writers(path: str) -> tuple[Holder, ...]:
    """Those of this host, without opening the file; none where there is no way to it. Raises OSError."""
    try:
        descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
    except FileNotFoundError, NotADirectoryError, PermissionError:
        return ()
    try:
        return _on_this_host(descriptor)
    finally:
        os.close(descriptor)


def _on_this_host(descriptor: int) -> tuple[Holder, ...]:
    wanted, own = os.fstat(descriptor), os.getpid()
    parts = _parts(wanted.st_rdev) if stat.S_ISBLK(wanted.st_mode) else {}
    _, inode = _info(own, str(descriptor))

    def is_it(path: str) -> bool:
        seen = os.stat(path)
        return seen.st_rdev in parts if stat.S_ISBLK(seen.st_mode) else os.path.samestat(seen, wanted)

    processes = sorted(int(name) for name in os.listdir("/proc") if name.isdigit() and int(name) != own)
    found = [_describe(process) for process in processes if _has_open(process, inode, is_it)]
    for loop, shown in blocks.loops():
        with contextlib.suppress(OSError):  # its file is deleted, or on storage that is away
            if is_it(shown):
                found.append(Holder(client=f"kernel:{loop}", description=f"the loop device /dev/{loop}"))
    for part in sorted(blocks.mounted() & {*parts.values()}) if parts else ():
        found.append(Holder(client=f"kernel:{part.name}", description=f"a mount of /dev/{part.name}"))
    return tuple(found)


def _parts(device: int) -> dict[int, Path]:
    """By their numbers, a block device and all those whose writes end on it."""
    found = blocks.with_parts(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}"))
    return {os.makedev(*map(int, (each / "dev").read_bytes().split(b":"))): each for each in found}


def _has_open(process: int, inode: bytes | None, is_it: Callable[[str], bool]) -> bool:
    """Only a file that may be the one is asked what it is: one on a mount that is dead would hang."""
    directory = f"/proc/{process}/fd"
    with contextlib.suppress(*_VANISHED):
        for number in os.listdir(directory):
            with contextlib.suppress(*_VANISHED):
                name = os.readlink(path := f"{directory}/{number}")
                if name.startswith("/"):
                    writes, seen = _info(process, number)
                    if writes and (seen == inode or name.startswith("/dev/")) and is_it(path):
                        return True
    return False


def _info(process: int, number: str) -> tuple[bool, bytes | None]:
    """Whether an open file can be written to, and since Linux 5.14 its inode: the kernel knows both without
    asking the file system."""
    with open(f"/proc/{process}/fdinfo/{number}", "rb", buffering=0) as file:
        words = file.read(200).split()
    info = dict(zip(words[::2], words[1::2], strict=False))
    return bool(int(info[b"flags:"], 8) & _WRITABLE), info.get(b"ino:")


def _describe(process: int) -> Holder:
    try:
        words = Path(f"/proc/{process}/cmdline").read_bytes().decode("utf-8", "replace").split("\0")
        start = Path(f"/proc/{process}/stat").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return Holder(client=f"pid:{process}", description=f"a process that just ended (pid {process})")
    program = os.path.basename(words[0]) or "a process"
    guest = ""
    if "-name" in words[:-1]:
        name = words[words.index("-name") + 1].split(",")[0].removeprefix("guest=")
        guest = f" of '{name}'"
    started = start.rpartition(")")[2].split()[19]
    return Holder(client=f"pid:{process}:{started}", description=f"{program}{guest} (pid {process})")


def _locked(descriptor: int) -> bool:
    """Whether some QEMU holds the image for writing. File systems without locks say no."""
    wanted = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, _WRITER_BYTE, 1, 0)
    try:
        answer = fcntl.fcntl(descriptor, _OFD_GETLK, wanted)
    except OSError as error:
        if error.errno in (errno.EINVAL, errno.ENOLCK, errno.ENOSYS, errno.EOPNOTSUPP):
            return False
        raise
    return bool(_FLOCK.unpack(answer)[0] != fcntl.F_UNLCK)
