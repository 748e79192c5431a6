"""Uncommon disks of a directory pool: block devices, files that the host still writes to, odd sizes."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.adapters.file_systems import block_device, has_open, mounted_ext4

pytestmark = [pytest.mark.libvirt, pytest.mark.slow]

EMPTY = bytes(16 << 20)
ROOT = {"name": "root", "image": "volume"}


@pytest.fixture
def volume(tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "under").write_bytes(EMPTY)
    with block_device(tmp_path / "under") as device:
        yield device


@pytest.fixture
def image(volume: Path, node) -> Path:
    """Where the image `volume` goes. The guests end before the device does."""
    node.start()
    node.until(node.images.is_dir, what="the pool is made")
    return node.images / "volume"


@pytest.mark.shipped
def test_a_guest_writes_to_a_linked_block_device(volume, node, image) -> None:
    image.symlink_to(volume)
    node.boot("web", disks=[ROOT])
    node.until_printed("web", "tick 2")
    assert volume.read_bytes() != EMPTY


def test_a_guest_does_not_start_on_a_file_that_is_still_being_copied(node, image) -> None:
    with image.open("wb") as file:
        file.write(EMPTY)
        copy = node.hold("cat", stdout=file)
    node.save("web", disks=[ROOT])
    said = node.until_said("web", f"{image} is open for writing in cat (pid {copy.pid})")
    assert (said.count("cat (pid"), node.condition("web", "ImageInUse")["status"]) == (1, "True")
    assert node.qemus("web") == []
    copy.communicate(b"")
    node.until_phase("web", "Running")


def test_a_guest_does_not_start_on_a_file_that_the_host_has_on_a_loop_device(node, image) -> None:
    image.write_bytes(EMPTY)
    with block_device(image) as device:
        node.save("web", disks=[ROOT])
        node.until_said("web", f"{image} is open for writing in the loop device {device}")
        assert node.qemus("web") == []
    node.until_phase("web", "Running")


def test_a_running_guest_gets_a_block_device_once_it_is_unmounted(volume, node, image, tmp_path) -> None:
    image.symlink_to(volume)
    pid = node.boot("web")
    with mounted_ext4(volume, tmp_path / "mnt"):
        node.save("web", disks=[ROOT])
        node.until_said("web", f"{image} is open for writing in a mount of {volume}")
        assert not has_open(pid, volume)
    node.until(lambda: has_open(pid, volume), what="the guest has the disk")


def test_a_raw_file_has_whole_blocks_whatever_size_is_written(node, image) -> None:
    """Or QEMU does not open it on a disk with sectors of 4 KiB."""
    file = image.with_suffix(".raw")
    node.boot("web", disks=[{**ROOT, "format": "raw", "size": "10M"}])
    assert (file.stat().st_size, node.message("web")) == (10_002_432, "")
    node.save("web", disks=[{**ROOT, "format": "raw", "size": "11M"}])
    node.until(lambda: file.stat().st_size > 10_002_432, what="it grows while its guest runs")
    assert file.stat().st_size == 11_001_856
