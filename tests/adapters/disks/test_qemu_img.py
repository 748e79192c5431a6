"""Where the data is in files as guests and virt-manager leave them: what is not named is not copied."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from reconciler.adapters.disks.qemu_img import QemuImg
from reconciler.resources.errors import ImageInvalid
from reconciler.resources.virtualmachine import DiskFormat

KIB, MIB = 1 << 10, 1 << 20


def image(path: Path, options: str, *commands: str) -> str:
    """A qcow2 file of 64 MiB, after these commands of qemu-io."""
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-o", options, path, "64M"], check=True)
    script = "\n".join(commands).encode()
    subprocess.run(["qemu-io", "-t", "unsafe", path], input=script, stdout=subprocess.DEVNULL, check=True)
    return str(path)


async def extents(path: str):
    return await QemuImg().extents(path, DiskFormat.QCOW2)


async def test_clusters_that_were_written_in_any_order_are_one_extent(tmp_path: Path) -> None:
    writes = (f"write -q {at * KIB} 1k" for at in reversed(range(12_000)))
    assert await extents(image(tmp_path / "used", "cluster_size=1k", *writes)) == ((0, 12_000 * KIB),)


async def test_none_of_many_with_gaps_is_left_out(tmp_path: Path) -> None:
    wanted = tuple((2 * at * KIB, KIB) for at in range(12_000))
    writes = (f"write -q {at} {length}" for at, length in wanted)
    assert await extents(image(tmp_path / "used", "cluster_size=1k", *writes)) == wanted


async def test_what_is_only_preallocated_is_no_data(tmp_path: Path) -> None:
    path = image(tmp_path / "new", "preallocation=metadata", "write -q 8M 1M")
    assert await extents(path) == ((8 * MIB, MIB),)


async def test_a_clone_has_its_templates_data_but_for_what_it_has_made_zeros(tmp_path: Path) -> None:
    template = image(tmp_path / "template", "compat=1.1", "write -q 0 4M")
    options = f"backing_file={template},backing_fmt=qcow2"
    path = image(tmp_path / "clone", options, "write -q -z 1M 1M", "write -q -c 4M 1M")
    assert await extents(path) == ((0, MIB), (2 * MIB, 3 * MIB))


async def test_a_file_that_cannot_be_read_is_not_empty(tmp_path: Path) -> None:
    with pytest.raises(ImageInvalid, match=r"none.*No such file"):
        await extents(str(tmp_path / "none"))
