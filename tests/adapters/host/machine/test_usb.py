"""What is read of a host's USB devices, from a /sys tree that the test makes."""

from __future__ import annotations

from pathlib import Path

from reconciler.adapters.host.machine.usb import usb_devices
from reconciler.planning.devices.judging import judged_usb

BUS = "devices/pci0000:00/0000:00:14.0/usb1"


def plug(sys: Path, port: str, number: int, kind: str = "00", **files: str) -> Path:
    """A device with one interface of its own."""
    place = sys / BUS / port
    (place / f"{port}:1.0").mkdir(parents=True)
    facts = {"bDeviceClass": kind, "busnum": "1", "devnum": str(number), "idVendor": "1a86", **files}
    for name, text in facts.items():
        (place / name).write_text(f"{text}\n")
    for path in (place, place / f"{port}:1.0"):
        link = sys / "bus/usb/devices" / path.name
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(path)
    return place


def listed(sys: Path, kind: str, path: Path, **files: str) -> None:
    path.mkdir(parents=True)
    for name, text in files.items():
        (path / name).write_text(text)
    (sys / "class" / kind).mkdir(parents=True, exist_ok=True)
    (sys / "class" / kind / path.name).symlink_to(path)


def test_devices_are_read_with_their_ids_and_hubs_left_out(tmp_path: Path) -> None:
    plug(tmp_path, "1-2", 3, kind="09", idProduct="0001")
    plug(tmp_path, "1-2.1", 14, idProduct="7523", product="USB Serial")
    (found,) = judged_usb(usb_devices(tmp_path))
    assert (found.address, found.class_, found.vendor, found.device) == ("usb:001:014", "usb", "1a86", "7523")
    assert (found.name, found.obstacle, found.group) == ("USB Serial", None, None)


def test_a_mounted_disk_and_an_interface_that_is_up_are_the_hosts(tmp_path: Path) -> None:
    for port, number in (("1-1", 1), ("1-2", 2), ("1-3", 3), ("1-4", 4)):
        plug(tmp_path, port, number, idProduct="1")
    ports, proc = tmp_path / BUS, tmp_path / "proc"
    listed(tmp_path, "block", ports / "1-1/host1/block/sda/sda1", dev="8:1")
    listed(tmp_path, "block", ports / "1-2/host2/block/sdb", dev="8:16")
    listed(tmp_path, "block", ports / "1-3/host3/block/sdc", dev="8:32")
    (ports / "1-3/host3/block/sdc/holders/dm-0").mkdir(parents=True)
    listed(tmp_path, "net", ports / "1-4/net/eth1", flags="0x1003")
    (tmp_path / "class/net/bonding_masters").write_text("bond0\n")  # a file among the interfaces
    (proc / "self").mkdir(parents=True)
    (proc / "self/mountinfo").write_text("36 35 8:1 / /mnt rw - ext4 /dev/sda1 rw\n")
    assert [device.obstacle for device in judged_usb(usb_devices(tmp_path, proc))] == [
        "the host has sda1 on it",
        None,
        "the host has sdc on it",
        "the host is connected by eth1",
    ]


def test_so_is_each_disk_of_a_mounted_btrfs_though_the_table_of_mounts_names_one(tmp_path: Path) -> None:
    members, proc = tmp_path / "fs/btrfs/7f3a/devices", tmp_path / "proc"
    members.mkdir(parents=True)
    for number, disk in enumerate(("sda", "sdb", "sdc"), 1):
        plug(tmp_path, f"1-{number}", number, idProduct="1")
        listed(tmp_path, "block", tmp_path / BUS / f"1-{number}/block" / disk, dev=f"8:{16 * number}")
    for disk in ("sda", "sdb"):
        (members / disk).symlink_to(tmp_path / "class/block" / disk)
    (proc / "self").mkdir(parents=True)
    (proc / "self/mountinfo").write_text("73 52 0:44 / /mnt rw - btrfs /dev/sda rw\n")
    found = [device.obstacle for device in judged_usb(usb_devices(tmp_path, proc))]
    assert found == ["the host has sda on it", "the host has sdb on it", None]


def test_a_machine_without_usb_has_none(tmp_path: Path) -> None:
    assert usb_devices(tmp_path) == ()
