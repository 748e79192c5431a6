"""The host's USB devices as the kernel has them now, in /sys."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from reconciler.adapters.host.machine.blocks import PROC, mounted
from reconciler.adapters.host.machine.pci import ADDRESS, SYS, is_up, text_of
from reconciler.planning.devices.judging import PciFacts
from reconciler.resources.devices import USB

_HUB = "09"


def usb_devices(sys: Path = SYS, proc: Path = PROC) -> tuple[PciFacts, ...]:
    """All but hubs, as PCI devices without a code. Their `disks` are those that the host uses: who names a
    stick wants what is on it. Raises OSError."""
    built_on = {each.parent.parent.resolve() for each in sys.glob("class/block/*/holders/*")}
    links = [each.resolve() for each in (sys / "class/net").glob("*")]
    return tuple(_devices(sys, mounted(sys, proc) | built_on, [each for each in links if is_up(each)]))


def _devices(sys: Path, disks: set[Path], links: list[Path]) -> Iterator[PciFacts]:
    for path in sorted((sys / "bus/usb/devices").glob("*-*")):
        kind = text_of(path / "bDeviceClass")
        if not kind or kind == _HUB:  # interfaces of devices have no such file
            continue
        place = path.resolve()
        names = (text_of(path / name) for name in ("manufacturer", "product"))
        yield PciFacts(
            address=f"{USB}:{int(text_of(path / 'busnum')):03}:{int(text_of(path / 'devnum')):03}",
            code=0,
            vendor=text_of(path / "idVendor"),
            device=text_of(path / "idProduct"),
            name=" ".join(filter(None, names)) or None,
            driver=USB,
            disks=tuple(sorted(each.name for each in disks if place in each.parents)),
            links=tuple(sorted(each.name for each in links if place in each.parents)),
            behind=next((part for part in reversed(place.parts) if ADDRESS.fullmatch(part)), ""),
        )
