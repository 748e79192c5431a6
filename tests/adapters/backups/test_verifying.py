"""Any flipped byte is found and named, with the backups that need the file."""

from __future__ import annotations

import itertools
import os
from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.pruning import YOUNG, prune
from reconciler.adapters.backups.verifying import Verified, mend, verify
from reconciler.sim.backups import SimDisk, SimTarget
from reconciler.testing.backups import ALONE, prepared, restored, subject

MIB = 1 << 20


def made() -> tuple[SimTarget, list[str]]:
    """Two days of a small disk."""
    target, disk = prepared(), SimDisk(9 * MIB)
    disk.write(0, b"text that can be compressed " * 9000)
    disk.write(5 * MIB, os.urandom(9000))
    first = back_up(target, subject(0), {"root": disk.snapshot("a")}, effort=ALONE)
    disk.write(100, b"other")
    second = back_up(target, subject(1), {"root": disk.snapshot("b")}, effort=ALONE)
    return target, [first.id, second.id]


TARGET, IDS = made()


@pytest.mark.parametrize("deep", [False, True])
def test_what_is_whole_is_told_as_such(deep: bool) -> None:
    found = verify(TARGET, deep=deep)
    assert (found.backups, found.sealed, found.blocks, found.damages) == (2, 0, 3, ())


@settings(max_examples=200)
@given(st.sampled_from(sorted(TARGET.files)), st.integers(0, 1 << 30), st.integers(1, 255))
def test_any_flipped_byte_is_found_and_named(file: str, at: int, bits: int) -> None:
    target = SimTarget(files=dict(TARGET.files))
    target.flip(file, at, bits)
    damage, *others = verify(target, deep=True, effort=ALONE).damages
    if file == "SHA256SUMS":
        assert all(file in each.why for each in (damage, *others))
        return
    assert (damage.file, others) == (file, [])
    if file.startswith("backups/"):
        assert damage.backups == (file.removeprefix("backups/").removesuffix(".vcl"),)
    elif file.startswith("blocks/"):
        assert damage.backups
        assert set(damage.backups) <= set(IDS)


def test_what_the_disk_still_has_is_mended_by_the_next_backup() -> None:
    target, disk = prepared(), SimDisk(5 * MIB)
    disk.write(0, os.urandom(5 * MIB))
    made = [back_up(target, subject(day), {"root": disk.snapshot(f"day{day}")}).id for day in range(2)]
    target.flip(next(name for name in target.files if name.startswith("blocks/")), 1000)
    found = verify(target, deep=True)
    assert found.damages[0].backups == tuple(made)
    mend(target, found.damages)
    assert "had damages" in back_up(target, subject(2), {"root": disk.snapshot("now")}).remark
    assert verify(target, deep=True).damages == ()
    assert restored(target, made[0]) == disk.data


@pytest.mark.parametrize("deep", [False, True])
def test_a_missing_block_is_named_with_its_backups(deep: bool) -> None:
    target = SimTarget(files=dict(TARGET.files))
    block = min(name for name in target.files if name.startswith("blocks/"))
    target.remove(block)
    (damage,) = verify(target, deep=deep).damages
    assert (damage.file, damage.why) == (block, "is missing")


def test_an_empty_block_is_found_without_reading_it() -> None:
    target = SimTarget(files=dict(TARGET.files))
    block = min(name for name in target.files if name.startswith("blocks/"))
    target.write(block, ())
    (damage,) = verify(target).damages
    assert (damage.file, damage.why) == (block, "is empty")


def verified_beside_a_prune(files: dict, going: list[str], deep: bool) -> Iterator[Verified]:
    """Once for each step of the check before which a prune can come."""
    for moment in itertools.count():
        target, steps = SimTarget(files=dict(files), now=YOUNG + 1), itertools.count(-moment)
        target.before = lambda _, target=target, steps=steps: next(steps) == 0 and prune(target, going)
        found = verify(target, deep=deep, effort=ALONE)
        if next(steps) <= 0:
            return
        yield found


@pytest.mark.parametrize("deep", [False, True])
@pytest.mark.parametrize("going", [IDS[:1], IDS[1:], IDS], ids=["first", "last", "both"])
def test_what_is_pruned_meanwhile_is_neither_damaged_nor_without_its_key(going, deep) -> None:
    found = verified_beside_a_prune(TARGET.files, going, deep)
    assert {(each.sealed, each.damages) for each in found} == {(0, ())}


def test_blocks_that_a_prune_puts_back_meanwhile_are_not_missing() -> None:
    left = SimTarget(files=dict(TARGET.files))
    for file in [name for name in left.files if name.startswith("blocks/")]:
        left.move(file, f"aside/killed.{file.rpartition('/')[2]}")
    assert {each.damages for each in verified_beside_a_prune(left.files, [], deep=False)} == {()}


@pytest.mark.parametrize("how", ["missing", "flipped"])
def test_a_block_that_is_whole_again_at_the_end_of_a_long_check_stays(how: str) -> None:
    target, disk = prepared(), SimDisk(MIB)
    disk.write(0, os.urandom(MIB))
    back_up(target, subject(0), {"root": disk.snapshot("a")})
    (block,) = (name for name in target.files if name.startswith("blocks/"))
    target.remove(block) if how == "missing" else target.flip(block, 1000)
    slow = verify(target, deep=True)
    mend(target, verify(target, deep=True).damages)  # on another host
    mended = back_up(target, subject(1), {"root": disk.snapshot("b")})
    mend(target, slow.damages)
    assert restored(target, mended.id) == disk.data
