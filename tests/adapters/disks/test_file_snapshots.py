"""Snapshots of real files: where the file system lets copies share their blocks, and where it does not."""

import asyncio
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.disks.directory import DirectoryBackend
from reconciler.adapters.disks.file_snapshots import FileSnapshots
from reconciler.resources.images import Blank
from reconciler.resources.virtualmachine import DiskFormat
from tests.adapters.holding import Held

MIB = 1 << 20


def quietly(done: float) -> None:
    pass


@pytest.fixture
def xfs(tmp_path: Path) -> Iterator[Path]:
    """A small file system of its own."""
    device, mount = tmp_path / "xfs.img", tmp_path / "xfs"
    with device.open("wb") as file:
        file.truncate(400 * MIB)
    mount.mkdir()
    subprocess.run(["mkfs.xfs", "-q", "-m", "reflink=1", device], check=True)
    subprocess.run(["mount", "-o", "loop", device, mount], check=True)
    yield mount
    subprocess.run(["umount", mount], check=True)


async def filled(pool: DirectoryBackend, format: DiskFormat = DiskFormat.RAW) -> Path:
    """An image with 64 MiB of data in 100."""
    made = await pool.create(
        "web.root", Blank(size=100 * MIB), format=format, operation="make", progress=quietly
    )
    subprocess.run(["qemu-io", "-f", format, "-c", "write -P 7 8M 64M", made.path], check=True, stdout=-3)
    return Path(made.path)


@pytest.mark.parametrize("format", list(DiskFormat))
async def test_a_snapshot_shares_its_blocks_with_the_image(xfs: Path, format: DiskFormat) -> None:
    pool = DirectoryBackend(xfs)
    path = await filled(pool, format)
    assert await pool.at_once("web.root", timeout=10.0)
    os.sync()
    before = (await pool.capacity(timeout=10.0)).free
    await pool.take("web.root", "s", quietly)
    assert before - (await pool.capacity(timeout=10.0)).free < MIB
    subprocess.run(["qemu-io", "-f", format, "-c", "write -P 9 8M 1M", path], check=True, stdout=-3)
    await pool.revert("web.root", "s", quietly)
    read = subprocess.run(["qemu-io", "-f", format, "-c", "read -P 7 8M 64M", path], capture_output=True)
    assert b"verification failed" not in read.stdout
    pool.close()


@pytest.fixture
def tmpfs() -> Iterator[Path]:
    """Its files share nothing."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory:
        yield Path(directory)


async def test_elsewhere_it_is_a_copy_without_the_holes(tmpfs: Path) -> None:
    pool = DirectoryBackend(tmpfs)
    path = await filled(pool)
    assert not await pool.at_once("web.root", timeout=10.0)
    seen: list[float] = []
    await pool.take("web.root", "s", seen.append)
    (found,) = await pool.snapshots("web.root", timeout=10.0)
    assert Path(found.path).read_bytes() == path.read_bytes()
    assert os.stat(found.path).st_blocks * 512 < 65 * MIB
    assert len(seen) > 2
    assert seen == sorted(seen)
    pool.close()


@pytest.fixture
async def pool(tmpfs):
    """Its image has the snapshot `s`."""
    pool = DirectoryBackend(tmpfs)
    await filled(pool)
    await pool.take("web.root", "s", quietly)
    yield pool
    pool.close()


async def test_a_revert_that_is_cancelled_again_and_again_ends_only_with_its_writing(pool, monkeypatch):
    """The agent cancels at each try, and gives the claim up when the task has ended."""
    async with Held(monkeypatch, os, "sendfile") as write:
        reverting = await write.begin(pool.revert("web.root", "s", quietly))
        for _ in range(3):
            reverting.cancel()
            assert await write.outlasts(reverting)
    with pytest.raises(asyncio.CancelledError):
        await reverting


async def test_the_note_of_a_rollback_is_not_written_after_its_call_has_ended(pool, monkeypatch):
    """By then the VM may run on another host, and its next start would undo all that it has written."""
    async with Held(monkeypatch, FileSnapshots, "announce") as server:
        announcing = await server.begin(pool.announce("web.root", "s", timeout=0.1))
        assert await server.outlasts(announcing)
    await announcing
