"""A directory whose storage stands still in the middle of a call."""

import os

import pytest

from reconciler.adapters.disks.directory import DirectoryBackend
from reconciler.adapters.disks.file_snapshots import FileSnapshots
from reconciler.adapters.disks.files import PoolDirectory
from tests.adapters.disks.late_calls import LateCalls, make
from tests.adapters.holding import Held


@pytest.fixture
def another(tmp_path):
    return lambda: DirectoryBackend(tmp_path)


class TestDirectory(LateCalls):
    snapshots, images, overtaking = FileSnapshots, PoolDirectory, 0.5


async def test_an_image_is_finished_although_the_manifest_of_its_pool_is_edited(
    another, tmp_path, monkeypatch
):
    pool = another()
    async with Held(monkeypatch, PoolDirectory, "begin") as storage:
        making = await storage.begin(make(pool, "a"))
        pool.close()
    assert (await making).name == "a"
    assert [name for name in os.listdir(tmp_path) if name.endswith(".tmp")] == []
