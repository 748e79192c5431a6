"""The host's USB devices as the kernel has them now, in /sys."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from reconciler.adapters.host.machine.pci import ADDRESS, SYS, is_up, text_of
from reconciler.planning.devices.judging import PciFacts
from reconciler.resources.devices import USB

_HUB = "09"


def usb_devices(sys: Path = SYS, proc: Path = Path("/proc")) -> tuple[PciFacts, ...]:
    """All but hubs, as PCI devices without a code. Their `disks` are those that the host uses: who names a
    stick wants what is on it. Raises OSError."""
    used = {*text_of(proc / "self/mountinfo").split(), *text_of(proc / "swaps").split()}
    used |= {f"/dev/{each.name}" for each in sys.glob("fs/btrfs/*/devices/*")}  # the table names one at most
    blocks = [each.resolve() for each in (sys / "class/block").glob("*")]
    links = [each.resolve() for each in (sys / "class/net").glob("*")]
    disks = [each for each in blocks if _in_use(each, used)]
    return tuple(_devices(sys, disks, [each for each in links if is_up(each)]))


def _in_use(block: Path, used: set[str]) -> bool:
    """Whether a disk or partition is mounted, swapped to, or part of another one. `used`: the words of
    /proc/self/mountinfo and /proc/swaps, and the devices of btrfs."""
    return not used.isdisjoint((text_of(block / "dev"), f"/dev/{block.name}")) or any(
        (block / "holders").glob("*")
    )


def _devices(sys: Path, disks: list[Path], links: list[Path]) -> Iterator[PciFacts]:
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
