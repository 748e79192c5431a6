"""Getting a VM back on a bad day, with a real daemon and real files: it starts on what was kept."""

import json
import subprocess
from pathlib import Path

import pytest
import yaml

from reconciler.resources.macs import stable_mac
from tests.cmd.vcl.test_real_daemon import daemon, fill, filled, vcl

__all__ = ["daemon", "vcl"]

pytestmark = pytest.mark.slow

ROOT = {"name": "root", "size": "1Mi"}
SMALL = {"cpu": {"cores": 1}, "memory": "64Mi", "controller": "dummy", "terminationGracePeriodSeconds": 1}


class Site:
    """The VM of one test. Its disk holds ones in the backup and in the snapshot `s`, and twos today."""

    def __init__(self, vcl, daemon, folder):
        self.vcl, self.images, self.folder = vcl, daemon / "state/images", folder
        self.vm = f"vm{len(list(self.images.rglob('*.qcow2')))}"
        self.apply("BackupTarget", "nas", directory=str(folder / "nas"))
        vcl("backup", "init")

    def apply(self, kind, name, **spec):
        file = self.folder / "in.yaml"
        head = {"apiVersion": "vcl/v1", "kind": kind, "metadata": {"name": name}}
        file.write_text(yaml.safe_dump({**head, "spec": spec}))
        self.vcl("apply", "-f", str(file))

    def define(self, *disks, **spec):
        self.apply("VirtualMachine", self.vm, **SMALL, **spec, disks=list(disks))

    def kept(self, *disks, **spec):
        """The id of the backup."""
        self.define(*disks, **spec)
        fill(self.started(self.vm), 1)
        self.vcl("snapshot", "create", self.vm, "s")
        id = self.back_up()
        fill(self.image(self.vm), 2)
        return id

    def back_up(self):
        return self.vcl("backup", "create", self.vm).split()[2].rstrip(":")

    def restore(self, id, *flags, **how):
        return self.vcl("backup", "restore", id, "--vm", self.vm, *flags, notes=True, **how)

    def get(self, vm):
        return json.loads(self.vcl("get", "vm", vm, "-o", "json"))

    def image(self, vm, index=0):
        disk = self.get(vm)["spec"]["disks"][index]
        return self.images / (disk.get("image", f"{vm}.{disk['name']}") + ".qcow2")

    def started(self, vm):
        """The image on which it has run."""
        self.vcl("start", vm, "--wait", "--timeout=60s")
        self.vcl("stop", vm, "--wait")
        return self.image(vm)

    def fails(self):
        self.vcl("start", self.vm)
        self.vcl("wait", f"vm/{self.vm}", "--for=jsonpath={.status.phase}=Failed")


@pytest.fixture
def site(vcl, daemon, tmp_path):
    return Site(vcl, daemon, tmp_path)


def empty(path: Path) -> str:
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", path, "1M"], check=True)
    return str(path)


def test_a_vm_that_was_made_of_a_template_is_restored(site, tmp_path):
    site.apply("Image", "base", path=empty(tmp_path / "base.qcow2"))
    site.restore(site.kept({"name": "root", "source": {"image": "base"}}))
    assert filled(site.started(site.vm), 1)


def test_one_disk_is_restored_and_the_other_keeps_todays_data(site):
    id = site.kept(ROOT, {"name": "data", "size": "1Mi"})
    fill(site.image(site.vm, 1), 7)
    assert "it has root, data" in site.restore(id, "--disk", "rot", code=1)
    site.restore(id, "--disk", "root")
    assert filled(site.started(site.vm), 1)
    assert filled(site.image(site.vm, 1), 7)


def test_a_person_thinks_again_before_the_start(site):
    older = site.kept(ROOT)
    site.restore(site.back_up())
    assert f"stays as default/{site.vm}.root\n" in site.restore(older)
    assert filled(site.started(site.vm), 1)


def test_or_after_it(site, vcl):
    site.restore(site.kept(ROOT))
    site.started(site.vm)
    (disk,) = site.get(site.vm)["spec"]["disks"]
    site.define({**disk, "image": f"{site.vm}.root"})
    assert filled(site.started(site.vm), 2)
    assert vcl("snapshot", "list", site.vm, "-o", "name") == f"{site.vm}/s\n"


def test_another_backup_is_tried_when_one_fails(site, vcl, tmp_path):
    older, newer = site.kept(ROOT), site.back_up()
    site.restore(newer)
    (tmp_path / f"nas/backups/{newer}.vcl").write_bytes(b"")
    site.fails()
    vcl("stop", site.vm, "--wait")
    site.restore(older)
    assert filled(site.started(site.vm), 1)


def test_an_image_that_was_restored_is_lost_too(site, vcl):
    id = site.kept(ROOT)
    site.restore(id)
    site.started(site.vm).unlink()
    site.fails()
    assert "runs" not in site.restore(id, code=1)
    vcl("stop", site.vm, "--wait")
    assert "stays" not in site.restore(id)
    assert filled(site.started(site.vm), 1)


@pytest.mark.parametrize("how", [(), ("--purge", "--yes")], ids=["its image stays", "purged"])
def test_a_deleted_vm_comes_back_as_the_backup_has_it_with_its_addresses(site, vcl, how):
    id = site.kept(ROOT, interfaces=[{"name": "lan"}], cloudInit={})
    uid = site.get(site.vm)["metadata"]["uid"]
    vcl("delete", "vm", site.vm, *how)
    told = site.restore(id)
    assert filled(site.started(site.vm), 1)
    assert site.get(site.vm)["spec"]["interfaces"] == [{"name": "lan", "mac": stable_mac(uid, "lan")}]
    assert site.get(site.vm)["spec"]["cloudInit"] == {"metaData": f"instance-id: {uid}\n"}
    assert "its runStrategy is Manual, and was Always" in told


@pytest.mark.parametrize(
    ("had", "gets"),
    [
        ("instance-id: i-1\n", {}),
        ('{"instance-id": "i-1", "zone": "a"}', {"metaData": "zone: a\n"}),
        ("zone: [a", {"metaData": "zone: [a"}),
        ("{}", {}),
        ("---\n", {}),
        ("zone: a  # east\n", {"metaData": "zone: a  # east\n"}),
    ],
)
def test_a_clone_is_a_new_guest_to_cloud_init(site, vcl, had, gets):
    site.kept(ROOT, cloudInit={"metaData": had})
    vcl("snapshot", "clone", site.vm, "s", f"{site.vm}-b")
    assert site.get(f"{site.vm}-b")["spec"]["cloudInit"] == gets


def test_a_second_clone_by_one_name_has_nothing_of_the_first(site, vcl):
    site.kept(ROOT)
    vcl("snapshot", "clone", site.vm, "s", "trial")
    fill(site.started("trial"), 3)
    vcl("delete", "vm", "trial")
    vcl("snapshot", "clone", site.vm, "s", "trial")
    assert filled(site.started("trial"), 1)


def test_a_clone_does_not_take_the_place_of_a_vm(site, vcl):
    site.kept(ROOT)
    site.apply("VirtualMachine", "db", **SMALL)
    assert "db is there already" in vcl("snapshot", "clone", site.vm, "s", "db", code=1)
    assert site.get("db")["spec"] == SMALL


@pytest.mark.parametrize("verb", ["snapshot clone {0} s {0}-b", "backup restore {0} --vm {0}-b"])
def test_a_read_only_disk_is_shared_with_the_new_vm(site, vcl, verb):
    site.kept(ROOT, {"name": "tools", "size": "1Mi", "readOnly": True})
    fill(site.image(site.vm, 1), 5)
    vcl(*verb.format(site.vm).split())
    site.started(f"{site.vm}-b")
    assert filled(site.image(f"{site.vm}-b", 1), 5)


def with_file(path):
    disk = f"<disk type='file'><source file='{path}'/><target dev='vdb'/></disk>"
    return f"<domain><devices>{disk}</devices></domain>"


def test_disks_that_a_backup_lacks_are_named(site, vcl, tmp_path):
    id = site.kept(ROOT, domainXML=with_file(empty(tmp_path / "own.qcow2")))
    for verb in ("backup", "snapshot"):
        assert "own.qcow2) is left out" in vcl(verb, "create", site.vm, notes=True)
    assert "the disk vdb is not in that backup" in site.restore(id)


def test_no_restore_leaves_the_guest_on_the_image_that_its_domainxml_names(site):
    id = site.kept(ROOT)
    site.define(ROOT, domainXML=with_file(site.image(site.vm)))
    assert "write <alias name='ua-disk-root'/> into that <disk>" in site.restore(id, code=1)


def test_a_snapshot_stays_until_its_clone_has_its_disks(site, vcl):
    site.kept(ROOT)
    vcl("snapshot", "create", site.vm, "other")
    vcl("snapshot", "clone", site.vm, "s", clone := f"{site.vm}-b")
    vcl("snapshot", "delete", site.vm, "other")
    assert f"vcl start {clone}" in vcl("snapshot", "delete", site.vm, "s", code=1)
    assert filled(site.started(clone), 1)
    vcl("snapshot", "delete", site.vm, "s")


@pytest.mark.parametrize("suffix", ["", "-b"], ids=["over the VM", "beside it"])
def test_a_backup_stays_until_it_is_restored(site, vcl, suffix):
    id, other, vm = site.kept(ROOT), site.back_up(), site.vm + suffix
    vcl("backup", "restore", id, "--vm", vm)
    assert f"vcl start {vm}" in vcl("backup", "prune", other, id, code=1)
    vcl("backup", "prune", other)
    assert filled(site.started(vm), 1)
    vcl("backup", "prune", id)
