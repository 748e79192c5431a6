"""Which kind of file each one is, by what it says; and its text, however an editor saved it."""

from __future__ import annotations

import re
import shlex
from enum import StrEnum

from reconciler.importing.proxmox.storage import is_storages
from reconciler.resources.encodings import decode
from reconciler.resources.errors import InvalidInput

_ROOT = re.compile(r"(?:<\?.*?\?>|<!--.*?-->|\s)*<([A-Za-z_-]+)", re.DOTALL)
_GUEST = re.compile(
    r"^\s*(memory|cores|sockets|ostype|scsihw|smbios1|(scsi|virtio|ide|sata|net)[0-9]+)\s*:", re.M
)
_CONTAINER = re.compile(r"^\s*(rootfs|lxc\.[a-z.]+|unprivileged)\s*:", re.M)


class FileKind(StrEnum):
    GUEST = "guest"
    STORAGES = "storages"
    CIB = "cib"


def read_text(data: bytes, source: str) -> str:
    """The text with plain line ends. Raises InvalidInput for what is no text."""
    text, wrong = decode(data)
    if wrong is not None:
        line = wrong.sound.count("\n") + 1
        raise InvalidInput(f"{source}:{line}: {wrong.message}")
    return text.replace("\r\n", "\n").replace("\r", "\n")


def sort_out(text: str, source: str) -> FileKind:
    """Raises InvalidInput for what nothing can be made of, with what to give instead."""
    root = _ROOT.match(text)
    if root is not None and root[1] == "cib":
        return FileKind.CIB
    if root is not None and root[1] == "domain":
        raise InvalidInput(
            f"{source}: a libvirt domain", cure=f"use `vcl adopt --from {shlex.quote(source)}`"
        )
    if root is None and is_storages(text):
        return FileKind.STORAGES
    if root is None and _CONTAINER.search(text):
        raise InvalidInput(
            f"{source}: a container of Proxmox", cure="vcl runs virtual machines only: leave it out"
        )
    if root is None and _GUEST.search(text):
        return FileKind.GUEST
    raise InvalidInput(
        f"{source}: neither from Proxmox nor from Pacemaker",
        cure="give /etc/pve/qemu-server/*.conf, or what `cibadmin -Q` or `pcs cluster cib` prints",
    )
