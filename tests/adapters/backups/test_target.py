"""A mounted directory keeps the contract of places for backups, and is never taken for another one."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.backups.target import MountedTarget
from reconciler.ports.backups import BackupTarget
from reconciler.resources.errors import NoSpace, TargetUnavailable
from reconciler.testing.backup_target_contract import BackupTargetContract
from tests.adapters.file_systems import mounted


class TestMounted(BackupTargetContract):
    @pytest.fixture
    def target(self, tmp_path: Path) -> Iterator[BackupTarget]:
        made = MountedTarget.make(tmp_path)
        yield made
        made.close()


def test_an_empty_directory_is_no_target_until_it_is_prepared(tmp_path: Path) -> None:
    with pytest.raises(TargetUnavailable, match="mount it"):
        MountedTarget(tmp_path)
    MountedTarget.make(tmp_path).close()
    MountedTarget(tmp_path).close()


def test_a_directory_with_other_files_is_not_taken(tmp_path: Path) -> None:
    (tmp_path / "thesis.txt").write_text("mine")
    with pytest.raises(TargetUnavailable, match="other files"):
        MountedTarget.make(tmp_path)


def test_a_directory_that_is_not_there_is_told(tmp_path: Path) -> None:
    with pytest.raises(TargetUnavailable, match="No such file"):
        MountedTarget.make(tmp_path / "nowhere")


def test_preparing_it_again_changes_nothing(tmp_path: Path) -> None:
    MountedTarget.make(tmp_path).close()
    (tmp_path / "vcl-restore").write_text("an older one")
    MountedTarget.make(tmp_path).close()
    assert (tmp_path / "vcl-restore").read_text() == "an older one"


def test_it_explains_itself(tmp_path: Path) -> None:
    MountedTarget.make(tmp_path).close()
    subprocess.run(["sha256sum", "--quiet", "-c", "SHA256SUMS"], cwd=tmp_path, check=True)
    assert "python3 vcl-restore ." in (tmp_path / "README.txt").read_text()


def test_a_directory_that_is_removed_meanwhile_takes_nothing(tmp_path: Path) -> None:
    place = tmp_path / "target"
    place.mkdir()
    target = MountedTarget.make(place)
    shutil.rmtree(place)
    place.mkdir()  # as the empty directory below a mount
    with pytest.raises(TargetUnavailable):
        target.write("blocks/ab/one", (b"hello",))
    assert os.listdir(place) == []


@pytest.fixture
def small(tmp_path: Path) -> Iterator[Path]:
    """A real file system with room for 64 KiB."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", tmp_path], check=True)
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


def test_a_full_disk_is_told_with_a_cure_and_keeps_no_half_files(small: Path) -> None:
    target = MountedTarget.make(small)
    with pytest.raises(NoSpace, match="prune backups"):
        target.write("blocks/ab/one", [bytes(4096)] * 100)
    assert target.names("partial") == []
    target.write("blocks/ab/one", (b"hello",))
    target.close()


def test_a_file_system_of_this_host_alone_needs_no_patience(small: Path) -> None:
    target = MountedTarget.make(small)
    assert target.patience == 0.0
    target.close()


def test_nor_does_btrfs_whose_files_have_device_numbers_that_no_mount_has(tmp_path: Path) -> None:
    with mounted("btrfs", tmp_path) as place:
        target = MountedTarget.make(place)
        target.close()
    assert target.patience == 0.0


@pytest.mark.parametrize("name", [b"B\xfccher", "a\u2028b".encode()])
def test_the_names_of_other_mounts_do_not_matter(tmp_path: Path, name: bytes) -> None:
    script = 'mkdir "$1" here && mount -t tmpfs a "$1" && mount -t tmpfs b here && "$2" -c "$3"'
    code = f"from {MountedTarget.__module__} import *; print(MountedTarget.make(Path('here')).patience)"
    apart = ["unshare", "--mount", "sh", "-c", script, "sh", name, sys.executable, code]
    assert subprocess.check_output(apart, cwd=tmp_path, timeout=60) == b"0.0\n"
