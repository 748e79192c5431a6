"""Names a file itself, whatever paths lead to it: the key of an image's claim (SAFETY rule 6).

Invariant: one file has one identity on every node, whatever mounts and symbolic links lead to it, and after
a reboot; two files never share one. A file of a pool is named by the random id that vcl wrote there: hosts
that were installed from one disk image have equal file systems, and one NFS export can be mounted under
several names. Elsewhere the file system is named by what it has on disk, since device numbers change with a
reboot: XFS by its UUID, the others by the `f_fsid` that the kernel derives from theirs, and those without one
(NFS, FUSE) by what was mounted; one that only this host can have is this boot's, for the same reason. A block
device is named by its own persistent id.
"""

from __future__ import annotations

import errno
import fcntl
import os
import stat
import struct
import uuid
from pathlib import Path

from reconciler.adapters.disks.marker import mark_of
from reconciler.adapters.host.local_files import LOCAL, mount_under
from reconciler.adapters.host.machine.facts import boot_id
from reconciler.resources.errors import ImageInvalid

_XFS_FSGEOMETRY = 0x80705864  # _IOR('X', 100, 112 bytes); the UUID is at byte 64 (xfs_fs.h)
_XFS_GEOMETRY_BYTES, _XFS_UUID_AT = 112, 64
_SPACE = uuid.UUID("5f3b3f0c-6a3e-4d3b-9a55-3f1c2b7f8a10")


def identity(descriptor: int, path: str) -> str:
    """`<pool or file system>/<inode>` of an open file, or `block/<id>` of a block device. Raises OSError.

    Raises ImageInvalid for anything that is neither.
    """
    found = os.fstat(descriptor)
    if stat.S_ISBLK(found.st_mode):
        return f"block/{_device_id(found.st_rdev)}"
    if not stat.S_ISREG(found.st_mode):
        raise ImageInvalid(f"{path} is no file and no block device: it cannot be a disk image")
    home = os.path.dirname(os.readlink(f"/proc/self/fd/{descriptor}"))
    return f"{mark_of(home) or filesystem(descriptor)}/{found.st_ino}"


def linked_identity(descriptor: int) -> str:
    """Of a file with further names (hard links), which may be in another pool: one more identity, by the file
    system alone; empty for any other. Raises OSError."""
    found = os.fstat(descriptor)
    several = stat.S_ISREG(found.st_mode) and found.st_nlink > 1
    return f"{filesystem(descriptor)}/{found.st_ino}" if several else ""


def filesystem(descriptor: int) -> str:
    """The id of the file system that an open file is on."""
    mount = mount_under(descriptor)
    found = _xfs_uuid(descriptor) or _fsid(descriptor) or uuid.uuid5(_SPACE, f"{mount.type}:{mount.source}")
    return f"{found}@{boot_id()}" if mount.type in LOCAL else str(found)


def _fsid(descriptor: int) -> str:
    fsid = os.fstatvfs(descriptor).f_fsid
    return f"{fsid & 0xFFFFFFFFFFFFFFFF:016x}" if fsid else ""


def _xfs_uuid(descriptor: int) -> uuid.UUID | None:
    """The UUID when the file is on XFS, whose f_fsid is only the device number."""
    try:
        geometry = fcntl.ioctl(descriptor, _XFS_FSGEOMETRY, bytes(_XFS_GEOMETRY_BYTES))
    except OSError as error:
        if error.errno in (errno.ENOTTY, errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP):
            return None
        raise
    return uuid.UUID(bytes=geometry[_XFS_UUID_AT : _XFS_UUID_AT + 16])


def _device_id(device: int) -> str:
    major, minor = os.major(device), os.minor(device)
    root = Path(f"/sys/dev/block/{major}:{minor}")
    for name in ("dm/uuid", "wwid", "device/wwid", "serial", "device/serial"):
        try:
            value = (root / name).read_text(encoding="utf-8", errors="replace").strip()
        except OSError:
            continue
        if value:
            return value.replace("/", "_").replace(" ", "_")
    return f"{major}:{minor}"


def device_size(descriptor: int) -> int:
    """The size of an open block device, in bytes (BLKGETSIZE64)."""
    return int(struct.unpack("Q", fcntl.ioctl(descriptor, 0x80081272, bytes(8)))[0])
