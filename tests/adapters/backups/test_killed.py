"""A backup that is killed in the middle leaves all others whole; the next one goes on with what is stored."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.making.raw_file import RawFileSource
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import backups
from reconciler.adapters.backups.verifying import verify
from reconciler.testing.backups import restored, subject

pytestmark = pytest.mark.slow


MIB = 1 << 20
CHILD = """
import sys
from pathlib import Path
from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.making.raw_file import RawFileSource
from reconciler.adapters.backups.target import MountedTarget
from reconciler.testing.backups import subject
print("ready", flush=True)
back_up(MountedTarget(Path(sys.argv[1])), subject(5), {"root": RawFileSource(sys.argv[2], "file:1")})
"""


def test_kill_9_loses_nothing(tmp_path: Path) -> None:
    image, place = tmp_path / "image", tmp_path / "target"
    place.mkdir()
    image.write_bytes(os.urandom(8 * MIB))
    target = MountedTarget.make(place)
    first = back_up(target, subject(0), {"root": RawFileSource(str(image), "file:1")})
    before = image.read_bytes()
    image.write_bytes(os.urandom(120 * MIB))
    stored = 0
    for wait in (0.02, 0.1, 0.2):
        command = [sys.executable, "-c", CHILD, str(place), str(image)]
        with subprocess.Popen(
            command, stdout=subprocess.PIPE, env={**os.environ, "PYTHONPATH": ":".join(sys.path)}
        ) as child:
            assert child.stdout is not None
            child.stdout.readline()
            time.sleep(wait)
            child.kill()
        found = verify(target, deep=True)
        assert found.damages == ()
        stored = max(stored, found.blocks - 2)
    assert backups(target)[0] == first.id
    assert restored(target, first.id) == before
    done = back_up(target, subject(9), {"root": RawFileSource(str(image), "file:1")})
    assert restored(target, done.id) == image.read_bytes()
    assert done.stored <= (30 - stored) * 4 * MIB + 10_000
    target.close()
