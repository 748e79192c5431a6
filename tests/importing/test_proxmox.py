"""Guests of Proxmox as VMs: what becomes of their disks, of their network, and of what vcl cannot say."""

from __future__ import annotations

import re
from typing import Any

import pytest
from vcl.manifests.importing import text_of

from reconciler.adapters.host.schema_files import load_schemas
from reconciler.domainxml.adopting.adopt import Places
from reconciler.importing.manifest import Found, Manifest
from reconciler.importing.proxmox.config import parse_config
from reconciler.importing.proxmox.guests import convert_all
from reconciler.importing.proxmox.storage import parse_storages
from reconciler.importing.sorting import FileKind, read_text, sort_out
from reconciler.resources.errors import InvalidInput
from reconciler.resources.infrastructure import PoolType, RbdPool, StoragePoolSpec
from reconciler.resources.kinds import Kind
from reconciler.resources.manifest import parse_manifest

STORAGES = parse_storages(
    "rbd: ceph\n\tpool vms\n\tnamespace pve\n\nlvmthin: local-lvm\n\tvgname pve\n\n"
    "dir: local\n\tpath /var/lib/vz\n",
    "storage.cfg",
)
SMALL = "name: web\nmemory: 512\nscsi0: ceph:vm-100-disk-0,size=8G\nscsihw: virtio-scsi-pci\n"


def convert(*texts: str, places: Places | None = None, kept: bool = False) -> Found:
    """Guests 100, 101, ...; whatever comes out is valid."""
    configs = [parse_config(text, f"{number}.conf") for number, text in enumerate(texts, start=100)]
    found = convert_all(configs, STORAGES, places or Places(), kept=kept)
    document = "---\n".join(map(text_of, found.manifests))
    problems = parse_manifest("vms.yaml", document.encode(), load_schemas()).problems if document else ()
    assert [str(each) for each in problems] == []
    return found


def guest(*lines: str, **options: Any) -> Manifest:
    (vm,) = [
        each
        for each in convert(SMALL + "".join(f"{line}\n" for line in lines), **options).manifests
        if each.kind is Kind.VIRTUAL_MACHINE
    ]
    return vm


def told(vm: Manifest) -> str:
    return "\n".join(vm.remarks)


def test_a_disk_in_ceph_is_the_image_that_is_there_and_could_never_be_a_new_one() -> None:
    pool, vm = convert(SMALL).manifests
    assert (pool.kind, pool.name) == (Kind.STORAGE_POOL, "ceph")
    assert pool.spec == {"type": "rbd", "rbd": {"pool": "vms", "namespace": "pve"}}
    assert vm.spec["disks"] == [{"name": "scsi0", "pool": "ceph", "image": "vm-100-disk-0", "bus": "scsi"}]


def test_a_pool_that_the_cluster_has_is_used() -> None:
    own = StoragePoolSpec(type=PoolType.RBD, rbd=RbdPool(pool="vms", namespace="pve"))
    (vm,) = convert(SMALL, places=Places(pools={"default": own})).manifests
    assert vm.spec["disks"] == [{"name": "scsi0", "image": "vm-100-disk-0", "bus": "scsi"}]


def test_a_disk_elsewhere_waits_for_its_copy_and_the_command_is_told() -> None:
    vm = guest("virtio1: local-lvm:vm-100-disk-1,size=20G")
    assert vm.spec["disks"][1] == {"name": "virtio1", "pool": "ceph"}  # no size: nothing blank is ever made
    assert "rbd rename vms/pve/web.virtio1.part vms/pve/web.virtio1 " in told(vm)


@pytest.mark.parametrize(
    ("drive", "format"),
    [("/srv/a.qcow2", "qcow2"), ("/dev/vg/a,format=qcow2", "qcow2"), ("/srv/a.img", "raw")],
)
def test_a_disk_that_is_named_by_its_path_keeps_its_format(drive: str, format: str) -> None:
    xml = guest(f"virtio1: {drive}").spec["domainXML"]
    (disk,) = [each for each in xml.split("<disk ") if drive.partition(",")[0] in each]
    assert f'<driver name="qemu" type="{format}"' in disk


@pytest.mark.parametrize("key", ["file", "volume"])
@pytest.mark.parametrize(
    "text",
    [
        "scsi0: {}ceph:vm-100-disk-0,size=8G\nide2: {}none\n",
        "template: 1\nscsi0: {}ceph:base-100-disk-0\n",
    ],
)
def test_a_volume_reads_the_same_with_either_of_its_keys(text: str, key: str) -> None:
    plain = convert(text.replace("{}", ""))
    assert (len(plain.manifests), plain.errors) == (2, ())
    assert convert(text.replace("{}", f"{key}=")) == plain


def test_limits_stand_in_one_order_so_that_a_second_import_changes_nothing() -> None:
    vm = guest("virtio1: /srv/a,mbps_wr=1.5,iops_rd=2,mbps_rd=3,iops_wr=4")
    assert re.findall(r"_sec>([0-9]+)", vm.spec["domainXML"]) == ["2", "4", "3145728", "1572864"]


def test_a_storages_values_may_stand_behind_a_tab() -> None:
    assert parse_storages("rbd: ceph\n\tpool\tvms\n", "storage.cfg")["ceph"].options == {"pool": "vms"}


def test_a_volume_of_an_unknown_storage_is_refused_since_it_could_be_in_ceph() -> None:
    found = convert("memory: 512\nscsi0: other:vm-100-disk-0\n", SMALL)
    assert [str(error) for error in found.errors] == [
        "100.conf: other:vm-100-disk-0: nothing is known of the storage 'other'; storage.cfg does "
        "not have it: add it there"
    ]
    assert [each.name for each in found.manifests] == ["ceph", "web"]


def test_a_vlan_is_a_bridge_that_is_missing_rather_than_the_wrong_network() -> None:
    vm = guest("net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,tag=5,firewall=1")
    assert vm.spec["interfaces"] == [{"name": "net0", "bridge": "vmbr0v5", "mac": "bc:24:11:00:00:01"}]
    assert "every node needs a bridge vmbr0v5" in told(vm)
    assert "firewall rules" in told(vm)


def test_uefi_variables_are_brought_along_in_the_size_that_the_firmware_expects() -> None:
    vm = guest("bios: ovmf", "efidisk0: ceph:vm-100-disk-9,efitype=4m,pre-enrolled-keys=1,size=528K")
    assert vm.spec["firmware"] == "uefi"
    assert "rbd export vms/pve/vm-100-disk-9 - | { head -c 540672;" in told(vm)


def test_cloud_init_keeps_its_seed_and_so_does_not_set_the_guest_up_again() -> None:
    vm = guest("ide2: ceph:vm-100-cloudinit,media=cdrom", "ciuser: admin", "ipconfig0: ip=dhcp")
    seed = {"name": "ide2", "pool": "ceph", "image": "vm-100-cloudinit", "readOnly": True}
    assert vm.spec["disks"][1] == seed
    assert "cloudInit" not in vm.spec
    assert "ciuser" not in told(vm)


def test_it_boots_from_what_it_booted_from() -> None:
    for lines in (("boot: order=virtio1;scsi0",), ("boot: cdn", "bootdisk: virtio1")):
        xml = guest("virtio1: ceph:vm-100-disk-1", *lines).spec["domainXML"]
        disk = xml[xml.index('name="ua-disk-virtio1"') :]
        assert disk.index('<boot order="1" />') < disk.index("</disk>")


def test_nothing_starts_while_it_may_run_there_unless_one_says_so() -> None:
    assert guest("onboot: 1").spec["runStrategy"] == "Manual"
    assert "runStrategy" not in guest("onboot: 1", kept=True).spec
    assert guest("onboot: 0", kept=True).spec["runStrategy"] == "Manual"


def test_snapshots_and_pending_changes_are_told_and_not_mixed_in() -> None:
    text = SMALL + "\n[PENDING]\nmemory: 4096\ndelete: net0\n\n[before]\nmemory: 1024\nscsi0: ceph:old\n"
    _, vm = convert(text).manifests
    assert vm.spec["memory"] == "512Mi"
    assert "snapshots (before)" in told(vm)
    assert "[PENDING] memory, net0" in told(vm)


def test_what_has_no_equal_is_told() -> None:
    left = {
        "args": "-device foo",
        "audio0": "device=AC97",
        "cpulimit": "2",
        "hookscript": "local:snippets/a.pl",
        "hostpci1": "mapping=gpu",
        "usb1": "spice",
        "virtiofs0": "data",
        "something-new": "1",
    }
    vm = guest(*(f"{key}: {value}" for key, value in left.items()), "unused0: ceph:vm-100-disk-7")
    for key, value in left.items():
        assert f"{key}: left out, since it has no equal here: {value}" in told(vm)
    assert "unused0: ceph:vm-100-disk-7" in told(vm)


def test_guests_of_one_name_get_two_and_start_in_their_order() -> None:
    first, second, third = (
        SMALL.replace("-100-", f"-{number}-") + f"startup: order={order},down=90\n"
        for number, order in ((100, 2), (101, 1), (102, 7))
    )
    _, *vms = convert(first, second, third).manifests
    assert [vm.name for vm in vms] == ["web", "web-101", "web-102"]
    assert [vm.spec.get("startAfter") for vm in vms] == [["web-101"], None, ["web"]]
    assert vms[0].spec["terminationGracePeriodSeconds"] == 90


def test_a_template_becomes_images_to_clone_from() -> None:
    text = "name: debian\ntemplate: 1\nscsi0: ceph:base-100-disk-0,size=2G\n"
    _, image = convert(text).manifests
    assert (image.kind, image.name) == (Kind.IMAGE, "debian")
    assert image.spec == {"pool": "ceph", "image": "base-100-disk-0"}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le"])
def test_a_file_reads_the_same_however_it_was_saved(encoding: str) -> None:
    odd = "\r\n" + SMALL.replace(": ", " :  ").replace(",", " , ").replace("\n", "  \r\n\r\n")
    text = read_text(odd.encode(encoding), "100.conf")
    assert sort_out(text, "100.conf") is FileKind.GUEST
    assert convert(text).manifests == convert(SMALL).manifests


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("memory: 512\nscsi0 ceph:x\n", "100.conf:2: 'scsi0 ceph:x' is no line of a Proxmox guest's"),
        ("cores: many\n", "100.conf:1: cores: 'many' is no whole number"),
        ("net0: bridge=vmbr0\n", "100.conf:1: net0: names no card"),
        ("scsi0: size=3G\n", "100.conf:1: scsi0: names no volume"),
        ("bios: ovmf\nefidisk0: size=1M\n", "100.conf:2: efidisk0: names no volume"),
        ("scsi0: ceph:a,mbps=fast\n", "100.conf:1: scsi0: mbps: 'fast' is no number"),
        ("ostype: windows\n", "100.conf:1: ostype: 'windows' is no version of Windows"),
        ("smbios1: base64=1,serial=x\n", "100.conf:1: smbios1: 'x' is no base64"),
    ],
)
def test_a_mistake_is_told_with_its_line(text: str, message: str) -> None:
    try:
        (error,) = convert(text).errors
    except InvalidInput as raised:
        error = raised
    assert str(error).startswith(message)
    assert error.cure


@pytest.mark.parametrize(
    ("text", "cure"),
    [
        ("<domain type='kvm'/>", "vcl adopt --from x"),
        ("rootfs: local:1\nmemory: 512\n", "leave it out"),
        ("primitive vm VirtualDomain\n", "cibadmin -Q"),
        ("", "cibadmin -Q"),
    ],
)
def test_a_file_of_another_kind_is_told_what_it_is_for(text: str, cure: str) -> None:
    with pytest.raises(InvalidInput, match=cure):
        sort_out(text, "x")
