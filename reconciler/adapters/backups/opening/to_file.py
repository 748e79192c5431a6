"""A disk of a backup as a file: raw, sparse or onto a device, or qcow2 by its name."""

from __future__ import annotations

import asyncio
import shutil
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
from reconciler.adapters.disks.qemu_img import QemuImg
from reconciler.adapters.host.files import is_there
from reconciler.resources.errors import DiskError
from reconciler.resources.virtualmachine import DiskFormat

Tell = Callable[[float], None]


def to_file(backup: Backup, disk: str, files: Files, path: Path, tell: Tell) -> None:
    """Make the file. Raises RestoreError, and OSError. What is there already stays: only a block device is
    written over."""
    size = backup.size(disk)
    backup.check()

    def fill(output: RawFile, share: float) -> None:
        restore(backup, disk, files, output, progress=lambda done: tell(share * done / max(1, size)))

    if path.suffix != ".qcow2":
        with raw_file(str(path), size) as output:
            fill(output, 1.0)
        return
    if is_there(path):
        raise RestoreError(f"{path} is there already", "name a new file")
    if not shutil.which("qemu-img"):
        raise RestoreError(f"{path} takes qemu-img, which is not installed", "install it, or name a raw file")
    with (
        new_file(str(path)) as partial,
        NamedTemporaryFile(suffix=".partial", prefix=f"{path.name}.", dir=Path(partial).parent) as raw,
    ):
        fill(RawFile(raw.fileno(), size), 0.5)
        copy = QemuImg().copy(
            raw.name, DiskFormat.RAW, partial, DiskFormat.QCOW2, lambda done: tell(0.5 + done / 2)
        )
        try:
            asyncio.run(copy)
        except DiskError as error:
            raise RestoreError(f"cannot make {path}: {error.message}", error.cure) from error
