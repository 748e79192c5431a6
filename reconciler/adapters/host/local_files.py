"""Is this path on a file system of this machine alone? SqliteStore may live nowhere else (SAFETY rule 3).

A network file system lies about locks and about what is on disk: two nodes would each believe that they
hold the store. The answer comes from the kernel's table of mounts, and what it does not say is a no.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from reconciler.resources.errors import StoreUnavailable

MOUNTS = Path("/proc/self/mountinfo")

SHARED = frozenset(
    {"9p", "afs", "autofs", "beegfs", "ceph", "cifs", "coda", "fuse", "gfs", "gfs2", "glusterfs", "gpfs"}
    | {"lustre", "ncpfs", "nfs", "nfs4", "ocfs2", "orangefs", "pvfs2", "smb3", "smbfs", "vboxsf", "virtiofs"}
)
"""Types that other machines may reach too. FUSE (`fuse.anything`) can be anything, so it counts as shared."""
LOCAL = frozenset(
    ("bcachefs", "btrfs", "ext2", "ext3", "ext4", "f2fs", "jfs", "overlay", "reiserfs", "tmpfs", "xfs", "zfs")
)
"""Types that one host has mounted at a time."""

_OCTAL = re.compile(r"\\([0-7]{3})")


@dataclass(frozen=True, slots=True, kw_only=True)
class Mount:
    """One line of the kernel's table: where it is mounted, its type (ext4, nfs4, fuse.sshfs), and what is
    mounted, as the table spells it."""

    id: str
    point: str
    type: str
    source: str

    @property
    def shared(self) -> bool:
        """True when another machine may write to it."""
        return self.type in SHARED or self.type.startswith("fuse.")


def mount_of(path: str, mountinfo: str) -> Mount | None:
    """The mount that an absolute path without symlinks lies on; None when the table does not say.

    Of mounts on top of each other the last one counts. The format: proc_pid_mountinfo(5).
    """
    best: Mount | None = None
    for mount in _mounts(mountinfo):
        if _within(path, mount.point) and (best is None or len(mount.point) >= len(best.point)):
            best = mount
    return best


def mount_under(descriptor: int) -> Mount:
    """The mount that an open file is on, by the kernel's word (mnt_id). Its device number would not do: on
    btrfs no mount has that. Raises OSError."""
    info = Path(f"/proc/self/fdinfo/{descriptor}").read_text(encoding="ascii")
    wanted = next(line.split()[1] for line in info.splitlines() if line.startswith("mnt_id:"))
    for mount in _mounts(_table(MOUNTS)):
        if mount.id == wanted:
            return mount
    raise OSError(errno.ENODEV, "the kernel does not say what is mounted there")


def require_local(path: Path, *, mounts: Path = MOUNTS) -> None:
    """Raise StoreUnavailable unless the file (which may not exist yet) would be on a local file system."""
    cure = "put the store on a local disk of this node, for example below /var/lib/vcl"
    try:
        table = _table(mounts)
    except OSError as error:
        raise StoreUnavailable(
            f"cannot tell which file system {path} is on: {mounts}: {error.strerror}", cure=cure
        ) from error
    mount = mount_of(str(path.resolve()), table)
    if mount is None:
        raise StoreUnavailable(f"cannot tell which file system {path} is on: {mounts} names none", cure=cure)
    if mount.shared:
        raise StoreUnavailable(
            f"{path} is on a network or shared file system ({mount.type} at {mount.point}),"
            " where SQLite's locks prove nothing",
            cure=cure,
        )


def _table(file: Path) -> str:
    return file.read_bytes().decode(errors="surrogateescape")


def _mounts(mountinfo: str) -> Iterator[Mount]:
    for line in mountinfo.split("\n"):  # a carriage return is part of a name
        before, _, after = line.partition(" - ")
        match before.split(" "), after.split(" "):
            case [id, _, _, _, point, _, *_], [kind, source, *_]:
                point = _OCTAL.sub(lambda found: chr(int(found[1], 8)), point)
                yield Mount(id=id, point=point, type=kind, source=source)


def _within(path: str, point: str) -> bool:
    return point == "/" or path == point or path.startswith(f"{point}/")
