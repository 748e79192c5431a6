"""A pool's link to a block device, and images that the kernel itself writes to."""

import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.disks.directory import DirectoryBackend
from reconciler.resources.errors import ImageInUse, ImageInvalid
from reconciler.resources.images import CopyOf
from tests.adapters.file_systems import block_device, mounted_ext4, written

MIB = 1 << 20
SECONDS = 30.0

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can make a block device")


@pytest.fixture
def backend(tmp_path: Path) -> Iterator[DirectoryBackend]:
    """With the image `file`."""
    (tmp_path / "file.raw").write_bytes(bytes(8 * MIB))
    with contextlib.closing(DirectoryBackend(tmp_path)) as made:
        yield made


@pytest.fixture
def volume(tmp_path: Path) -> Iterator[Path]:
    """The image `volume`, which has a partition."""
    (tmp_path / ".under").write_bytes(bytes(8 * MIB))
    with block_device(tmp_path / ".under", "--partscan") as device:
        subprocess.run(["addpart", device, "1", "2048", "8192"], check=True)
        (tmp_path / "volume").symlink_to(device)
        yield device


async def writers(backend: DirectoryBackend, image: str) -> list[str]:
    return [holder.description for holder in await backend.holders(image, timeout=SECONDS)]


async def test_a_device_is_an_image_of_its_size_that_is_not_grown_or_copied(backend, volume) -> None:
    info, file = [await backend.inspect(image, timeout=SECONDS) for image in ("volume", "file")]
    assert (info.size, info.is_device, file.is_device) == (8 * MIB, True, False)
    assert await backend.identify(str(volume), timeout=SECONDS) == info.identity
    with pytest.raises(ImageInvalid, match="lvextend"):
        await backend.grow("volume", 16 * MIB, timeout=SECONDS)
    with pytest.raises(ImageInvalid, match="lvcreate"):
        await backend.take("volume", "one", print)


@pytest.mark.parametrize("part", ["", "p1"], ids=["itself", "its partition"])
async def test_whoever_writes_to_a_device_holds_it(backend, volume, part, tmp_path) -> None:
    path = Path(f"{volume}{part}")
    assert await writers(backend, "volume") == []
    with written(path) as pid:
        assert await writers(backend, "volume") == [f"cat (pid {pid})"]
    with mounted_ext4(path, tmp_path / "mnt"):
        assert await writers(backend, "volume") == [f"a mount of {path}"]
    with block_device(path) as loop:
        assert await writers(backend, "volume") == [f"the loop device {loop}"]


async def test_a_file_that_is_mounted_is_not_grown_copied_or_put_aside(backend, tmp_path) -> None:
    file = tmp_path / "file.raw"
    with mounted_ext4(file, tmp_path / "mnt"):
        for refused in (
            lambda: backend.grow("file", 16 * MIB, timeout=SECONDS),
            lambda: backend.create("b", CopyOf(path=str(file)), format=None, operation="o", progress=print),
            lambda: backend.trash("file", timeout=SECONDS),
        ):
            with pytest.raises(ImageInUse, match="the loop device /dev/loop"):
                await refused()


async def test_a_loop_device_that_reads_or_shows_another_file_holds_nothing(
    backend, volume, tmp_path
) -> None:
    with block_device(tmp_path / "file.raw", "--read-only"):
        assert await writers(backend, "file") == []


@pytest.mark.skipif(not Path("/dev/fuse").exists(), reason="QEMU needs FUSE")
async def test_a_writer_to_a_mount_that_is_dead_is_no_concern_of_other_files(backend, tmp_path) -> None:
    (far := tmp_path / "far").touch()
    command = ["qemu-storage-daemon", "--blockdev", "null-co,node-name=n"]
    command += ["--export", f"fuse,id=e,node-name=n,mountpoint={far},writable=on"]
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(subprocess.Popen(command))
        stack.callback(server.kill)
        until(far.is_mount)
        stack.callback(subprocess.run, ["umount", "--lazy", far], check=True)
        stack.enter_context(written(far))
        server.kill()
        until(lambda: not os.path.exists(far))
        assert await writers(backend, "file") == []


def until(condition) -> None:
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)
