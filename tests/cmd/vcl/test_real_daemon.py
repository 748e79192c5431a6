"""The CLI and the daemon together: a manifest becomes a VM of the dummy controller, and goes again."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from vcl.main import main

WEB = """\
# a comment that stays
apiVersion: vcl/v1
kind: VirtualMachine
metadata: {name: web, labels: {app: shop}}
spec: {cpu: {cores: 1}, memory: 64Mi, controller: dummy}
"""


POWER = (
    ("pause", "paused"),
    ("resume", "running"),
    ("reset", "reset"),
    ("restart", "running"),
    ("stop", "stopped"),
)


@pytest.fixture(scope="module")
def daemon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The directory of a running vcld: state/, run/vcld.sock."""
    top = tmp_path_factory.mktemp("vcld")
    config = {"node": "r1", "stateDir": f"{top}/state", "runDir": f"{top}/run", "controllers": {"dummy": {}}}
    (top / "vcld.yaml").write_text(yaml.safe_dump(config))
    with (top / "log").open("wb") as log:
        process = subprocess.Popen(
            [sys.executable, "-m", "vcld.main", "--config", str(top / "vcld.yaml")], stdout=log, stderr=log
        )
    limit = time.monotonic() + 30
    while not (top / "run/vcld.sock").exists():
        assert process.poll() is None, (top / "log").read_text()
        assert time.monotonic() < limit, (top / "log").read_text()
        time.sleep(0.05)
    yield top
    process.terminate()
    process.wait(30)


@pytest.fixture
def vcl(daemon: Path, capfd: pytest.CaptureFixture[str]) -> Any:
    def run(*argv: str, code: int = 0, notes: bool = False) -> str:
        """Its stdout. With `notes` or a failure stderr follows, where timing decides what is told."""
        got = main([*argv, "--socket", str(daemon / "run/vcld.sock")])
        out, err = capfd.readouterr()
        assert got == code, f"{argv}: {out}{err}"
        return out + err if notes or code else out

    return run


@pytest.mark.slow
def test_a_vm_lives_from_file_to_deletion(
    vcl: Any, daemon: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "web.yaml"
    file.write_text(WEB)
    manifests = daemon / "state/manifests"
    new = vcl("diff", "-f", str(file), code=1)
    assert new.startswith("--- /dev/null\n+++ merged/virtualmachine-web.yaml\n")
    tried = vcl("apply", "-f", str(file), "--dry-run=server")
    assert tried == "virtualmachine/web created (server dry run)\n"
    planned = vcl("plan", "--apply", str(file), code=1)
    assert "1 change: 1 to start." in planned
    index = planned.split("Index: ")[1].strip()
    assert "not as they were" in vcl("apply", "-f", str(file), "--check-index", "0" * 12, code=1)
    made = vcl("apply", "-f", str(file), "--wait", "--check-index", index)
    assert made == "virtualmachine/web created\nvirtualmachine/web ready\n"
    assert (manifests / "virtualmachine-web.yaml").read_text() == WEB
    assert vcl("apply", "-f", str(file)) == "virtualmachine/web unchanged\n"
    assert vcl("diff", "-f", str(file)) == ""
    assert vcl("plan").startswith("Nothing would change.\n")
    assert "1 VM would lose its place." in vcl("plan", "--node-down", "r1", code=1)
    assert "VMs like web (1 vCPU, 64Mi) fit" in vcl("capacity", "web")
    assert vcl("get", "vms", "--no-headers").split()[:4] == ["web", "Running", "True", "r1"]
    assert vcl("get", "vms", "-l", "app in (shop)", "-o", "name") == "virtualmachine/web\n"
    assert json.loads(vcl("get", "vm", "web", "-o", "json"))["status"]["phase"] == "Running"
    assert "web login:" in vcl("console", "web", "--tail", "5")
    assert vcl("vnc", "web").startswith("127.0.0.1:59")
    for verb, done in POWER:
        assert f"virtualmachine/web {done}\n" in vcl(verb, "web", "--wait", "--timeout=20s")
    assert vcl("wait", "vm/web", "--for=jsonpath={.status.phase}=Stopped").endswith("condition met\n")
    assert "is Stopped" in vcl("vnc", "web", code=1)
    assert "virtualmachine/web running\n" in vcl("start", "web", "--wait", "--timeout=20s")
    vcl("cluster", "shutdown", "--yes", "--deadline=5")
    assert "web stays stopped for now: the cluster's power is Off" in vcl("start", "web")
    vcl("cluster", "start")
    vcl("wait", "vm/web", "--for=condition=Ready")
    monkeypatch.setenv("VISUAL", "sed -i s/64Mi/32Mi/")
    assert vcl("edit", "vm", "web") == "virtualmachine/web configured\n"
    assert (manifests / "virtualmachine-web.yaml").read_text() == WEB.replace("64Mi", "32Mi")
    assert "Virtual machines:  1: 1 Running" in vcl("cluster", "status")
    assert "Generation:   2" in vcl("describe", "vm", "web")
    assert vcl("delete", "-f", str(file)) == 'virtualmachine "web" deleted\n'
    assert vcl("get", "vms", notes=True) == "No resources found\n"
    assert not list(manifests.glob("*.yaml"))


@pytest.mark.slow
def test_fields_and_labels_are_changed_in_the_file_that_the_user_wrote(
    vcl: Any, daemon: Path, tmp_path: Path
) -> None:
    file = tmp_path / "shop.yaml"
    file.write_text(WEB.replace("web", "shop"))
    vcl("apply", "-f", str(file))
    written = daemon / "state/manifests/virtualmachine-shop.yaml"
    assert vcl("patch", "vm", "shop", "-p", "spec: {memory: 32Mi}") == "virtualmachine/shop patched\n"
    assert vcl("label", "vm", "shop", "tier=front") == "virtualmachine/shop labeled\n"
    labels = "labels: {app: shop, tier: front}"
    assert written.read_text() == file.read_text().replace("64Mi", "32Mi").replace(
        "labels: {app: shop}", labels
    )
    assert vcl("get", "vms", "-l", "tier=front", "-o", "name") == "virtualmachine/shop\n"
    refused = vcl("patch", "vm", "shop", "-p", "spec: {memory: much}", code=1)
    assert "spec.memory" in refused
    assert "error: nothing was changed\n" in refused
    vcl("delete", "vm", "shop")
    assert vcl("label", "node", "r1", "zone=a") == "node/r1 labeled\n"
    assert vcl("get", "nodes", "-l", "zone=a", "-o", "name") == "node/r1\n"
    vcl("delete", "node", "r1")


@pytest.mark.slow
def test_an_edit_tells_what_else_it_takes_out_of_the_file(
    vcl: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "both.yaml"
    file.write_text(f"{WEB.replace('web', 'stays')}---\n{WEB.replace('web', 'goes')}")
    vcl("apply", "-f", str(file), "--wait")
    monkeypatch.setenv("VISUAL", "sed -i '/^---/,$d'")
    told = vcl("edit", "vm", "stays", notes=True)
    assert "warning: virtualmachine/goes is not in " in told
    assert "'vcl undelete virtualmachine/goes'" in told
    vcl("undelete", "virtualmachine/goes")
    assert vcl("label", "vm", "goes", "back=yes") == "virtualmachine/goes labeled\n"
    vcl("delete", "vm", "stays", "goes")


@pytest.mark.slow
def test_what_happened_is_told(vcl: Any, tmp_path: Path) -> None:
    file = tmp_path / "db.yaml"
    file.write_text(WEB.replace("web", "db"))
    vcl("apply", "-f", str(file), "--wait")
    limit = time.monotonic() + 20
    while "Started" not in vcl("events", "vm/db"):
        assert time.monotonic() < limit
    assert "Normal  Started" in vcl("describe", "vm", "db")
    vcl("delete", "vm", "db")


@pytest.mark.slow
def test_a_node_without_others_keeps_its_vms_and_says_why_and_takes_no_more(vcl: Any, tmp_path: Path) -> None:
    for name in ("old", "new"):
        (tmp_path / f"{name}.yaml").write_text(WEB.replace("web", name))
    vcl("apply", "-f", str(tmp_path / "old.yaml"), "--wait")
    foreseen = "These cannot leave r1:\n  old: there is no other node\n"
    assert vcl("drain", "r1", "--dry-run") == foreseen
    told = vcl("drain", "r1", code=1)
    assert told.startswith(f"{foreseen}node/r1 draining\n")
    assert "error: virtualmachine/old is still on r1: there is no other node\n" in told
    assert "r1 is not empty: 1 VM cannot leave" in told
    assert "Ready,Draining,SchedulingDisabled" in vcl("get", "nodes")
    assert "Still to go" in vcl("describe", "node", "r1")
    vcl("apply", "-f", str(tmp_path / "new.yaml"))
    vcl("wait", "vm/new", "--for=jsonpath={.status.phase}=Unschedulable")
    assert vcl("uncordon", "r1") == "node/r1 uncordoned\n"
    vcl("wait", "vm/new", "--for=condition=Ready")
    assert "Cancelled" in vcl("describe", "node", "r1")
    vcl("delete", "vm", "old", "new")


@pytest.mark.slow
def test_mistakes_are_told_by_the_daemon_in_the_words_of_validate(vcl: Any, tmp_path: Path) -> None:
    file = tmp_path / "web.yaml"
    file.write_text(WEB.replace("cores: 1", "cores: many"))
    told = vcl("apply", "-f", str(file), code=1)
    offline = vcl("validate", str(file), code=1)
    assert offline.splitlines()[0] in told
    assert "error: " in told
    vcl("diff", "-f", str(file), code=2)
    assert "no deletions are held" in vcl("confirm", "--yes", code=1)
    assert "error: " in vcl("get", "vms", "-l", "a b c", code=1)


@pytest.mark.slow
def test_of_two_edits_of_one_text_the_second_is_refused(vcl: Any, tmp_path: Path) -> None:
    """Ann and Bob take the same VM, and each changes a field."""
    ann, bob = tmp_path / "ann.yaml", tmp_path / "bob.yaml"
    ann.write_text(WEB.replace("web", "shared"))
    vcl("apply", "-f", str(ann), "--wait")
    taken = vcl("get", "vm", "shared", "-o", "yaml")
    ann.write_text(taken.replace("memory: 64Mi", "memory: 32Mi"))
    bob.write_text(taken.replace("cores: 1", "cores: 2"))
    assert "virtualmachine/shared configured" in vcl("apply", "-f", str(ann))
    assert "the object has been modified" in vcl("apply", "-f", str(bob), code=1)
    spec = json.loads(vcl("get", "vm", "shared", "-o", "json"))["spec"]
    assert (spec["memory"], spec["cpu"]["cores"]) == ("32Mi", 1)
    vcl("delete", "vm", "shared")


@pytest.mark.slow
def test_what_was_overwritten_and_deleted_comes_back_with_its_disk(
    vcl: Any, daemon: Path, tmp_path: Path
) -> None:
    images = tmp_path / "images"
    images.mkdir()
    pool = "apiVersion: vcl/v1\nkind: StoragePool\nmetadata: {name: files}\n"
    (tmp_path / "pool.yaml").write_text(f"{pool}spec: {{type: directory, directory: {{path: {images}}}}}\n")
    vcl("apply", "-f", str(tmp_path / "pool.yaml"))
    file, first = tmp_path / "mail.yaml", WEB.replace("web", "mail")
    first = first.replace("dummy}", "dummy, disks: [{name: root, size: 1Mi, pool: files}]}")
    file.write_text(first)
    vcl("apply", "-f", str(file), "--wait")
    (image,) = images.glob("mail.root*")
    inode = image.stat().st_ino
    file.write_text(first.replace("64Mi", "32Mi"))
    vcl("apply", "-f", str(file))
    vcl("delete", "vm", "mail")
    vcl("undelete", "mail")
    vcl("wait", "vm/mail", "--for=condition=Ready")
    assert vcl("history", "vm/mail", "--show", "1") == first
    assert vcl("history", "vm/mail", "--restore", "1") == "virtualmachine/mail configured\n"
    assert (daemon / "state/manifests/virtualmachine-mail.yaml").read_text() == first
    assert [path.stat().st_ino for path in images.glob("mail.root*")] == [inode]
    assert "virtualmachine/mail: " in vcl("delete", "vm", "mail", "--purge", "--yes", notes=True)
    vcl("delete", "pool", "files")


SHOP = """\
apiVersion: vcl/v1
kind: VirtualMachine
metadata: {name: shop}
spec:
  cpu: {cores: 1}
  memory: 64Mi
  controller: dummy
  terminationGracePeriodSeconds: 1
  disks: [{name: root, size: 1Mi, pool: default}]
  interfaces: [{name: lan, mac: "52:54:00:00:00:01"}]
"""


@pytest.mark.slow
def test_the_disks_of_a_vm_go_back_to_a_snapshot_and_become_another_vms(
    vcl: Any, daemon: Path, tmp_path: Path
) -> None:
    (tmp_path / "shop.yaml").write_text(SHOP)
    vcl("apply", "-f", str(tmp_path / "shop.yaml"), "--wait")
    vcl("stop", "shop", "--wait")
    assert vcl("snapshot", "create", "shop", "first") == "snapshot shop/first taken: FilesystemConsistent\n"
    assert "there is a snapshot 'first' already" in vcl("snapshot", "create", "shop", "first", code=1)
    assert "shop   first" in vcl("snapshot", "list")
    assert vcl("snapshot", "list", "shop", "-o", "name") == "shop/first\n"
    image = daemon / "state/images/shop.root.qcow2"
    before = image.read_bytes()
    subprocess.run(["qemu-io", "-c", "write -P 7 0 64k", image], check=True, stdout=subprocess.DEVNULL)
    vcl("start", "shop", "--wait")
    assert "runs on r1" in vcl("snapshot", "rollback", "shop", "first", code=1)
    told = vcl("snapshot", "rollback", "shop", "first", "--stop")
    assert "shop is as it was at snapshot first" in told
    assert "how it was before is snapshot before-rollback-" in told
    assert "shop starting" in told
    assert image.read_bytes() == before
    manifest = yaml.safe_load(vcl("snapshot", "clone", "shop", "first", "test", "-o", "yaml"))
    assert manifest["spec"]["interfaces"] == [{"name": "lan"}]
    assert "'vcl start test' starts it" in vcl("snapshot", "clone", "shop", "first", "test")
    vcl("start", "test", "--wait")
    assert len(list(daemon.glob("state/images/test.root-*.qcow2"))) == 1
    assert vcl("snapshot", "delete", "shop", "first") == "snapshot shop/first deleted\n"
    assert "has no snapshot 'first'" in vcl("snapshot", "delete", "shop", "first", code=1)
    vcl("delete", "vm", "shop", "test", "--purge", "--yes")


def filled(image: Path, byte: int) -> bool:
    """Whether a disk begins with 64 KiB of it."""
    command = ["qemu-io", "-r", "-c", f"read -P {byte} 0 64k", image]
    return (
        "verification failed"
        not in subprocess.run(command, capture_output=True, check=True, text=True).stdout
    )


def fill(image: Path, byte: int) -> None:
    subprocess.run(["qemu-io", "-c", f"write -P {byte} 0 64k", image], check=True, stdout=subprocess.DEVNULL)


@pytest.mark.slow
def test_a_vm_comes_back_from_a_backup_as_itself_as_another_and_as_a_file(
    vcl: Any, daemon: Path, tmp_path: Path
) -> None:
    place, images = tmp_path / "nas", daemon / "state/images"
    target = "apiVersion: vcl/v1\nkind: BackupTarget\nmetadata: {name: nas}\n"
    (tmp_path / "nas.yaml").write_text(f"{target}spec: {{directory: {place}}}\n")
    (tmp_path / "shop.yaml").write_text(SHOP)
    vcl("apply", "-f", str(tmp_path / "nas.yaml"), "-f", str(tmp_path / "shop.yaml"))
    vcl("wait", "vm", "shop", "--for=condition=Ready")
    assert "vcl backup init" in vcl("backup", "create", "shop", code=1)
    assert vcl("backup", "init") == f"{place} takes backups\n"
    vcl("stop", "shop", "--wait")
    fill(images / "shop.root.qcow2", 1)
    assert "backed up shop/" in vcl("backup", "create", "shop")
    assert "1 backups, 1 blocks read, 0 damaged\n" in vcl("backup", "verify", "--deep")
    (block,) = place.glob("blocks/*/*")
    block.write_bytes(block.read_bytes()[:-1])
    told = vcl("backup", "verify", code=1)
    assert f"{block.relative_to(place)} is cut off; it is part of shop/" in told
    assert "the next backup of each of these VMs reads everything" in told
    assert "everything was read" in vcl("backup", "create", "shop", notes=True)
    assert "2 backups, 1 blocks read, 0 damaged\n" in vcl("backup", "verify", "--deep")
    fill(images / "shop.root.qcow2", 2)
    id, second = vcl("backup", "list", "shop", "-o", "name").splitlines()
    (place / f"backups/{second}.vcl").write_bytes(b"")
    listed, why = vcl("backup", "list", "-o", "name", code=1).splitlines()
    assert listed == id
    assert f"{second}.vcl is empty" in why
    assert "backed up shop/" in (third := vcl("backup", "create", "shop"))
    assert "2 backups deleted, 0 freed" in vcl("backup", "prune", second, third.split()[2].rstrip(":"))
    assert "Last backup:" in vcl("describe", "vm", "shop")
    vcl("backup", "restore", id, "--to", str(tmp_path / "shop.qcow2"))
    assert filled(tmp_path / "shop.qcow2", 1)
    told = vcl("backup", "restore", "shop", "--vm", "shop")
    assert "the disk root that it had stays as default/shop.root" in told
    assert "'vcl start other' starts it" in vcl("backup", "restore", id, "--vm", "other")
    vcl("start", "shop", "other", "--wait", "--timeout=60s")
    (restored,) = images.glob("shop.root-*")
    assert filled(restored, 1)
    assert filled(next(images.glob("other.root-*")), 1)
    assert filled(images / "shop.root.qcow2", 2)
    assert "shop runs" in vcl("backup", "restore", id, "--vm", "shop", code=1)
    vcl("delete", "vm", "shop", "other", "--purge", "--yes")
    assert vcl("backup", "list", "shop", "-o", "name", notes=True) == f"{id}\n", "it outlives its VM"
    assert "'shpo'" in vcl("backup", "list", "shpo", code=1)
    assert "1 backups deleted" in vcl("backup", "prune", id)
    assert "there are no backups yet" in vcl("backup", "list", notes=True)
