"""What is read of a host's PCI devices, from a /sys tree that the test makes."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from reconciler.adapters.host.machine.pci import pci_devices
from reconciler.planning.devices.judging import judged

Plug = Callable[..., Path]


@pytest.fixture
def plug(tmp_path: Path) -> Plug:
    """Puts a device into the tree; keywords are files of its directory."""

    def make(address: str, code: str, *, driver: str = "", group: int | None = None, **files: str) -> Path:
        real = tmp_path / "devices/pci0000:00/0000:00:01.0" / address
        real.mkdir(parents=True)
        for name, text in {"class": code, "vendor": "0x10de", "device": "0x2684", **files}.items():
            (real / name).write_text(f"{text}\n")
        if driver:
            (real / "driver").symlink_to(f"../../../../bus/pci/drivers/{driver}")
        if group is not None:
            (real / "iommu_group").symlink_to(f"../../../../kernel/iommu_groups/{group}")
        link = tmp_path / "bus/pci/devices" / address
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(real)
        return real

    return make


def test_a_gpu_is_read_with_its_group_driver_and_ids(plug: Plug, tmp_path: Path) -> None:
    plug("0000:01:00.0", "0x030000", driver="nouveau", group=14, boot_vga="0")
    (gpu,) = judged(pci_devices(tmp_path))
    assert (gpu.address, gpu.class_, gpu.vendor, gpu.device) == ("0000:01:00.0", "gpu", "10de", "2684")
    assert (gpu.group, gpu.driver, gpu.obstacle) == (14, "nouveau", None)


def test_the_boot_display_a_disk_and_an_interface_that_is_up_are_seen(plug: Plug, tmp_path: Path) -> None:
    plug("0000:01:00.0", "0x030000", driver="ast", group=1, boot_vga="1")
    usb = plug("0000:02:00.0", "0x0c0330", driver="xhci_hcd", group=2)
    card = plug("0000:03:00.0", "0x020000", driver="igb", group=3)
    (usb / "usb3/block/sda").mkdir(parents=True)
    (usb / "usb3/block/sda/sda1").mkdir()
    (usb / "usb3/block/sda/sda1/partition").write_text("1\n")
    blocks = tmp_path / "class/block"
    blocks.mkdir(parents=True)
    (blocks / "sda").symlink_to(usb / "usb3/block/sda")
    (blocks / "sda1").symlink_to(usb / "usb3/block/sda/sda1")
    for name, flags in (("eth0", "0x1003"), ("eth1", "0x1002")):
        (card / "net" / name).mkdir(parents=True)
        (card / "net" / name / "flags").write_text(f"{flags}\n")
    assert [device.obstacle for device in judged(pci_devices(tmp_path))] == [
        "the boot display",
        "the host has sda on it",
        "the host is connected by eth0",
    ]


def test_a_machine_without_pci_has_none(tmp_path: Path) -> None:
    assert pci_devices(tmp_path) == ()
