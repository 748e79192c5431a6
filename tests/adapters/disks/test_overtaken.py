"""Threads and nodes use a pool at once: whatever overtakes a look, it sees the before or the after."""

import itertools
import sys
import threading

import pytest

from reconciler.adapters.disks.file_snapshots import FileSnapshots
from reconciler.adapters.disks.files import PoolDirectory
from reconciler.resources.errors import PoolUnavailable
from reconciler.resources.virtualmachine import DiskFormat


def answers(tmp_path, look, change, *, before=lambda pool: None):
    """What `look` says when `change` happens after its first call into the kernel, after its second, ..."""
    seen = set()
    for calls in itertools.count():
        directory = tmp_path / str(calls)
        directory.mkdir()
        pool = PoolDirectory(directory, remembered=tmp_path / f"{calls}.id")
        before(pool)
        made = itertools.count()

        def overtake(frame, event, function, pool=pool, made=made, calls=calls):
            if (
                event in ("c_return", "c_exception")
                and function.__module__ == "posix"
                and next(made) == calls
            ):
                change(pool)

        sys.setprofile(overtake)
        try:
            seen.add(look(pool))
        finally:
            sys.setprofile(None)
        if next(made) <= calls:
            return seen


def create(pool):
    partial = pool.begin("a", "test")
    (pool.path / partial).write_bytes(bytes(512))
    pool.publish(partial, "a", DiskFormat.RAW)


def test_two_first_uses_agree_on_the_id_of_the_pool(tmp_path):
    def same(pool):
        return pool.mark() == (pool.path / ".vcl-pool").read_text().strip()

    assert answers(tmp_path, same, PoolDirectory.mark) == {True}


def test_an_image_that_is_just_given_its_name_is_there_or_not(tmp_path):
    def there(pool):
        return pool.inspect("a") is not None

    assert answers(tmp_path, there, create, before=PoolDirectory.mark) == {True, False}


def test_a_snapshot_that_is_just_dropped_does_not_hide_the_others(tmp_path):
    def take_two(pool):
        create(pool)
        for name in ("one", "two"):
            FileSnapshots(pool).take("a", name, lambda done: None, threading.Event())

    def names(pool):
        return tuple(snapshot.name for snapshot in FileSnapshots(pool).found("a"))

    def drop(pool):
        FileSnapshots(pool).drop("a", "one")

    assert answers(tmp_path, names, drop, before=take_two) == {("one", "two"), ("two",)}


def test_an_id_that_could_not_be_remembered_is_remembered_at_the_next_use(tmp_path):
    (state := tmp_path / "state").symlink_to(tmp_path / "not yet")
    pool = PoolDirectory(tmp_path, remembered=state / "pool")
    with pytest.raises(PoolUnavailable):
        pool.mark()
    (tmp_path / "not yet").mkdir()
    assert pool.mark() in (state / "pool").read_text()
