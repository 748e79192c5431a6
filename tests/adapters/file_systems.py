"""Real file systems and block devices beside the machine's own, and processes that have files open."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def mounted(kind: str, below: Path) -> Iterator[Path]:
    """A small one, xfs or btrfs, whose files can share blocks."""
    device, place = below / f"{kind}.img", below / kind
    with device.open("wb") as file:
        file.truncate(400 << 20)
    place.mkdir()
    options = ["-m", "reflink=1"] if kind == "xfs" else ["--mixed"]
    subprocess.run([f"mkfs.{kind}", "-q", *options, device], check=True)
    subprocess.run(["mount", "-o", "loop", device, place], check=True)
    try:
        yield place
    finally:
        subprocess.run(["umount", place], check=True)


@contextlib.contextmanager
def block_device(file: Path, *options: str) -> Iterator[Path]:
    """A loop device that shows a file; `options` are losetup's."""
    device = subprocess.check_output(["losetup", "--find", "--show", *options, file], text=True).strip()
    try:
        yield Path(device)
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


@contextlib.contextmanager
def mounted_ext4(disk: Path, place: Path) -> Iterator[None]:
    """A new file system in a file or on a block device, as a person mounts a guest's disk to mend it."""
    place.mkdir()
    subprocess.run(["mkfs.ext4", "-q", "-F", disk], check=True)
    subprocess.run(["mount", disk, place], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", place], check=True)


@contextlib.contextmanager
def written(path: Path) -> Iterator[int]:
    """The id of a process that has it open for writing."""
    with path.open("r+b") as file:
        cat = subprocess.Popen("cat", stdin=subprocess.PIPE, stdout=file)
    with cat:
        yield cat.pid


def has_open(pid: int, path: Path) -> bool:
    """Also of a process that opens and closes other files meanwhile."""
    return subprocess.check_output(["find", f"/proc/{pid}/fd", "-ignore_readdir_race", "-lname", path]) != b""
