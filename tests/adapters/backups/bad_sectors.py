"""Files that are there and cannot be read, without a broken disk."""

from pathlib import Path


def make_unreadable(file: Path) -> None:
    """The kernel answers a read with EIO, as for a bad sector or a wrong checksum of btrfs or ZFS: no process
    has memory at the first addresses."""
    file.unlink()
    file.symlink_to("/proc/self/mem")
