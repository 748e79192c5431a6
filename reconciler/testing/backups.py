"""Short ways to make and restore backups in tests."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from reconciler.adapters.backups.making.engine import Subject
from reconciler.adapters.backups.making.meter import Effort
from reconciler.adapters.backups.readme import about
from reconciler.adapters.backups.vcl_restore import Backup, Files, Plain, restore
from reconciler.sim.backups import SimTarget

ALONE = Effort(threads=0)
"""Everything on the caller's thread, in an order that never changes."""


def subject(day: int = 0, vm: str = "web1") -> Subject:
    """A VM on a day of its life."""
    taken = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(days=day)
    return Subject(vm=vm, uid=f"{vm}-uid", manifest=f"name: {vm}\n", taken=taken, level="CrashConsistent")


def prepared() -> SimTarget:
    """A target with the files that explain it."""
    target = SimTarget()
    for name, content in about():
        target.write(name, (content,))
    return target


class MemoryOutput:
    """A disk of zeros to restore to."""

    def __init__(self, size: int) -> None:
        self.data = bytearray(size)

    def write(self, data: bytes, offset: int) -> None:
        self.data[offset : offset + len(data)] = data

    def zero(self, offset: int, length: int) -> None:
        """It is that already."""


def restored(files: Files, id: str, disk: str = "root", key: Plain | None = None) -> bytes:
    """The bytes of a disk of a backup."""
    backup = Backup(files, f"backups/{id}.vcl", key or Plain())
    output = MemoryOutput(backup.size(disk))
    restore(backup, disk, files, output, threads=1)
    return bytes(output.data)
