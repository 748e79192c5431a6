"""The commands that `vcl import` tells for disks outside Ceph, run in a shell. Proxmox's host is this
machine: `ssh`, `pvesm` and `lvchange` are scripts."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from reconciler.domainxml.adopting.adopt import Places
from reconciler.importing.proxmox.config import parse_config
from reconciler.importing.proxmox.guests import convert_all
from reconciler.importing.proxmox.storage import parse_storages
from reconciler.resources.infrastructure import DirectoryPool, PoolType, RbdPool, StoragePoolSpec

STORAGES = parse_storages(
    "lvmthin: lvm\n\ndir: local\n\nrbd: ceph\n\tpool vms\n\tnamespace pve\n", "storage.cfg"
)
DATA = bytes(range(256)) * 4096
SCRIPTS = {
    "ssh": 'sh -c "$2" | head -c "${BREAKS_AT:-1G}"; [ "${PIPESTATUS[0]}$BREAKS_AT" = 0 ]',
    "pvesm": 'ls -d "$STORED/${2#*:}"',
    "lvchange": "echo activated",
}


@pytest.fixture
def stored(tmp_path: Path) -> Path:
    """Where Proxmox has its volumes."""
    (tmp_path / "the volumes").mkdir()
    return tmp_path / "the volumes"


@pytest.fixture
def pool(tmp_path: Path) -> Path:
    (tmp_path / "the pool").mkdir()
    return tmp_path / "the pool"


@pytest.fixture
def copy(tmp_path: Path, stored: Path, pool: Path) -> Callable[..., bool]:
    """Runs the command that is told for these lines of a guest; whether it succeeds."""
    for name, text in SCRIPTS.items():
        (tmp_path / name).write_text(f"#!/usr/bin/env bash\n{text}\n")
        (tmp_path / name).chmod(0o755)
    files = StoragePoolSpec(type=PoolType.DIRECTORY, directory=DirectoryPool(path=str(pool)))

    def run(lines: str, into: StoragePoolSpec = files, **more: str) -> bool:
        config = parse_config(f"name: web\n{lines}\n", "100.conf")
        vm = convert_all([config], STORAGES, Places(pools={"default": into}), kept=False).manifests[-1]
        (command,) = [line for each in vm.remarks for line in each.splitlines()[1:]]
        env = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}", "STORED": str(stored), **more}
        done = subprocess.run(["bash", "-c", command], env=env, stdin=subprocess.DEVNULL, timeout=300)
        return done.returncode == 0

    return run


@pytest.mark.parametrize("volume", ["lvm:vm-100-disk-1", "local:disk.raw", "local:a $(exit);'b.raw"])
def test_a_disk_arrives_whole(copy: Any, stored: Path, pool: Path, volume: str) -> None:
    (stored / volume.partition(":")[2]).write_bytes(DATA)
    assert copy(f"virtio1: {volume}")
    assert {file.name: file.read_bytes() for file in pool.iterdir()} == {"web.virtio1.raw": DATA}


@pytest.mark.libvirt
def test_a_qcow2_is_unpacked_and_leaves_nothing_behind(copy: Any, stored: Path, pool: Path) -> None:
    (stored / "a.qcow2.raw").write_bytes(DATA)
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", "a.qcow2.raw", "a.qcow2"], cwd=stored, check=True)
    (stored / "a.qcow2.raw").write_text("somebody's")
    assert copy("virtio1: local:a.qcow2")
    assert (pool / "web.virtio1.raw").read_bytes() == DATA
    assert sorted(os.listdir(stored)) == ["a.qcow2", "a.qcow2.raw"]
    assert (stored / "a.qcow2.raw").read_text() == "somebody's"


def test_uefi_variables_are_cut_to_their_size(copy: Any, stored: Path, pool: Path) -> None:
    (stored / "vars").write_bytes(DATA)
    assert copy("bios: ovmf\nefidisk0: lvm:vars,efitype=4m")
    assert (pool / "web.nvram.raw").read_bytes() == DATA[:540672]


@pytest.mark.parametrize("lines", ["virtio1: lvm:a", "virtio1: local:a", "bios: ovmf\nefidisk0: lvm:a"])
def test_a_copy_that_fails_is_no_disk_and_can_be_made_again(
    copy: Any, stored: Path, pool: Path, lines: str
) -> None:
    assert not copy(lines)
    (stored / "a").write_bytes(DATA)
    assert not copy(lines, BREAKS_AT="4096")
    assert list(pool.glob("*.raw")) == []
    assert copy(lines)
    assert [file.suffix for file in pool.iterdir()] == [".raw"]


def test_a_second_copy_leaves_what_the_guest_has_written_since(copy: Any, stored: Path, pool: Path) -> None:
    (stored / "a").write_bytes(DATA)
    (pool / "web.virtio1.raw").write_text("newer")
    assert not copy("virtio1: local:a")
    assert {file.name: file.read_text() for file in pool.iterdir()} == {"web.virtio1.raw": "newer"}


@pytest.mark.ceph
def test_all_that_holds_in_a_ceph_pool(copy: Any, stored: Path, private_ceph: Any) -> None:
    conf = str(private_ceph.conf)

    def rbd(*words: str) -> bytes:
        return subprocess.run(["rbd", "-c", conf, *words], check=True, stdout=subprocess.PIPE).stdout

    rbd("namespace", "create", "vms/pve")
    into = StoragePoolSpec(type=PoolType.RBD, rbd=RbdPool(pool="vms", namespace="pve"))
    (stored / "a").write_bytes(DATA)
    assert not copy("virtio1: local:a", into, CEPH_CONF=conf, BREAKS_AT="4096")
    assert rbd("ls", "vms/pve").split() == []
    assert copy("virtio1: local:a", into, CEPH_CONF=conf)
    (stored / "a").write_text("older")
    assert not copy("virtio1: local:a", into, CEPH_CONF=conf)
    assert rbd("export", "vms/pve/web.virtio1", "-") == DATA
    assert copy("bios: ovmf\nefidisk0: ceph:web.virtio1,efitype=4m", into, CEPH_CONF=conf)
    assert rbd("export", "vms/pve/web.nvram", "-") == DATA[:540672]
    assert rbd("ls", "vms/pve").split() == [b"web.nvram", b"web.virtio1"]
