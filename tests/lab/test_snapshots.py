"""Snapshots of real guests: file systems in order, taken while the guest writes, and disks that go back to
them."""

from __future__ import annotations

import json
import random
import re
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from tests.lab.node import BIN
from tests.lab.test_rbd_disks import POOL

pytestmark = [pytest.mark.libvirt, pytest.mark.slow, pytest.mark.linux]

COUNT = {"name": "count", "size": "1Mi"}


@pytest.fixture
def files(tmp_path: Path) -> dict[str, Any]:
    """A disk with an ext4 file system, to which the guest adds a file a second."""
    image = tmp_path / "files.raw"
    image.write_bytes(bytes(32 << 20))
    subprocess.run(["mkfs.ext4", "-q", image], check=True)
    return {"name": "files", "source": {"import": str(image)}}


def newest(node: Any) -> int:
    """The last file that the guest told of."""
    return int((re.findall(r"vcl-guest: file (\d+)", node.console("web")) or ["0"])[-1])


def goes_on(node: Any) -> None:
    before = newest(node)
    node.until(lambda: newest(node) > before + 1, what="the guest writes files")


def boot(node: Any, files: dict[str, Any], **pool: str) -> None:
    node.boot("web", disks=[{**COUNT, **pool}, {**files, **pool}])
    node.until(lambda: newest(node) > 1, what="the guest writes files")
    node.until(lambda: node.condition("web", "AgentConnected").get("status") == "True", what="its agent")


def snapshots(node: Any) -> list[dict[str, Any]]:
    return list(json.loads(node.vcl("snapshot", "list", "web", "-o", "json").stdout)["items"])


def take(node: Any) -> range:
    """Take the snapshot `s`, and wait until the guest has more files than that; how many it can have."""
    node.until_printed("web", "vcl-guest: tick ")
    least = newest(node)
    assert node.vcl("snapshot", "create", "web", "s").stdout == "snapshot web/s taken: FilesystemConsistent\n"
    most = newest(node) + 1  # a file is there before the guest tells of it, and the freeze can come between
    node.until(lambda: newest(node) > most, what="the guest writes files")
    return range(least, most + 1)


def back_to(node: Any, kept: range) -> None:
    """The disks are those of the snapshot, which has so many files."""
    assert node.vcl("snapshot", "rollback", "web", "s", "--stop", timeout=120).returncode == 0
    node.until_printed("web", "vcl-guest: booted web", times=2)
    node.until(lambda: "vcl-guest: file " in node.console("web").rpartition("booted web")[2], what="files")
    after = node.console("web").rpartition("booted web")[2]
    first = int(re.findall(r"vcl-guest: file (\d+)", after)[0])
    assert first - 1 in kept
    assert int(re.findall(r"disk found (\d+)", after)[0]) > 0


def test_the_disks_of_a_guest_that_writes_are_in_order_at_its_snapshot(
    node: Any, files: dict[str, Any], tmp_path: Path
) -> None:
    node.start()
    boot(node, files)
    kept = take(node)
    (taken,) = snapshots(node)
    (path,) = [disk["path"] for disk in taken["disks"] if disk["name"] == "files"]
    subprocess.run(["qemu-img", "convert", "-O", "raw", path, tmp_path / "then.raw"], check=True)
    subprocess.run(["e2fsck", "-fn", tmp_path / "then.raw"], check=True)
    back_to(node, kept)


def test_a_uefi_guest_in_a_shared_directory_has_its_variables_in_its_snapshot(node: Any) -> None:
    node.start()
    (node.root / "nfs").mkdir()
    spec = {"type": "directory", "directory": {"path": str(node.root / "nfs"), "shared": True}}
    pool = {"apiVersion": "vcl/v1", "kind": "StoragePool", "metadata": {"name": "nfs"}, "spec": spec}
    node.write("nfs.yaml", json.dumps(pool))
    disks = [{**COUNT, "pool": "nfs"}]
    node.save("web", {"cpu": {"cores": 1}, "memory": "256Mi", "firmware": "uefi", "disks": disks})
    node.until_phase("web", "Running")
    told = node.vcl("snapshot", "create", "web", "s")
    assert told.returncode == 0, told.stderr
    paths = {disk["name"]: disk["path"] for disk in snapshots(node)[0]["disks"]}
    assert set(paths) == {"count", "nvram"}
    subprocess.run(["qemu-img", "convert", "-O", "raw", paths["nvram"], node.root / "then.fd"], check=True)
    assert (node.root / "then.fd").read_bytes()[40:44] == b"_FVH"
    node.until_phase("web", "Running")


@pytest.mark.ceph
def test_a_guest_on_ceph_goes_back_to_a_snapshot(node: Any, files: dict[str, Any], private_ceph: Any) -> None:
    node.start()
    node.write("ceph.yaml", POOL.format(conf=private_ceph.conf))
    boot(node, files, pool="ceph")
    back_to(node, take(node))
    told = node.vcl("snapshot", "clone", "web", "s", "copy")
    assert told.returncode == 0, told.stderr
    assert node.vcl("start", "copy", "--wait").returncode == 0
    refused = node.vcl("snapshot", "delete", "web", "s")
    assert "are built on snapshot 's'" in refused.stderr
    for vm in ("copy", "web"):
        assert node.vcl("delete", "vm", vm, "--purge", "--yes").returncode == 0
    node.until(lambda: not node.get("vm", "web"), what="its disks are in the trash")


def test_a_guest_goes_on_whenever_vcld_is_killed_in_the_middle(node: Any, files: dict[str, Any]) -> None:
    seed = random.SystemRandom().randrange(10**6)
    print(f"seed {seed}")
    chance = random.Random(seed)
    node.start()
    boot(node, files)
    for _ in range(6):
        asking = node.hold(BIN / "vcl", "snapshot", "create", "web", "--socket", str(node.socket))
        time.sleep(chance.uniform(0.1, 0.8))
        node.end(signal.SIGKILL)
        asking.wait(30)
        node.start()
        goes_on(node)
        node.until(lambda: not node.claim("web").get("stilled"), what="the records say so")
    assert node.vcl("snapshot", "create", "web", "last").returncode == 0
    assert "last" in [each["name"] for each in snapshots(node)]
