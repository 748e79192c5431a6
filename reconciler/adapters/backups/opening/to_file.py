"""A disk of a backup as a file: raw, sparse or onto a device, or qcow2 by its name."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path

from reconciler.adapters.backups.vcl_restore import Backup, Files, RawFile, RestoreError, restore

Tell = Callable[[float], object]


def to_file(backup: Backup, disk: str, files: Files, path: Path, tell: Tell) -> None:
    """Make the file. Raises RestoreError, and OSError. What is there already stays: only a block device is
    written over."""
    size = backup.size(disk)
    backup.check()
    qcow2 = path.suffix == ".qcow2"
    if qcow2 and path.exists():
        raise RestoreError(f"{path} is there already", "name a new file")
    plain = path.with_name(f".{path.name}.raw") if qcow2 else path
    try:
        output = RawFile(str(plain), size)
        restore(backup, disk, files, output, progress=lambda done: tell(done / max(1, size)))
        output.close()
        if qcow2:
            _convert(plain, path)
    finally:
        for left in (f"{plain}.partial", *([str(plain)] if qcow2 else [])):
            if not path.is_block_device():
                Path(left).unlink(missing_ok=True)


def _convert(raw: Path, path: Path) -> None:
    """Like a raw file, it is its owner's alone, and has its name when it is whole and on the disk."""
    partial = Path(f"{path}.partial").absolute()  # qemu-img takes '-a' for an option and 'a:b' for a protocol
    partial.touch(mode=0o600)
    try:
        how = ["-f", "raw", "-O", "qcow2", "-t", "writeback"]
        command = ["qemu-img", "convert", *how, str(raw.absolute()), str(partial)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            raise RestoreError(f"cannot make {path}: {done.stderr.strip()}")
        partial.rename(path)
    finally:
        partial.unlink(missing_ok=True)
