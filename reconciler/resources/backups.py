"""BackupTarget, and what is asked of whoever writes backups there."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from reconciler.resources.codec import quantity
from reconciler.resources.infrastructure import RbdPool
from reconciler.resources.snapshots import Level
from reconciler.resources.virtualmachine import DiskFormat


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupTargetSpec:
    """A mounted directory. `bandwidth`: bytes that one backup reads in a second at most, 0: no limit."""

    directory: str
    key_file: str | None = None
    bandwidth: int = quantity("bytes", default=0)


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupDisk:
    """A disk at one moment. `path`: of its snapshot, with the `rbd` pool that has it, if one does; `image`:
    the identity of the image that it is a snapshot of."""

    name: str
    path: str
    format: DiskFormat
    image: str
    rbd: RbdPool | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupJob:
    """One backup of a VM. `manifest`: its spec, as JSON; `taken`: when the disks stood still (RFC 3339)."""

    target: BackupTargetSpec
    vm: str
    uid: str
    manifest: str
    taken: str
    level: Level
    reason: str = ""
    schedule: str = ""
    full: bool = False
    disks: tuple[BackupDisk, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupMade:
    """One that is complete. `read` and `stored` in bytes; `remark`: why everything was read."""

    id: str
    read: int
    stored: int
    remark: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupListed:
    """One that is there, as its list says; of a damaged list only the id is known."""

    id: str
    taken: str
    schedule: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class BootJob:
    """Starting a backed up VM to see whether it comes up. `virtualization`: kvm or qemu; `state`: a directory
    for this alone; `line`: what the console says then, if no agent answers; `patience`: seconds."""

    target: BackupTargetSpec
    id: str
    virtualization: str
    state: str = ""
    line: str = "login:"
    patience: float = 600.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Booted:
    """It came up after these `seconds`; `sign`: what said so."""

    seconds: float
    sign: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupRecord:
    """`booted`, `boot_failure`: when one of them was last started as a test, and what came of it if it did
    not come up. What the cluster remembers of a VM's backups: the last one that is complete, if there is any,
    and why no schedule could make a later one. `changed`: when it began to be so. `schedules`: when the last
    one of each was taken."""

    uid: str
    id: str = ""
    taken: str = ""
    target: str = ""
    schedule: str = ""
    failure: str = ""
    booted: str = ""
    boot_failure: str = ""
    changed: str = ""
    schedules: Mapping[str, str] = field(default_factory=dict)

    def taken_by(self, schedule: str) -> str:
        """When the last one of the schedule was; earlier releases tell only of the last one of all."""
        return self.schedules.get(schedule, self.taken if self.schedule == schedule else "")

    def well(self) -> bool:
        """Whether nothing came to nothing."""
        return not self.failure and not self.boot_failure
