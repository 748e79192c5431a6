"""The host's PCI devices as the kernel has them now, in /sys: which driver, group and disks belong to each.

By /sys rather than libvirt's node devices: those come from another daemon's copy, which follows a changed
driver late, and they know neither the boot display nor who has a disk.
"""

from __future__ import annotations

import errno
import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path

from reconciler.adapters.host.files import is_there
from reconciler.planning.devices.judging import PciFacts

SYS = Path("/sys")
ADDRESS = re.compile(r"[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]")
_IDS = ("/usr/share/hwdata/pci.ids", "/usr/share/misc/pci.ids")
"""As Gentoo, Fedora and Arch, and as Debian install them."""
_UP = 1


def pci_devices(sys: Path = SYS) -> tuple[PciFacts, ...]:
    """Every function, bridges too; none on a machine without PCI. Raises OSError."""
    directory = sys / "bus/pci/devices"
    if not is_there(directory):
        return ()
    disks = _disks(sys / "class/block")
    return tuple(_facts(path, disks.get(path.name, ())) for path in sorted(directory.iterdir()))


def _facts(path: Path, disks: Iterable[str]) -> PciFacts:
    vendor, device = (text_of(path / name).removeprefix("0x") for name in ("vendor", "device"))
    group = _target(path / "iommu_group")
    return PciFacts(
        address=path.name,
        code=int(text_of(path / "class") or "0", 16) >> 8,
        vendor=vendor,
        device=device,
        name=device_name(vendor, device),
        group=int(group) if group else None,
        driver=_target(path / "driver"),
        boot_display=text_of(path / "boot_vga") == "1",
        disks=tuple(disks),
        links=tuple(sorted(link.name for link in path.glob("net/*") if is_up(link))),
        functions=int(text_of(path / "sriov_numvfs") or "0"),
    )


def _disks(directory: Path) -> Mapping[str, list[str]]:
    """By the device that each whole disk is behind."""
    found: dict[str, list[str]] = defaultdict(list)
    for link in sorted(directory.iterdir()) if is_there(directory) else ():
        behind = [part for part in link.resolve().parts if ADDRESS.fullmatch(part)]
        if behind and not is_there(link / "partition"):
            found[behind[-1]].append(link.name)
    return found


def is_up(link: Path) -> bool:
    """Of a network interface's directory."""
    return bool(int(text_of(link / "flags") or "0", 16) & _UP)


def text_of(path: Path) -> str:
    """Empty for what this kind of device, or a device that has just gone, does not have; also below a plain
    file, such as /sys/class/net/bonding_masters."""
    try:
        return path.read_text(encoding="utf-8", errors="replace").strip()
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ENODEV):
            raise
        return ""


def _target(link: Path) -> str | None:
    return link.readlink().name if link.is_symlink() else None


@cache
def device_name(vendor: str, device: str) -> str | None:
    """As the host's list of PCI ids has them; None where there is none, or they are not in it."""
    lists = (Path(path) for path in _IDS)
    text = next((path.read_text(encoding="utf-8", errors="replace") for path in lists if is_there(path)), "")
    maker = re.search(rf"^{vendor}  (.+)\n((?:[\t#].*\n)*)", text, re.MULTILINE)
    if maker is None:
        return None
    model = re.search(rf"^\t{device}  (.+)$", maker[2], re.MULTILINE)
    return f"{maker[1]} {model[1] if model else device}"
