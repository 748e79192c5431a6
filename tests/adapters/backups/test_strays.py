"""Files of others in a directory of backups are in nobody's way, and stay."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.pruning import prune
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import backups
from reconciler.adapters.backups.verifying import verify
from reconciler.sim.backups import SimDisk
from reconciler.testing.backups import restored, subject

DATA = os.urandom(4096)


@pytest.fixture
def target(tmp_path: Path) -> Iterator[MountedTarget]:
    """With two backups of one block."""
    disk = SimDisk(len(DATA))
    disk.write(0, DATA)
    with closing(MountedTarget.make(tmp_path)) as made:
        for day in range(2):
            back_up(made, subject(day), {"root": disk.snapshot(f"day{day}")})
        yield made


@pytest.mark.parametrize("name", [".DS_Store", "._old.vcl", ".nfs000000000123", "@eaDir/index"])
def test_what_a_nas_or_a_mac_leaves_in_each_directory_is_let_alone(target, name) -> None:
    first, second = backups(target)
    (target.path / "aside").mkdir()
    strays = [directory / name for directory, _, _ in target.path.walk()]
    for stray in strays:
        stray.parent.mkdir(exist_ok=True)
        stray.write_text("not of vcl")
        os.utime(stray, (0, 0))
    assert backups(target) == [first, second]
    assert prune(target, [first]).blocks == 0
    found = verify(target, deep=True)
    assert (found.backups, found.blocks, found.damages) == (1, 1, ())
    assert restored(target, second) == DATA
    assert all(stray.exists() for stray in strays)


@pytest.mark.parametrize("directory", ["backups", "backups/web1", "blocks"])
def test_a_note_of_a_person_is_in_nobodys_way(target, directory) -> None:
    ids, note = backups(target), target.path / directory / "notes.txt"
    note.write_text("the key is in the safe")
    prune(target, [])
    assert (backups(target), verify(target).damages) == (ids, ())
    assert note.exists()


def test_backups_whose_directory_a_person_has_hidden_keep_their_blocks(target) -> None:
    (target.path / "backups/web1").rename(target.path / "backups/.web1")
    (block,) = target.path.glob("blocks/*/*")
    os.utime(block, (0, 0))
    prune(target, [])
    assert block.exists()
