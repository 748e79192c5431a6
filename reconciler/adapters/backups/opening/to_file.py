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
            command = ["qemu-img", "convert", "-f", "raw", "-O", "qcow2", str(plain), str(path)]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode:
                raise RestoreError(f"cannot make {path}: {done.stderr.strip()}")
    finally:
        for left in (f"{plain}.partial", *([str(plain)] if qcow2 else [])):
            if not path.is_block_device():
                Path(left).unlink(missing_ok=True)
