"""What the kernel itself does with block devices and with files, by /sys and /proc: no process shows it."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from reconciler.adapters.host.machine.pci import SYS, text_of

PROC = Path("/proc")


def mounted(sys: Path = SYS, proc: Path = PROC) -> set[Path]:
    """The disks and partitions that are mounted or swapped to, by their directories in /sys."""
    used = {*text_of(proc / "self/mountinfo").split(), *text_of(proc / "swaps").split()}
    used |= {f"/dev/{each.name}" for each in sys.glob("fs/btrfs/*/devices/*")}  # the table names one at most
    blocks = (each.resolve() for each in (sys / "class/block").glob("*"))
    return {each for each in blocks if not used.isdisjoint((text_of(each / "dev"), f"/dev/{each.name}"))}


def with_parts(block: Path) -> Iterator[Path]:
    """A device of /sys, its partitions, and what LVM, RAID or kpartx have built on them."""
    yield block.resolve()
    for part in (*(each.parent for each in block.glob("*/partition")), *block.glob("holders/*")):
        yield from with_parts(part)


def loops() -> Iterator[tuple[str, str]]:
    """The loop devices that can be written to, each with the path of what it shows."""
    for loop in sorted(SYS.glob("block/loop*")):
        try:
            shown = os.fsdecode((loop / "loop/backing_file").read_bytes()).removesuffix("\n")
        except OSError:  # it shows nothing
            continue
        if text_of(loop / "ro") == "0":
            yield loop.name, shown
