"""Single files out of a backup: its file systems stand in a directory, as root sees them."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.making.raw_file import RawFileSource
from reconciler.adapters.backups.opening import commands, mounting
from reconciler.adapters.backups.opening.commands import output_of
from reconciler.adapters.backups.opening.mounting import mounted
from reconciler.adapters.backups.opening.serving import BackedDisk
from reconciler.adapters.backups.vcl_restore import Backup, Plain
from reconciler.resources.errors import BackupError
from reconciler.sim.backups import SimTarget
from reconciler.testing.backups import ALONE, subject

MIB = 1 << 20
SECTOR = 512


@pytest.fixture(autouse=True)
def needs_root() -> None:
    if os.geteuid() != 0 or not Path("/dev/fuse").exists():
        pytest.skip("only root can mount, and QEMU needs FUSE")


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """In the end nothing is mounted, and no loop device has the medium that it got: other tests use the same
    devices, and the kernel numbers their media."""
    media: dict[Path, str] = {}

    def noting(*command: str) -> str:
        said = output_of(*command)
        if "--find" in command:
            number = Path("/sys/block", Path(said.strip()).name, "diskseq")
            media[number] = number.read_text()
        return said

    monkeypatch.setattr(mounting, "output_of", noting)
    (tmp_path / "place").mkdir()
    yield tmp_path / "place"
    assert str(tmp_path) not in Path("/proc/self/mounts").read_text(encoding="utf-8")
    assert media
    deadline = time.monotonic() + 30.0  # a device is let go when the last one who looks at it has closed it
    while kept := [number for number, ours in media.items() if number.read_text() == ours]:
        assert time.monotonic() < deadline, kept
        time.sleep(0.02)


def file_system(path: Path, words: str) -> bytes:
    """An ext4 with a file in it."""
    (path / "files").mkdir(parents=True)
    (path / "files" / "hosts").write_text(words, encoding="utf-8")
    image = path / "image"
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-d", path / "files", image, "8M"], check=True)
    return image.read_bytes()


def backed_up(image: Path) -> BackedDisk:
    target, source = SimTarget(), RawFileSource(str(image), "fs/1")
    made = back_up(target, subject(), {"root": source}, effort=ALONE)
    source.close()
    return BackedDisk(Backup(target, f"backups/{made.id}.vcl", Plain()), "root", target)


def test_a_disk_that_is_one_file_system_stands_in_the_directory_itself(tmp_path: Path, place: Path) -> None:
    image = tmp_path / "image"
    image.write_bytes(file_system(tmp_path / "one", "127.0.0.1"))
    with mounted(backed_up(image), place, pytest.fail) as found:
        assert found == [place]
        assert (place / "hosts").read_text(encoding="utf-8") == "127.0.0.1"
        with pytest.raises(OSError, match="Read-only"):
            (place / "hosts").write_text("changed", encoding="utf-8")
    assert list(place.iterdir()) == []


def test_root_needs_no_sbin_in_its_path_as_after_su_or_under_cron(tmp_path, place, monkeypatch) -> None:
    file_system(tmp_path, "127.0.0.1")
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    with mounted(backed_up(tmp_path / "image"), place, pytest.fail):
        assert (place / "hosts").read_text(encoding="utf-8") == "127.0.0.1"


def test_each_partition_has_a_directory_and_one_without_files_is_named(tmp_path: Path, place: Path) -> None:
    one, two = file_system(tmp_path / "one", "boot"), file_system(tmp_path / "two", "root")
    table, entries = bytearray(MIB), ((1, one), (9, bytes(MIB)), (10, two))
    for row, (start, content) in enumerate(entries):
        sectors = (start * MIB // SECTOR).to_bytes(4, "little") + (len(content) // SECTOR).to_bytes(
            4, "little"
        )
        table[446 + 16 * row : 462 + 16 * row] = bytes((0, 0, 0, 0, 0x83, 0, 0, 0)) + sectors
    table[510:512] = b"\x55\xaa"
    image, complaints = tmp_path / "image", list[str]()
    image.write_bytes(table + one + bytes(MIB) + two)
    with mounted(backed_up(image), place, complaints.append) as found:
        assert found == [place / "p1", place / "p3"]
        assert [(each / "hosts").read_text(encoding="utf-8") for each in found] == ["boot", "root"]
    assert [words[:3] for words in complaints] == ["p2:"]


def test_one_that_was_in_use_when_the_snapshot_was_taken_is_in_order(tmp_path: Path, place: Path) -> None:
    image, now = tmp_path / "image", tmp_path / "now"
    image.write_bytes(file_system(tmp_path / "one", "before"))
    subprocess.run(["mount", "-o", "loop", image, place], check=True)
    try:
        (place / "late").write_text("written", encoding="utf-8")
        os.sync()
        now.write_bytes(image.read_bytes())
    finally:
        subprocess.run(["umount", place], check=True)
    features = subprocess.run(["dumpe2fs", "-h", now], capture_output=True, text=True, check=True).stdout
    assert "needs_recovery" in features
    with mounted(backed_up(now), place, pytest.fail):
        assert (place / "late").read_text(encoding="utf-8") == "written"


def test_what_is_beneath_stays_mounted_when_a_person_has_unmounted_the_disk(
    tmp_path: Path, place: Path
) -> None:
    file_system(tmp_path, "127.0.0.1")
    subprocess.run(["mount", "-t", "tmpfs", "beneath", place], check=True)
    try:
        with mounted(backed_up(tmp_path / "image"), place, pytest.fail):
            subprocess.run(["umount", place], check=True)
        assert place.is_mount()
    finally:
        subprocess.run(["umount", place], check=False)


def test_a_disk_that_a_person_has_bound_to_another_place_leaves_both(tmp_path: Path, place: Path) -> None:
    file_system(tmp_path, "127.0.0.1")
    (other := tmp_path / "other").mkdir()
    with mounted(backed_up(tmp_path / "image"), place, pytest.fail):
        subprocess.run(["mount", "--bind", place, other], check=True)
    assert [*place.iterdir(), *other.iterdir()] == []


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP], ids=["is killed", "hangs"])
def test_nothing_is_left_of_a_qemu_that(number, tmp_path, place, monkeypatch) -> None:
    monkeypatch.setattr(mounting, "_END_SECONDS", 0.5)
    file_system(tmp_path, "127.0.0.1")
    with mounted(backed_up(tmp_path / "image"), place, pytest.fail):
        qemu = int(subprocess.check_output(["pgrep", "-P", str(os.getpid()), "qemu-storage"]))
        (scratch,) = re.findall(
            r"/var/tmp/vcl-backup-\w+(?=/disk)", Path(f"/proc/{qemu}/cmdline").read_text()
        )
        os.kill(qemu, number)
    assert not Path(scratch).exists()
    assert not Path(f"/proc/{qemu}").exists()


def test_a_missing_partx_is_not_taken_for_a_disk_without_partitions(tmp_path, monkeypatch) -> None:
    file_system(tmp_path, "127.0.0.1")
    for program in ("qemu-img", "qemu-storage-daemon", "umount"):
        (tmp_path / program).symlink_to(shutil.which(program))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(commands, "_SBIN", ())  # where some distributions have it
    with pytest.raises(BackupError, match="'partx'"), mounted(backed_up(tmp_path / "image"), tmp_path, print):
        pytest.fail("it is not there")


def test_a_disk_without_any_says_so(tmp_path: Path, place: Path) -> None:
    image = tmp_path / "image"
    image.write_bytes(os.urandom(MIB))
    with pytest.raises(BackupError, match="no file system"), mounted(backed_up(image), place, lambda _: None):
        pytest.fail("it is not there")
