"""/etc/pve/storage.cfg: what a volume such as `ceph:vm-100-disk-0` really is.

Invariant: only an image in a Ceph pool is given to a VM as it is. Of anything else nothing is assumed but how
to copy it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from reconciler.resources.errors import InvalidInput
from reconciler.resources.images import RbdName

_TYPES = "btrfs|cephfs|cifs|dir|esxi|glusterfs|iscsi|iscsidirect|lvm|lvmthin|nfs|pbs|rbd|zfs|zfspool"
_HEAD = re.compile(rf"({_TYPES})\s*:\s*(\S+)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Storage:
    """One storage of Proxmox."""

    name: str
    type: str
    options: Mapping[str, str] = field(default_factory=dict)

    def image(self, volume: str) -> RbdName | None:
        """The RBD image of a volume (of `base-1-disk-0/vm-100-disk-0`, a clone, the last); None elsewhere."""
        if self.type != "rbd":
            return None
        pool, namespace = self.options.get("pool", "rbd"), self.options.get("namespace", "")
        return RbdName(pool=pool, namespace=namespace, image=volume.rpartition("/")[2])


def is_storages(text: str) -> bool:
    """Whether it is a storage.cfg: its first line that says anything names a storage."""
    lines = (line.strip() for line in text.splitlines())
    first = next((line for line in lines if line and not line.startswith("#")), "")
    return _HEAD.fullmatch(first) is not None


def parse_storages(text: str, source: str) -> dict[str, Storage]:
    """The storages by name. Raises InvalidInput for a line that belongs to none."""
    found: dict[str, Storage] = {}
    current: dict[str, str] | None = None
    for number, raw in enumerate(text.splitlines(), start=1):
        line = raw.strip()
        if not line or line.startswith("#"):
            continue
        head = re.fullmatch(r"([a-z][a-z0-9-]*)\s*:\s*(\S+)", line)
        if head is not None:
            current = {}
            found[head[2]] = Storage(name=head[2], type=head[1], options=current)
        elif current is None:
            raise InvalidInput(
                f"{source}:{number}: '{line[:60]}' belongs to no storage",
                cure="a storage begins with a line such as 'rbd: ceph'",
            )
        else:
            key = line.split()[0]
            current[key] = line.removeprefix(key).strip()
    return found
