"""An image is read through qemu-nbd, which may end at any time."""

import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from reconciler.adapters.disks.nbd import NbdReader
from reconciler.resources.errors import ImageInvalid


def test_a_server_that_is_killed_between_two_reads_is_named_in_the_error(tmp_path: Path) -> None:
    image, socket = tmp_path / "image", tmp_path / "nbd"
    image.write_bytes(b"data" * 128)
    server = subprocess.Popen(["qemu-nbd", "--read-only", "--format=raw", f"--socket={socket}", image])
    try:
        reader = NbdReader(socket, patience=30.0)
        assert reader.read(0, 512) == image.read_bytes()
    finally:
        server.kill()
        server.wait()
    with closing(reader), pytest.raises(ImageInvalid, match="qemu-nbd does not answer"):
        reader.read(0, 512)
