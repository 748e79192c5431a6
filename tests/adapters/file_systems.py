"""Real file systems of other kinds than the machine's own."""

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
