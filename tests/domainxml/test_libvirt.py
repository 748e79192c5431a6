"""What libvirt itself makes of our XML: it takes it, keeps it, and what it adds is no change.

No guest boots here: the definitions are stored and read back, and one machine without a system on its disks
is started, which is enough to see what libvirt writes into the XML of a running domain.
"""

from __future__ import annotations

import re
import subprocess
import uuid
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import libvirt
import pytest

from reconciler.adapters.libvirt.connection.failures import refused
from reconciler.domainxml.building.build import GuestPaths, HostProfile, build
from reconciler.domainxml.read import describe_xml
from reconciler.resources.domains import AttachedDisk, Definition, StartRequest
from reconciler.resources.images import SHOWN_CONF, RbdAccess
from reconciler.resources.infrastructure import RbdPool
from reconciler.resources.virtualmachine import (
    CloudInit,
    Cpu,
    Disk,
    DiskBus,
    DiskCache,
    DiskFormat,
    Firmware,
    Interface,
    NicModel,
)

pytestmark = pytest.mark.libvirt


@pytest.fixture
def connection(private_libvirtd: Any) -> Iterator[libvirt.virConnect]:
    """To the run's own libvirtd."""
    private_libvirtd.start()
    opened = libvirt.open(private_libvirtd.uri)
    yield opened
    opened.close()


@pytest.fixture
def emulated(host: HostProfile) -> HostProfile:
    return replace(host, virtualization="qemu")


def for_any_qemu(text: str) -> str:
    """Without what libvirt refuses where it is not installed (swtpm), or a newer QEMU has dropped."""
    text = re.sub(r"<tpm .*?</tpm>", "", text, flags=re.DOTALL)
    return re.sub(r"pc-i440fx-[12]\.\d+", "pc", text)


def test_every_sample_is_stored_and_comes_back_as_ours(
    connection: libvirt.virConnect,
    define: Callable[..., Definition],
    emulated: HostProfile,
    samples: dict[str, str],
) -> None:
    has_spice = "<value>spice</value>" in connection.getDomainCapabilities(virttype="qemu")
    for name, text in samples.items():
        facts = describe_xml(text)
        wanted = define(
            on=emulated,
            name=name,
            uid=str(uuid.uuid5(uuid.NAMESPACE_URL, name)),
            cpu=Cpu(cores=facts.vcpus),
            memory=facts.memory,
            disks=(Disk(name="system"), Disk(name="vda"), Disk(name="extra", bus=DiskBus.SCSI)),
            interfaces=(Interface(name="nat"), Interface(name="b", bridge="br9", mac="52:54:00:aa:00:02")),
            cloud_init=CloudInit(),
            domain_xml=for_any_qemu(text),
        )
        if not has_spice and re.search("qxl|spice", wanted.document):
            with pytest.raises(libvirt.libvirtError) as said:
                connection.defineXML(wanted.document)
            assert "install QEMU's SPICE" in refused(said.value, name=name).cure, said.value
            continue
        domain = connection.defineXMLFlags(wanted.document, libvirt.VIR_DOMAIN_DEFINE_VALIDATE)
        stored = domain.XMLDesc(libvirt.VIR_DOMAIN_XML_INACTIVE)
        domain.undefineFlags(libvirt.VIR_DOMAIN_UNDEFINE_KEEP_NVRAM)
        assert describe_xml(stored).ownership == describe_xml(wanted.document).ownership
        assert describe_xml(stored).writable == wanted.writable


@pytest.fixture
def rich(
    request_for: Callable[..., StartRequest], emulated: HostProfile, tmp_path: Path
) -> tuple[StartRequest, Definition]:
    """A VM with one of nearly everything, its files made."""
    disks = (
        Disk(name="root"),
        Disk(name="data", bus=DiskBus.SCSI, cache=DiskCache.WRITEBACK),
        Disk(name="iso", bus=DiskBus.SATA, read_only=True),
    )
    attached = tuple(
        AttachedDisk(name=disk.name, path=str(tmp_path / disk.name), format=DiskFormat.RAW) for disk in disks
    )
    request = request_for(
        name="dx-rich",
        uid=str(uuid.uuid4()),
        cpu=Cpu(cores=2),
        memory=(128 << 20) + 5,
        firmware=Firmware.UEFI,
        disks=disks,
        attached=attached,
        interfaces=(Interface(name="nat"), Interface(name="two", model=NicModel.E1000E)),
        cloud_init=CloudInit(),
    )
    paths = GuestPaths(
        console_log=str(tmp_path / "console.log"),
        seed_image=str(tmp_path / "seed.img"),
        nvram=str(tmp_path / "nvram.fd"),
    )
    for path in (*(disk.path for disk in attached), paths.seed_image):
        Path(path).write_bytes(bytes(1 << 20))
    return request, build(request, emulated, paths)


AA_HELPER = Path("/usr/lib/libvirt/virt-aa-helper")


@pytest.mark.skipif(not AA_HELPER.exists(), reason="this libvirt is built without AppArmor")
def test_apparmors_profile_has_every_file_of_a_guest(rich: tuple[StartRequest, Definition]) -> None:
    request, definition = rich
    command = [str(AA_HELPER), "--dryrun", "--create", "--uuid", f"libvirt-{request.uid}"]
    made = subprocess.run(command, input=definition.document, capture_output=True, text=True, check=True)
    for path in definition.writable:
        assert f'"{path}" rwk,' in made.stdout + made.stderr


@pytest.mark.skipif(not AA_HELPER.exists(), reason="this libvirt is built without AppArmor")
def test_apparmor_lets_a_guest_read_the_ceph_configuration_that_it_is_told_of(
    request_for: Callable[..., StartRequest], emulated: HostProfile, paths: GuestPaths
) -> None:
    """By libvirt's profile for all guests: it adds no rule for this file."""
    conf = Path(RbdPool(pool="vms").conf).with_name(f"{SHOWN_CONF}f1-qemu.conf")
    access = RbdAccess(monitors=("192.0.2.11:6789",), user="qemu", config=str(conf))
    disk = AttachedDisk(name="root", path="rbd:vms/web.root", format=DiskFormat.RAW, access=access)
    request = request_for(uid=str(uuid.uuid4()), disks=(Disk(name="root"),), attached=(disk,))
    command = [str(AA_HELPER), "--dryrun", "--create", "--uuid", f"libvirt-{request.uid}"]
    definition = build(request, emulated, paths).document
    made = subprocess.run(command, input=definition, capture_output=True, text=True, check=True)
    shipped = Path("/etc/apparmor.d/abstractions/libvirt-qemu").read_text()
    rules = re.findall(
        r'^\s*"?(/[^\s"]+)"? [a-z]*r[a-z]*,', made.stdout + made.stderr + shipped, re.MULTILINE
    )
    assert [rule for rule in rules if conf.match(rule)] == ["/etc/ceph/*.conf"]


def test_what_libvirt_says_of_a_running_domain_is_understood(
    connection: libvirt.virConnect, rich: tuple[StartRequest, Definition], tmp_path: Path
) -> None:
    request, definition = rich
    flags = (
        libvirt.VIR_DOMAIN_START_PAUSED
        | libvirt.VIR_DOMAIN_START_AUTODESTROY
        | libvirt.VIR_DOMAIN_START_VALIDATE
    )
    domain = connection.createXML(definition.document, flags)
    try:
        running = domain.XMLDesc(0)
    finally:
        domain.destroy()
    facts = describe_xml(running)
    assert facts.writable == definition.writable
    assert (facts.vcpus, facts.machine) == (2, definition.machine)
    assert (facts.agent_connected, facts.console_log) == (False, str(tmp_path / "console.log"))
    assert facts.vnc is not None
    assert facts.vnc.port is not None
    assert [disk.name for disk in facts.disks if disk.name] != []
    assert facts.ownership is not None
    assert facts.ownership.uid == request.uid
