"""The file systems of a backed up disk in a directory of this host, to copy single files out of them.

QEMU shows the disk as a file, and what a file system changes when it is mounted after a power cut goes into a
scratch file: the backup itself is only read.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from reconciler.adapters.backups.opening.commands import CommandFailed, output_of
from reconciler.adapters.backups.opening.serving import BackedDisk, writable
from reconciler.adapters.host.subprocesses import LAST_WORDS_SECONDS
from reconciler.resources.errors import BackupError

_START_SECONDS = 30.0
_END_SECONDS = 10.0
_SECTOR = 512


@contextlib.contextmanager
def mounted(disk: BackedDisk, place: Path, complain: Callable[[str], object]) -> Iterator[list[Path]]:
    """Where its file systems are while entered: `place`, or one directory in there for each partition. Raises
    BackupError. `complain` is told of what cannot be read or mounted."""
    with contextlib.ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vcl-backup-", dir="/var/tmp")))
        stack.enter_context(writable(disk, scratch / "changes.qcow2", complain))
        file = stack.enter_context(_as_file(scratch))
        parts, found = _partitions(file), []
        for name, offset, length in parts or [("", 0, disk.size)]:
            where = place / name
            where.mkdir(exist_ok=True)
            try:
                stack.enter_context(_mount(file, offset, length, where))
                found.append(where)
            except BackupError as error:
                complain(f"{name or 'the disk'}: {error.message}")
                if name:
                    where.rmdir()
        if not found:
            cure = "restore the disk with `vcl backup restore --to FILE`"
            raise BackupError("there is no file system that can be mounted", cure=cure)
        yield found


@contextlib.contextmanager
def _as_file(scratch: Path) -> Iterator[Path]:
    """The disk as a file that can be written to."""
    changes, file = scratch / "changes.qcow2", scratch / "disk"
    file.touch(0o600)
    node = {"driver": "qcow2", "node-name": "disk", "file": {"driver": "file", "filename": str(changes)}}
    export = {"type": "fuse", "id": "file", "node-name": "disk", "mountpoint": str(file), "writable": True}
    command = ["qemu-storage-daemon", "--blockdev", json.dumps(node), "--export", json.dumps(export)]
    words = scratch / "words"
    with words.open("w", encoding="utf-8") as errors:
        daemon = subprocess.Popen(command, stderr=errors, start_new_session=True)
    try:
        deadline = time.monotonic() + _START_SECONDS
        while not os.path.ismount(file):
            if daemon.poll() is not None:
                said = words.read_text("utf-8", "replace").strip() or f"status {daemon.returncode}"
                raise BackupError(f"QEMU cannot show the disk: {said}", cure="it needs FUSE, also when built")
            if time.monotonic() > deadline:
                raise BackupError(f"QEMU did not show the disk within {_START_SECONDS:g} s")
            time.sleep(0.02)
        yield file
    finally:
        daemon.terminate()
        try:
            daemon.wait(_END_SECONDS)
        except subprocess.TimeoutExpired:
            daemon.kill()
            daemon.wait(LAST_WORDS_SECONDS)
        _unmount(str(scratch.resolve() / file.name))  # only one that ends in order does so itself


def _partitions(file: Path) -> list[tuple[str, int, int]]:
    """Name, offset and length of each; none on a disk that is one file system."""
    try:
        table = output_of("partx", "--noheadings", "--output", "NR,START,SECTORS", "--show", str(file))
    except CommandFailed:  # so it says that there is no table; whether it is a file system, `mount` tells
        return []
    rows = (line.split() for line in table.splitlines())
    return [(f"p{number}", int(start) * _SECTOR, int(length) * _SECTOR) for number, start, length in rows]


@contextlib.contextmanager
def _mount(file: Path, offset: int, length: int, place: Path) -> Iterator[None]:
    where = ["--offset", str(offset), "--sizelimit", str(length)]
    device = output_of("losetup", "--find", "--show", *where, str(file)).strip()
    try:
        output_of("mount", "-o", "ro,nosuid,nodev,noexec", device, str(place))
        try:
            yield
        finally:
            _unmount(device)  # not the place: a person may have unmounted it, and another mount is there
    finally:
        output_of("losetup", "--detach", device)


def _unmount(name: str) -> None:
    """A device or a place, if it is mounted."""
    table = Path("/proc/self/mounts").read_text(encoding="utf-8", errors="replace")
    if any(name in line.split()[:2] for line in table.splitlines()):
        output_of("umount", "--lazy", "--all-targets", name)
