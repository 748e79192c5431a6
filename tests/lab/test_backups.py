"""Backups of real guests that write meanwhile: what comes back is in order, and boots."""

from __future__ import annotations

import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import rbd

from reconciler.domainxml.read import DomainFacts, describe_xml
from tests.lab.test_rbd_disks import POOL, found, images
from tests.lab.test_snapshots import boot, files, goes_on, newest

__all__ = ["files", "images"]

pytestmark = [pytest.mark.libvirt, pytest.mark.slow, pytest.mark.linux]


def done(node: Any, *argv: str) -> str:
    told = node.vcl(*argv, timeout=240)
    assert told.returncode == 0, told.stderr
    return str(told.stdout)


@pytest.fixture
def furnished(node: Any, private_ceph: Any, tmp_path: Path) -> None:
    node.start()
    node.write("ceph.yaml", POOL.format(conf=private_ceph.conf))
    target = "apiVersion: vcl/v1\nkind: BackupTarget\nmetadata: {name: nas}\n"
    node.write("nas.yaml", f"{target}spec: {{directory: {tmp_path}/nas}}\n")
    node.until(lambda: node.get("backuptarget", "nas"), what="the target is known")
    done(node, "backup", "init")


@pytest.mark.ceph
def test_a_guest_on_ceph_is_backed_up_while_it_writes_and_comes_back(
    node: Any, files: dict[str, Any], furnished: None, tmp_path: Path
) -> None:
    boot(node, files, pool="ceph")
    first = done(node, "backup", "create", "web")
    goes_on(node)
    least = newest(node)
    second = done(node, "backup", "create", "web")
    assert "everything was read" not in second, "the second one reads what has changed"
    goes_on(node)
    assert "2 backups, " in done(node, "backup", "verify", "--deep")
    assert first != second

    done(node, "backup", "restore", "web", "--disk", "files", "--to", f"{tmp_path}/then.raw")
    subprocess.run(["e2fsck", "-fn", tmp_path / "then.raw"], check=True)
    listed = ["debugfs", "-R", "ls -p /", str(tmp_path / "then.raw")]
    assert f"/file-{least}/" in subprocess.run(listed, capture_output=True, text=True, check=True).stdout

    done(node, "backup", "restore", "web", "--vm", "copy")
    done(node, "start", "copy", "--wait")
    node.until(lambda: "vcl-guest: file " in node.console("copy"), what="the copy writes files")
    done(node, "backup", "create", "copy")
    with ThreadPoolExecutor() as people:  # at once, as a person beside a schedule
        tests = {vm: people.submit(done, node, "backup", "verify", "--boot", vm) for vm in ("web", "copy")}
    for vm, test in tests.items():
        assert f"the newest backup of {vm} comes up" in test.result()
    goes_on(node)
    for vm in ("copy", "web"):
        done(node, "delete", "vm", vm, "--purge", "--yes")


def facts(node: Any, vm: str) -> DomainFacts:
    with node.libvirt() as connection:
        return describe_xml(connection.lookupByName(vm).XMLDesc())


@pytest.mark.ceph
def test_uefi_variables_in_a_backup_are_no_disk_of_the_guest(
    images: Any, node: Any, furnished: None, private_ceph: Any, tmp_path: Path
) -> None:
    node.save("efi", firmware="uefi", memory="256Mi", disks=[{"name": "data", "pool": "ceph", "size": "1Mi"}])
    node.until_phase("efi", "Running")
    done(node, "stop", "efi", "--force", "--wait")
    done(node, "backup", "create", "efi")
    done(node, "backup", "restore", "efi", "--vm", "efi")
    done(node, "start", "efi", "--wait")
    assert [disk.name for disk in facts(node, "efi").disks] == ["data"]
    assert facts(node, "efi").nvram == "rbd:vms/efi.nvram"
    assert "disk data of" in done(node, "backup", "restore", "efi", "--to", f"{tmp_path}/data.raw")

    # A new VM gets them as the manual says.
    done(node, "stop", "efi", "--force", "--wait")
    done(node, "delete", "vm", "efi", "--purge", "--yes")
    done(node, "backup", "restore", "efi", "--vm", "efi")
    done(node, "backup", "restore", "efi", "--disk", "nvram", "--to", f"{tmp_path}/vars.raw")
    command = ["rbd", "-c", private_ceph.conf, "import", tmp_path / "vars.raw", "vms/efi.nvram"]
    subprocess.run(command, check=True, capture_output=True, timeout=60)
    done(node, "start", "efi", "--wait")
    assert facts(node, "efi").nvram == "rbd:vms/efi.nvram"
    done(node, "stop", "efi", "--force", "--wait")


OWN = """<domain><devices>
<disk type='network'><driver name='qemu' type='raw'/><target dev='vda' bus='virtio'/>
  <source protocol='rbd' name='vms/own'><config file='{conf}'/></source></disk>
<interface type='user'><mac address='52:54:00:00:00:07'/><model type='virtio'/></interface>
</devices></domain>"""


@pytest.mark.ceph
def test_a_disk_that_only_domainxml_names_comes_back_beside_its_vm_and_in_it(
    images: Any, node: Any, furnished: None, private_ceph: Any
) -> None:
    rbd.RBD().create(images.context, "own", 1 << 20)
    node.boot("mine", disks=[], domainXML=OWN.format(conf=private_ceph.conf))
    node.until_printed("mine", "tick 3")
    done(node, "backup", "create", "mine")
    done(node, "backup", "restore", "mine", "--vm", "beside")
    done(node, "start", "beside", "--wait")
    node.until_printed("beside", "tick")
    assert found(node, "beside")[0] > 0
    assert "52:54:00:00:00:07" not in [nic.mac for nic in facts(node, "beside").interfaces]

    done(node, "stop", "mine", "beside", "--force", "--wait")
    done(node, "backup", "restore", "mine", "--vm", "mine")
    done(node, "start", "mine", "--wait")
    (disk,) = facts(node, "mine").disks
    assert disk.source.startswith("rbd:vms/mine.vda-")
    done(node, "backup", "create", "mine")
    assert done(node, "backup", "list", "-o", "wide").count(" vda ") == 2, (
        "the image that it gave up is in none"
    )
    done(node, "stop", "mine", "--force", "--wait")
