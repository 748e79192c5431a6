"""Whatever happens to a disk between backups, each of them restores it byte for byte."""

from __future__ import annotations

import os
import random
import threading
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.making.meter import Effort
from reconciler.adapters.backups.making.raw_file import RawFileSource
from reconciler.adapters.backups.target import MountedTarget
from reconciler.ports.backups import Progress
from reconciler.resources.errors import (
    BackupDamaged,
    BackupStopped,
    InvalidInput,
    NoSpace,
    PoolUnavailable,
    SourceDiffers,
)
from reconciler.sim.backups import SimDisk, SimTarget
from reconciler.testing.backups import ALONE, restored, subject

MIB = 1 << 20
GRAIN = 4 << 10


def live(disk: SimDisk, chance: random.Random) -> None:
    """A day of a disk's life."""
    for _ in range(chance.randrange(6)):
        size = len(disk.data)
        at, length = chance.randrange(size), chance.choice((1, 512, 4096, 70_000, 5 * MIB))
        length = min(length, size - at)
        match chance.randrange(5):
            case 0:
                disk.discard(at, length)
            case 1:
                disk.resize(chance.randrange(1, 14 * MIB))
            case 2:
                disk.write(at, bytes(length))
            case _:
                disk.write(at, chance.randbytes(length))


@pytest.mark.slow
@settings(max_examples=3)
@given(seed=st.integers(0, 1 << 32))
def test_a_full_backup_and_thirty_increments_restore_byte_for_byte(seed: int) -> None:
    chance = random.Random(seed)
    target, disk = SimTarget(), SimDisk(9 * MIB + 512)
    disk.write(0, chance.randbytes(5 * MIB))
    made = []
    for day in range(31):
        source = disk.snapshot(f"day{day}")
        done = back_up(target, subject(day), {"root": source}, effort=ALONE)
        made.append((done.id, bytes(disk.data)))
        assert done.remark == ""
        if chance.random() < 0.3:
            disk.remove_snapshot(f"day{day}")  # then the next one has to compare
        live(disk, chance)
    for id, data in made:
        assert restored(target, id) == data


def test_a_small_change_costs_little() -> None:
    target, disk = SimTarget(), SimDisk(64 * MIB)
    disk.write(0, os.urandom(32 * MIB))
    back_up(target, subject(0), {"root": disk.snapshot("a")})
    disk.write(5 * MIB, os.urandom(GRAIN))
    disk.write(20 * MIB, os.urandom(GRAIN))
    source = disk.snapshot("b")
    done = back_up(target, subject(1), {"root": source})
    assert done.stored < 2 * GRAIN + 200
    assert done.read < 2 * GRAIN + 17 * 65536  # and the sample of what did not change


def test_an_unchanged_disk_whose_snapshot_is_gone_is_compared_and_not_stored() -> None:
    target, disk = SimTarget(), SimDisk(16 * MIB)
    disk.write(MIB, os.urandom(9 * MIB))
    back_up(target, subject(0), {"root": disk.snapshot("a")})
    disk.remove_snapshot("a")
    disk.write(6 * MIB, b"one change")
    done = back_up(target, subject(1), {"root": disk.snapshot("b")})
    assert done.stored < 2 * GRAIN


def test_equal_bytes_of_two_vms_are_stored_once() -> None:
    target, data = SimTarget(), os.urandom(8 * MIB)
    for number, vm in enumerate(("web1", "web2")):
        disk = SimDisk(8 * MIB, image=f"sim:{vm}")
        disk.write(0, data)
        done = back_up(target, subject(vm=vm), {"root": disk.snapshot("a")})
        assert (done.stored > 8 * MIB) is (number == 0)


def test_all_disks_of_a_vm_are_in_one_backup() -> None:
    target = SimTarget()
    disks = {name: SimDisk(5 * MIB, image=f"sim:{name}") for name in ("root", "data", "empty")}
    for name in ("root", "data"):
        disks[name].write(100, name.encode() * 1000)
    done = back_up(target, subject(), {name: disk.snapshot("a") for name, disk in disks.items()})
    for name, disk in disks.items():
        assert restored(target, done.id, name) == disk.data


def test_an_image_of_the_same_name_that_is_another_one_is_read_whole() -> None:
    target = SimTarget()
    for day, image in enumerate(("sim:old", "sim:new")):
        disk = SimDisk(4 * MIB, image=image)
        disk.write(0, image.encode())
        done = back_up(target, subject(day), {"root": disk.snapshot("a")})
        assert restored(target, done.id) == disk.data


def test_a_change_that_the_storage_forgets_is_found_and_makes_the_next_one_full() -> None:
    target, disk = SimTarget(), SimDisk(8 * MIB)
    disk.write(0, os.urandom(8 * MIB))
    first = back_up(target, subject(0), {"root": disk.snapshot("a")})
    before = bytes(disk.data)
    disk.forgets = True
    disk.write(0, os.urandom(8 * MIB))
    with pytest.raises(SourceDiffers, match="it reads everything"):
        back_up(target, subject(1), {"root": disk.snapshot("b")})
    done = back_up(target, subject(2), {"root": disk.snapshot("c")})
    assert "did not agree" in done.remark
    assert restored(target, done.id) == disk.data
    assert restored(target, first.id) == before
    disk.forgets = False
    disk.write(0, b"more")
    assert back_up(target, subject(3), {"root": disk.snapshot("d")}).remark == ""


def test_a_damaged_block_that_a_backup_meets_is_told_and_mended_by_the_next() -> None:
    target, disk = SimTarget(), SimDisk(4 * MIB)
    disk.write(0, os.urandom(4 * MIB))
    first = back_up(target, subject(0), {"root": disk.snapshot("a")})
    (block,) = [name for name in target.files if name.startswith("blocks/")]
    target.flip(block, 1000)
    with pytest.raises(BackupDamaged, match=f"{block} is damaged"):
        back_up(target, subject(1), {"root": disk.snapshot("b")})
    done = back_up(target, subject(2), {"root": disk.snapshot("c")})
    assert restored(target, done.id) == restored(target, first.id) == disk.data


def test_a_damaged_list_makes_the_next_backup_full() -> None:
    target, disk = SimTarget(), SimDisk(4 * MIB)
    disk.write(0, b"data")
    first = back_up(target, subject(0), {"root": disk.snapshot("a")})
    target.flip(f"backups/{first.id}.vcl", -20)
    done = back_up(target, subject(1), {"root": disk.snapshot("b")})
    assert f"backups/{first.id}.vcl is damaged" in done.remark
    assert restored(target, done.id) == disk.data


def test_a_full_target_is_told_and_the_next_run_goes_on_with_what_is_there() -> None:
    target, disk = SimTarget(), SimDisk(16 * MIB)
    disk.write(0, os.urandom(4 * MIB))
    first = back_up(target, subject(0), {"root": disk.snapshot("a")})
    before = bytes(disk.data)
    disk.write(4 * MIB, os.urandom(12 * MIB))
    target.room = 9 * MIB
    with pytest.raises(NoSpace, match="free some space"):
        back_up(target, subject(1), {"root": disk.snapshot("b")})
    assert restored(target, first.id) == before
    target.room = 5 * MIB  # the rest fits
    done = back_up(target, subject(2), {"root": disk.snapshot("c")})
    assert restored(target, done.id) == disk.data


def test_a_source_that_fails_ends_the_backup_and_nothing_else(tmp_path: Path) -> None:
    image = tmp_path / "image"
    image.write_bytes(os.urandom(9 * MIB))
    source = RawFileSource(str(image), "file:1")
    os.truncate(image, MIB)
    target = SimTarget()
    with pytest.raises(PoolUnavailable, match="has become shorter"):
        back_up(target, subject(), {"root": source})
    source.close()
    assert not [name for name in target.files if not name.startswith("blocks/")]


def test_it_can_be_given_up() -> None:
    stop, seen = threading.Event(), list[Progress]()

    def progress(now: Progress) -> None:
        seen.append(now)
        stop.set()

    target, disk = SimTarget(), SimDisk(80 * MIB)
    disk.write(0, os.urandom(80 * MIB))
    with pytest.raises(BackupStopped):
        back_up(target, subject(), {"root": disk.snapshot("a")}, effort=Effort(stop=stop, progress=progress))
    assert seen[0].total == 80 * MIB
    assert 0 < seen[0].done < 80 * MIB
    assert not target.names("backups")


def test_the_bandwidth_can_be_limited() -> None:
    target, disk, seen = SimTarget(), SimDisk(8 * MIB), list[Progress]()
    disk.write(0, os.urandom(8 * MIB))
    effort = Effort(bandwidth=16 * MIB, progress=seen.append)
    back_up(target, subject(), {"root": disk.snapshot("a")}, effort=effort)
    assert seen[-1].done == 8 * MIB
    assert seen[-1].rate <= 8 * MIB / 0.25 * 1.1


def test_a_name_that_leads_elsewhere_is_refused() -> None:
    for vm in ("", "..", "a/b"):
        with pytest.raises(InvalidInput):
            back_up(SimTarget(), subject(vm=vm), {})


@pytest.mark.slow
def test_a_raw_file_is_backed_up_into_a_real_directory_and_stays_sparse(tmp_path: Path) -> None:
    image, place = tmp_path / "image", tmp_path / "target"
    place.mkdir()
    with image.open("wb") as file:
        file.truncate(300 * MIB)
        file.seek(7 * MIB)
        file.write(os.urandom(MIB))
    target = MountedTarget.make(place)
    for day in range(2):
        source = RawFileSource(str(image), "file:1")
        done = back_up(target, subject(day), {"root": source})
        source.close()
        assert done.read <= 5 * MIB
        assert restored(target, done.id) == image.read_bytes()
        with image.open("r+b") as file:
            file.seek(7 * MIB + 5)
            file.write(b"changed")
    assert done.stored < 2 * GRAIN
    target.close()
