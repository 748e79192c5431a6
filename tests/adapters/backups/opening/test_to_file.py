"""A disk of a backup as a file that is whole or not there, or on a device that nobody else has."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.opening.to_file import to_file
from reconciler.adapters.backups.vcl_restore import Backup, Plain, RestoreError
from reconciler.sim.backups import SimDisk, SimTarget
from reconciler.testing.backups import ALONE, subject
from tests.adapters.file_systems import block_device

MIB = 1 << 20
CONTENT = (b"guest" * 1000).ljust(MIB, b"\0")


def restore_to(path: Path, content: bytes = CONTENT, tell=lambda share: None) -> None:
    target, disk = SimTarget(), SimDisk(MIB)
    disk.write(0, content)
    made = back_up(target, subject(), {"root": disk.snapshot("now")}, effort=ALONE)
    to_file(Backup(target, f"backups/{made.id}.vcl", Plain()), "root", target, path, tell)


def run(*words: object) -> str:
    return subprocess.run(list(map(str, words)), check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty working directory."""
    (tmp_path / "place").mkdir()
    monkeypatch.chdir(tmp_path / "place")
    return tmp_path / "place"


@pytest.fixture
def device(tmp_path: Path) -> Iterator[Path]:
    """With a file system."""
    if os.geteuid() != 0:
        pytest.skip("only root can make a block device")
    run("mkfs.ext4", "-q", "-F", tmp_path / "under", "4M")
    with block_device(tmp_path / "under") as made:
        yield made


@pytest.mark.parametrize("name", ["web.raw", "web.qcow2", "web-02:00.qcow2", "-web.qcow2"])
def test_a_file_of_any_name_is_its_owners_alone(place: Path, name: str) -> None:
    restore_to(Path(name))
    assert os.listdir(place) == [name]
    assert (place / name).stat().st_mode & 0o077 == 0
    (place / "expected").write_bytes(CONTENT)
    assert "identical" in run("qemu-img", "compare", place / name, place / "expected")


def test_a_conversion_that_fails_leaves_no_file(place: Path, tmp_path: Path, monkeypatch) -> None:
    failing = tmp_path / "qemu-img"
    failing.write_text('#!/bin/sh\nfor last; do :; done\necho half >"$last"\necho no space >&2\nexit 1\n')
    failing.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    with pytest.raises(RestoreError, match=r"cannot make web\.qcow2: .*no space"):
        restore_to(Path("web.qcow2"))
    assert os.listdir(place) == []


def test_the_conversion_is_half_of_the_progress(place: Path) -> None:
    told = []
    restore_to(Path("web.qcow2"), tell=told.append)
    assert told == sorted(told)
    assert (told[0], told[-1]) == (0.5, 1.0)


def test_without_qemu_img_a_qcow2_file_is_not_begun(place: Path, monkeypatch) -> None:
    monkeypatch.setenv("PATH", str(place))
    with pytest.raises(RestoreError, match="not installed; install it, or name a raw file"):
        restore_to(Path("web.qcow2"), tell=lambda share: pytest.fail("it has begun"))


def test_a_device_is_written_over(device: Path) -> None:
    restore_to(device)
    assert device.read_bytes()[:MIB] == CONTENT


def test_a_device_that_is_mounted_is_not(device: Path, place: Path) -> None:
    run("mount", "-o", "ro", device, place)
    try:
        with pytest.raises(RestoreError, match=f"{device} is in use"):
            restore_to(device)
    finally:
        run("umount", place)
    assert b"guest" not in device.read_bytes()


def test_nor_is_one_that_qemu_has_open(device: Path) -> None:
    command = ["qemu-io", "-f", "raw", device]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as qemu:
        assert qemu.stdout.read(8) == b"qemu-io>"
        with pytest.raises(RestoreError, match=f"{device} is in use"):
            restore_to(device)
    assert b"guest" not in device.read_bytes()


@pytest.mark.parametrize("name", ["web.raw", "web.qcow2"])
def test_files_of_like_names_stay(place: Path, name: str) -> None:
    others = [place / each for each in (f"{name}.partial", f".{name}.raw", f".{name}.raw.partial")]
    for other in others:
        other.write_text("mine")
    restore_to(Path(name))
    assert [other.read_text() for other in others] == ["mine"] * 3


@pytest.mark.parametrize("name", ["web.raw", "web.qcow2"])
def test_of_two_restores_to_one_name_the_first_to_end_is_there_whole(place: Path, name: str) -> None:
    def another(share: float) -> None:
        if not Path(name).exists():
            restore_to(Path(name))

    with pytest.raises(RestoreError, match=f"{name} exists already"):
        restore_to(Path(name), b"other" * 2000, another)
    assert os.listdir(place) == [name]
    (place / "expected").write_bytes(CONTENT)
    assert "identical" in run("qemu-img", "compare", name, "expected")


@pytest.mark.parametrize("name", ["web.raw", "web.qcow2"])
def test_a_link_to_nothing_stays(place: Path, name: str) -> None:
    (place / name).symlink_to("unmounted/web")
    with pytest.raises(RestoreError, match=f"{name} exists already"):
        restore_to(Path(name))
    assert (place / name).is_symlink()


def test_a_directory_that_is_not_there_is_named(place: Path) -> None:
    with pytest.raises(RestoreError, match=r"cannot make none/web\.raw: No such file or directory"):
        restore_to(Path("none/web.raw"))
