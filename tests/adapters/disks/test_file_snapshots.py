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
from tests.adapters.file_systems import mounted
from tests.adapters.holding import Held

MIB = 1 << 20


def quietly(done: float) -> None:
    pass


@pytest.fixture(params=["xfs", "btrfs"])
def sharing(request, tmp_path: Path) -> Iterator[Path]:
    with mounted(request.param, tmp_path) as place:
        yield place


async def filled(pool: DirectoryBackend, format: DiskFormat = DiskFormat.RAW) -> Path:
    """An image with 64 MiB of data in 100."""
    made = await pool.create(
        "web.root", Blank(size=100 * MIB), format=format, operation="make", progress=quietly
    )
    subprocess.run(["qemu-io", "-f", format, "-c", "write -P 7 8M 64M", made.path], check=True, stdout=-3)
    return Path(made.path)


@pytest.mark.parametrize("format", list(DiskFormat))
async def test_a_snapshot_shares_its_blocks_with_the_image(sharing: Path, format: DiskFormat) -> None:
    pool = DirectoryBackend(sharing)
    path = await filled(pool, format)
    assert await pool.at_once("web.root", timeout=10.0)
    os.sync()
    before = (await pool.capacity(timeout=10.0)).free
    await pool.take("web.root", "s", quietly)
    assert before - (await pool.capacity(timeout=10.0)).free < MIB
    subprocess.run(["qemu-io", "-f", format, "-c", "write -P 9 8M 1M", path], check=True, stdout=-3)
    await pool.revert("web.root", "s", quietly)
    subprocess.run(["qemu-io", "-f", format, "-c", "read -P 7 8M 64M", path], check=True, stdout=-3)
    pool.close()


async def test_going_back_shares_them_also_when_the_file_ended_within_a_block_and_has_grown(sharing) -> None:
    pool = DirectoryBackend(sharing)
    path = await filled(pool, DiskFormat.QCOW2)
    subprocess.run(["qemu-img", "resize", "-q", path, "2G"], check=True)  # puts a short table at the end
    before = path.read_bytes()
    assert len(before) % 4096
    await pool.take("web.root", "s", quietly)
    subprocess.run(["qemu-io", "-f", "qcow2", "-c", "write -P 9 1G 1M", path], check=True, stdout=-3)
    os.sync()
    free = (await pool.capacity(timeout=10.0)).free
    await pool.revert("web.root", "s", quietly)
    os.sync()
    assert free - (await pool.capacity(timeout=10.0)).free < 8 * MIB
    assert path.read_bytes() == before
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


async def test_zeros_take_no_room_in_either_copy_where_the_file_system_calls_them_data(tmpfs: Path) -> None:
    """CephFS and NFS before 4.2 say so of every hole."""
    pool, path = DirectoryBackend(tmpfs), tmpfs / "web.root.raw"
    content = bytes(20 * MIB + 5) + b"data" + bytes(20 * MIB)
    path.write_bytes(content)
    await pool.take("web.root", "s", quietly)
    path.write_bytes(b"x" * len(content))
    await pool.revert("web.root", "s", quietly)
    (found,) = await pool.snapshots("web.root", timeout=10.0)
    pool.close()
    for copy in Path(found.path), path:
        assert copy.read_bytes() == content
        assert copy.stat().st_blocks * 512 <= 2 * MIB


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
    async with Held(monkeypatch, os, "pwrite") as write:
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
