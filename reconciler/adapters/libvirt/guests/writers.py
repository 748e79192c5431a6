"""A guest gets no disk that this host writes to. QEMU's own lock keeps out other QEMUs only: `cp` and `mount`
take none. Blocking calls."""

from __future__ import annotations

from collections.abc import Iterable

from reconciler.adapters.disks.holders import writers
from reconciler.domainxml.read import DiskFacts
from reconciler.resources.errors import ImageInUse, StartFailed


def refuse_written(disks: Iterable[DiskFacts]) -> None:
    """Raises StartFailed, also when that cannot be told. Why a file cannot be had at all, libvirt says."""
    paths = (path for disk in disks if not disk.shareable for path in disk.writable if path.startswith("/"))
    for path in paths:
        try:
            found = writers(path)
        except OSError as error:
            raise StartFailed(f"who writes to {path} is not known: {error.strerror}") from error
        if found:
            raise StartFailed(
                f"{path} is open for writing in {' and '.join(each.description for each in found)}",
                reason=ImageInUse.reason,
                cure="wait until that is done, end it, or unmount it (`umount`, `losetup -d`)",
            )
