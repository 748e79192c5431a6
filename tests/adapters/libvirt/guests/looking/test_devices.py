"""Which domain has which device, as libvirt's test driver tells it, on a /sys tree that the test makes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import libvirt

from reconciler.adapters.libvirt.guests.looking.details import DetailsCache
from reconciler.adapters.libvirt.guests.looking.devices import devices
from reconciler.adapters.libvirt.guests.looking.processes import Process, Processes

DOMAIN = """\
<domain type='test'><name>{name}</name><memory>1024</memory><os><type>hvm</type></os><devices>
<hostdev mode='subsystem' type='pci' managed='yes'><source>
<address domain='0' bus='{bus}' slot='0' function='0'/></source></hostdev></devices></domain>"""

USB = """\
<domain type='test'><name>{name}</name><memory>1024</memory><os><type>hvm</type></os><devices>
<hostdev mode='subsystem' type='usb'><source><address bus='1' device='4'/></source></hostdev>
</devices></domain>"""

ONE = (Process(pid=7, started=1),)


class Qemus(Processes):
    """One for each domain of the test driver, which makes none."""

    def __init__(self, connection: libvirt.virConnect) -> None:
        super().__init__()
        self._connection = connection

    def scan(self) -> dict[str, tuple[Process, ...]]:
        return {domain.UUIDString(): ONE for domain in self._connection.listAllDomains()}

    def still(self, processes: tuple[Process, ...]) -> bool:
        return processes == ONE


class Watched:
    """A domain, or a connection to some, that notes whose XML is read."""

    def __init__(self, inner: Any, read: list[str]) -> None:
        self._inner, self._read = inner, read

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def listAllDomains(self) -> list[Watched]:
        return [Watched(domain, self._read) for domain in self._inner.listAllDomains()]

    def XMLDesc(self, flags: int = 0) -> str:
        self._read.append(self._inner.name())
        return str(self._inner.XMLDesc(flags))


def gpu(sys: Path, bus: int) -> None:
    path = sys / f"bus/pci/devices/0000:0{bus}:00.0"
    path.mkdir(parents=True)
    for name, text in (("class", "0x030000"), ("vendor", "0x10de"), ("device", "0x2684")):
        (path / name).write_text(text)
    (path / "iommu_group").symlink_to(f"../../../../kernel/iommu_groups/{bus}")


def test_a_device_in_a_domain_s_xml_is_told_with_it_whether_that_runs_or_not(tmp_path: Path) -> None:
    for bus in (1, 2, 3):
        gpu(tmp_path, bus)
    connection = libvirt.open("test:///default")
    connection.defineXML(DOMAIN.format(name="off", bus=1))
    connection.createXML(DOMAIN.format(name="on", bus=2))
    assert [device.domain for device in devices(connection, DetailsCache(Processes()), tmp_path)] == [
        "off",
        "on",
        None,
    ]
    connection.close()


def test_the_xml_of_a_running_domain_is_read_once(tmp_path: Path) -> None:
    """A node tells of its devices every few seconds."""
    gpu(tmp_path, 2)
    with libvirt.open("test:///default") as connection:
        connection.createXML(DOMAIN.format(name="on", bus=2))
        read: list[str] = []
        watched, cache = Watched(connection, read), DetailsCache(Qemus(connection))
        for _ in range(2):
            assert [device.domain for device in devices(watched, cache, tmp_path)] == ["on"]
    assert sorted(read) == ["on", "test"]


def test_a_controller_is_taken_by_who_has_a_usb_device_on_it(tmp_path: Path) -> None:
    controller = tmp_path / "devices/pci0000:00/0000:00:14.0"
    stick = controller / "usb1/1-2"
    stick.mkdir(parents=True)
    facts = {"bDeviceClass": "00", "busnum": "1", "devnum": "4", "idVendor": "1a86", "idProduct": "7523"}
    for path, files in ((stick, facts), (controller, {"class": "0x0c0330", "vendor": "0x8086"})):
        for name, text in files.items():
            (path / name).write_text(text)
    (controller / "iommu_group").symlink_to("../../../kernel/iommu_groups/1")
    for bus, path in (("pci", controller), ("usb", stick)):
        (tmp_path / f"bus/{bus}/devices").mkdir(parents=True)
        (tmp_path / f"bus/{bus}/devices" / path.name).symlink_to(path)
    connection = libvirt.open("test:///default")
    assert [device.domain for device in devices(connection, DetailsCache(Processes()), tmp_path)] == [
        None,
        None,
    ]
    connection.createXML(USB.format(name="on"))
    found = {
        device.address: device.domain for device in devices(connection, DetailsCache(Processes()), tmp_path)
    }
    assert found == {"0000:00:14.0": "on", "usb:001:004": "on"}
    connection.close()
