"""Disks of backups on this host: as a file, or as the files that are in them."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import TYPE_CHECKING

from vcl.api.session import UsageError, complain
from vcl.backups.targets import data_disks, guarded, id_of
from vcl.printing.progress import Progress

if TYPE_CHECKING:
    from reconciler.adapters.backups.opening.serving import BackedDisk
    from reconciler.adapters.backups.target import MountedTarget
    from reconciler.adapters.backups.vcl_restore import Backup


def into_file(found: Backup, place: MountedTarget, path: Path, disk: str) -> None:
    """Make the file."""
    from reconciler.adapters.backups.opening.to_file import to_file
    from reconciler.adapters.backups.vcl_restore import ending_tidily

    progress, chosen = Progress(1), _one_disk(found, disk)

    def tell(share: float) -> None:
        progress.say(str(path), f"{100 * share:.0f} %")

    with ending_tidily():
        try:
            guarded(lambda: to_file(found, chosen, place, path, tell))
        finally:
            progress.clear()
    print(f"disk {chosen} of {id_of(found)} is in {path}")


def show_files(found: Backup, place: MountedTarget, path: Path, disk: str) -> None:
    """Mount what is in the disk, until Ctrl-C or another signal that ends programs."""
    from reconciler.adapters.backups.opening.mounting import mounted

    @contextlib.contextmanager
    def enter(backed: BackedDisk) -> Iterator[str]:
        with mounted(backed, path, complain) as places:
            yield ", ".join(map(str, places))

    _show(found, place, disk, enter)


def serve_disk(found: Backup, place: MountedTarget, path: Path, disk: str) -> None:
    """Answer NBD's questions at the socket, until Ctrl-C or another signal that ends programs."""
    from reconciler.adapters.backups.opening.serving import serving, uri_of

    os.umask(0o077)  # who reaches the socket reads the disk

    @contextlib.contextmanager
    def enter(backed: BackedDisk) -> Iterator[str]:
        with serving(backed, path, complain):
            try:
                yield uri_of(path)
            finally:
                path.unlink()

    _show(found, place, disk, enter)


def _show(
    found: Backup,
    place: MountedTarget,
    disk: str,
    enter: Callable[[BackedDisk], AbstractContextManager[str]],
) -> None:
    """`enter`: makes it readable, and says where."""
    from reconciler.adapters.backups.opening.serving import BackedDisk
    from reconciler.adapters.backups.vcl_restore import ending_tidily

    chosen = _one_disk(found, disk)
    backed = guarded(lambda: BackedDisk(found, chosen, place))
    with ending_tidily(), contextlib.suppress(KeyboardInterrupt), enter(backed) as where:
        print(f"disk {chosen} of {id_of(found)} is in {where}; Ctrl-C ends it", flush=True)
        while True:
            time.sleep(0.2)  # signal.pause() misses one that comes just before, or to another thread


def _one_disk(found: Backup, disk: str) -> str:
    """The one that is meant. Raises UsageError."""
    names = [str(each["name"]) for each in found.head["disks"]]
    meant = [disk] if disk else names if len(names) == 1 else data_disks(found.head)
    if len(meant) != 1:
        raise UsageError(f"the backup has the disks {', '.join(names)}", cure="name one with --disk")
    return meant[0]
