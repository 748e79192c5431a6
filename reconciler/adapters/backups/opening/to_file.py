"""A disk of a backup as a file: raw, sparse or onto a device, or qcow2 by its name."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path
from tempfile import NamedTemporaryFile

from reconciler.adapters.backups.vcl_restore import (
    Backup,
    Files,
    RawFile,
    RestoreError,
    new_file,
    raw_file,
    restore,
)

Tell = Callable[[float], object]


def to_file(backup: Backup, disk: str, files: Files, path: Path, tell: Tell) -> None:
    """Make the file. Raises RestoreError, and OSError. What is there already stays: only a block device is
    written over."""
    size = backup.size(disk)
    backup.check()

    def fill(output: RawFile) -> None:
        restore(backup, disk, files, output, progress=lambda done: tell(done / max(1, size)))

    if path.suffix != ".qcow2":
        with raw_file(str(path), size) as output:
            fill(output)
        return
    if path.exists():
        raise RestoreError(f"{path} is there already", "name a new file")
    with (
        new_file(str(path)) as partial,
        NamedTemporaryFile(suffix=".partial", prefix=f"{path.name}.", dir=Path(partial).parent) as raw,
    ):
        fill(RawFile(raw.fileno(), size))
        how = ["-f", "raw", "-O", "qcow2", "-t", "writeback"]
        # Both paths are absolute: qemu-img takes '-a' for an option and 'a:b' for a protocol.
        command = ["qemu-img", "convert", *how, raw.name, partial]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            raise RestoreError(f"cannot make {path}: {done.stderr.strip()}")
