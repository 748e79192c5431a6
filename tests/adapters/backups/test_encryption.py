"""With a key file nobody reads a backup without it, and a wrong key is told as such."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.pruning import YOUNG, prune
from reconciler.adapters.backups.vcl_restore import Backup, Keyed, Plain, RestoreError, read_key
from reconciler.adapters.backups.verifying import mend, verify
from reconciler.resources.errors import BackupDamaged
from reconciler.sim.backups import SimDisk, SimTarget
from reconciler.testing.backups import prepared, restored, subject

pytest.importorskip("cryptography")

MIB = 1 << 20
KEY, OTHER = Keyed(b"k" * 32), Keyed(b"o" * 32)
SECRET = b"the secret of a guest " * 1000


def made() -> tuple[SimTarget, SimDisk, str]:
    """An encrypted backup."""
    target, disk = prepared(), SimDisk(9 * MIB)
    disk.write(0, SECRET)
    disk.write(5 * MIB, os.urandom(MIB))
    return target, disk, back_up(target, subject(), {"root": disk.snapshot("a")}, key=KEY).id


def test_it_restores_with_its_key_and_builds_on_the_last_one() -> None:
    target, disk, first = made()
    before = bytes(disk.data)
    disk.write(MIB, b"later")
    second = back_up(target, subject(1), {"root": disk.snapshot("b")}, key=KEY)
    assert second.stored < 5000
    assert restored(target, first, key=KEY) == before
    assert restored(target, second.id, key=KEY) == disk.data


@pytest.mark.parametrize("key", [Plain(), OTHER])
def test_another_key_is_told_as_such(key: Plain) -> None:
    target, _, id = made()
    with pytest.raises(RestoreError, match=f"is encrypted with the key {KEY.id}; give its key file"):
        Backup(target, f"backups/{id}.vcl", key)


def test_equal_bytes_have_other_names_under_another_key() -> None:
    names = {key.name(SECRET) for key in (Plain(), KEY, OTHER)}
    assert len(names) == 3


def test_a_key_does_not_build_on_backups_without_it() -> None:
    target, disk = SimTarget(), SimDisk(MIB)
    disk.write(0, SECRET)
    back_up(target, subject(0), {"root": disk.snapshot("a")})
    done = back_up(target, subject(1), {"root": disk.snapshot("b")}, key=KEY)
    assert done.remark == "the last backup is not encrypted"
    assert restored(target, done.id, key=KEY) == disk.data
    assert "is encrypted" in back_up(target, subject(2), {"root": disk.snapshot("c")}).remark


def test_flipped_bytes_are_found_without_the_key_too() -> None:
    target, _, id = made()
    whole = verify(target, deep=True)
    assert (whole.sealed, whole.damages) == (1, ())
    assert verify(target, deep=True, key=KEY).sealed == 0
    block = min(name for name in target.files if name.endswith(".aes"))
    for file in (block, f"backups/{id}.vcl"):
        target.flip(file, 300)
        assert [damage.file for damage in verify(target, deep=True).damages] == [file]
        target.flip(file, 300)


def test_a_check_with_another_key_takes_no_block_for_damaged() -> None:
    target, disk, id = made()
    back_up(target, subject(1), {"root": disk.snapshot("b")}, key=OTHER)
    found = verify(target, deep=True, key=OTHER)
    mend(target, found.damages, OTHER)
    assert restored(target, id, key=KEY) == disk.data
    assert (found.backups, found.sealed, found.damages) == (2, 1, ())


def test_a_block_with_the_bytes_of_another_is_found_with_its_key_and_stored_anew() -> None:
    target, disk, id = made()
    one, other = (name for name in target.files if name.endswith(".aes"))
    target.write(one, (target.read(other),))
    found = verify(target, deep=True, key=KEY)
    assert [(damage.file, damage.backups) for damage in found.damages] == [(one, (id,))]
    mend(target, found.damages, KEY)
    back_up(target, subject(1), {"root": disk.snapshot("b")}, key=KEY)
    assert restored(target, id, key=KEY) == disk.data


def test_backups_from_before_the_key_are_checked_as_without_it() -> None:
    target, disk = prepared(), SimDisk(12 * MIB)
    disk.write(0, os.urandom(12 * MIB))
    back_up(target, subject(), {"root": disk.snapshot("a")})
    one, other, gone = sorted(name for name in target.files if name.endswith(".zst"))
    target.write(one, (target.read(other),))
    target.remove(gone)
    assert [damage.file for damage in verify(target, deep=True, key=KEY).damages] == [one, gone]


def test_nothing_is_pruned_without_the_key() -> None:
    target, _, id = made()
    target.now = YOUNG + 1
    with pytest.raises(BackupDamaged, match="give its key file"):
        prune(target, ())
    assert prune(target, (), key=KEY).blocks == 0
    assert prune(target, [id], key=KEY).blocks == 2


def test_a_key_comes_from_a_file(tmp_path: Path) -> None:
    (tmp_path / "key").write_bytes(b"k" * 32)
    (tmp_path / "short").write_bytes(b"k" * 31)
    assert read_key(str(tmp_path / "key")).id == KEY.id
    assert read_key("").id == ""
    with pytest.raises(RestoreError, match="less than 32 bytes; head -c 32 /dev/urandom > KEYFILE"):
        read_key(str(tmp_path / "short"))
