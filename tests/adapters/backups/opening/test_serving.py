"""A disk of a backup, read through NBD by those who will read it so."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.backups.making import lists
from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.opening.serving import BackedDisk, serving
from reconciler.adapters.backups.vcl_restore import Backup, Plain
from reconciler.adapters.disks.nbd import NbdReader
from reconciler.resources.errors import ImageInvalid, TargetUnavailable
from reconciler.sim.backups import SimDisk, SimTarget
from reconciler.testing.backups import ALONE, subject

MIB = 1 << 20


class Served:
    def __init__(self, socket: Path) -> None:
        self.socket = socket
        self.data = os.urandom(5 * MIB) + bytes(9 * MIB) + os.urandom(MIB + 512)
        self.target, self.complaints = SimTarget(), list[str]()
        disk = SimDisk(len(self.data))
        disk.write(0, self.data)
        made = back_up(self.target, subject(), {"root": disk.snapshot("now")}, effort=ALONE)
        self.disk = BackedDisk(Backup(self.target, f"backups/{made.id}.vcl", Plain()), "root", self.target)


@pytest.fixture
def served(tmp_path: Path) -> Iterator[Served]:
    world = Served(tmp_path / "nbd")
    with serving(world.disk, world.socket, world.complaints.append):
        yield world


def test_any_bytes_can_be_read_over_several_connections(served: Served) -> None:
    readers = [NbdReader(served.socket, patience=5) for _ in range(3)]
    for reader in readers:
        assert reader.size == len(served.data)
        for at, length in ((0, 1), (4 * MIB - 3, 7), (5 * MIB - 9, 2 * MIB), (len(served.data) - 5, 5)):
            assert reader.read(at, length) == served.data[at : at + length]
        reader.close()


def test_of_a_long_list_the_right_part_is_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lists, "_PART", 1)
    world = Served(tmp_path / "nbd")
    for at in (5 * MIB - 9, 0, len(world.data) - MIB, 7 * MIB, 4 * MIB):
        assert world.disk.read(at, MIB) == world.data[at : at + MIB]


def test_qemu_reads_it_and_cannot_write(served: Served, tmp_path: Path) -> None:
    url = f"nbd+unix:///?socket={served.socket}"
    subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "raw", url, tmp_path / "copy"], check=True)
    assert (tmp_path / "copy").read_bytes() == served.data
    writing = ["qemu-io", "-f", "raw", "-c", "write 0 512", url]
    assert subprocess.run(writing, capture_output=True, check=False).returncode


def test_a_damaged_block_is_an_error_of_the_disk_and_is_named(served: Served) -> None:
    file = next(name for name in served.target.files if name.startswith("blocks/"))
    served.target.files[file] = (b"", served.target.files[file][1])
    reader = NbdReader(served.socket, patience=5)
    with pytest.raises(ImageInvalid, match="error 5"):
        reader.read(0, 5 * MIB)
    assert file in served.complaints[0]
    assert reader.read(6 * MIB, 5) == bytes(5)
    reader.close()


def test_a_target_that_is_away_is_an_error_of_the_disk_until_it_is_back(served: Served) -> None:
    def away(step: str) -> None:
        raise TargetUnavailable("/mnt/nas: Stale file handle")

    reader = NbdReader(served.socket, patience=5)
    served.target.before = away
    with pytest.raises(ImageInvalid, match="error 5"):
        reader.read(0, 512)
    assert served.complaints == ["/mnt/nas: Stale file handle"]
    served.target.before = lambda step: None
    assert reader.read(0, 512) == served.data[:512]
    reader.close()
