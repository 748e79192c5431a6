"""A file that the disk does not give back is a damaged file: named, and stored anew, but never taken away."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.pruning import prune
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import Keyed, Plain
from reconciler.adapters.backups.verifying import mend, verify
from reconciler.resources.errors import BackupDamaged, TargetUnavailable
from reconciler.sim.backups import SimDisk
from reconciler.testing.backups import restored, subject
from tests.adapters.backups.bad_sectors import make_unreadable

MIB = 1 << 20
UNREADABLE = "cannot be read: Input/output error"


@pytest.fixture
def target(tmp_path: Path) -> Iterator[MountedTarget]:
    with closing(MountedTarget.make(tmp_path)) as made:
        yield made


@pytest.fixture
def disk() -> SimDisk:
    """Two blocks."""
    made = SimDisk(5 * MIB)
    made.write(0, os.urandom(5 * MIB))
    return made


def night(target: MountedTarget, disk: SimDisk, day: int, **options) -> str:
    return back_up(target, subject(day), {"root": disk.snapshot(f"day{day}")}, **options).id


def blocks(target: MountedTarget) -> list[Path]:
    return sorted(target.path.glob("blocks/*/*"))


@pytest.mark.parametrize("deep", [False, True])
def test_each_file_that_cannot_be_read_is_named_with_its_backups(target, disk, deep) -> None:
    first, second = night(target, disk, 0), night(target, disk, 1)
    bad = [f"backups/{second}.vcl", *(str(block.relative_to(target.path)) for block in blocks(target))]
    for file in (*bad, "vcl-restore"):
        make_unreadable(target.path / file)
    found = verify(target, deep=deep).damages
    assert [(each.file, each.why) for each in found] == [(file, UNREADABLE) for file in (*bad, "vcl-restore")]
    assert [each.backups for each in found] == [(second,), (first,), (first,), ()]


@pytest.mark.parametrize("key", [Plain(), Keyed(bytes(32))], ids=["plain", "encrypted"])
def test_the_next_backup_stores_such_a_block_anew_and_no_other(target, disk, key) -> None:
    first = night(target, disk, 0, key=key)
    bad, good = blocks(target)
    before = good.stat().st_ino
    make_unreadable(bad)
    mend(target, verify(target, key=key, deep=True).damages, key)
    second = night(target, disk, 1, key=key)
    assert restored(target, first, key=key) == restored(target, second, key=key) == disk.data
    assert good.stat().st_ino == before


def test_a_backup_that_meets_such_a_block_tells_it_and_the_next_mends_it(target, disk) -> None:
    first = night(target, disk, 0)
    for block in blocks(target):
        make_unreadable(block)
    with pytest.raises(BackupDamaged, match=UNREADABLE):
        night(target, disk, 1)
    assert restored(target, night(target, disk, 2)) == restored(target, first) == disk.data


@pytest.mark.parametrize("harm", [make_unreadable, lambda file: os.truncate(file, 100)], ids=["eio", "cut"])
def test_a_full_backup_builds_on_no_bad_block(target, disk, harm) -> None:
    night(target, disk, 0)
    harm(blocks(target)[0])
    assert restored(target, night(target, disk, 1, full=True)) == disk.data


def test_a_block_that_cannot_be_read_for_a_while_stays_in_its_place(target, disk) -> None:
    """So it is on a soft mount whose server is slow. Moved to damaged/, the next prune would remove it."""
    night(target, disk, 0)
    before = blocks(target)
    make_unreadable(before[0])
    (damage,) = verify(target, deep=True).damages
    mend(target, [damage])
    assert blocks(target) == before


def test_a_list_that_cannot_be_read_keeps_no_backup_from_being_made_and_all_blocks(target, disk) -> None:
    make_unreadable(target.path / f"backups/{night(target, disk, 0)}.vcl")
    second = night(target, disk, 1)
    assert restored(target, second) == disk.data
    with pytest.raises(BackupDamaged, match=f"no block can be removed: .* {UNREADABLE}"):
        prune(target, [second])
    assert len(blocks(target)) == 2


def test_no_file_is_blamed_when_the_whole_file_system_is_away(target, disk, monkeypatch) -> None:
    def no_server(handle: int) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    night(target, disk, 0)
    make_unreadable(blocks(target)[0])
    monkeypatch.setattr(os, "fstatvfs", no_server)
    with pytest.raises(TargetUnavailable, match="look at the file system"):
        verify(target)
