"""What a run has started is ended when the run is over, however it ended, and nothing else is."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

cluster = sys.modules["vcl_lab_cluster"]
runs = cluster.runs
RUN = """
import subprocess, sys
sys.path.insert(0, sys.argv[1])
import fixtures
assert fixtures.cluster.runs.begin()
# A session of its own, whose child has an environment of its own, as a libvirtd and its QEMU.
script = "env -i sleep 600 & echo $$ $!; wait"
subprocess.Popen(["setsid", "sh", "-c", script])
sys.stdin.read(1)
fixtures.cluster.runs.end()
"""


@pytest.fixture
def run() -> Iterator[Any]:
    """A run beside this one, which has started two processes; `left`: those."""
    environment = {name: value for name, value in os.environ.items() if name != runs.MARK}
    command = [sys.executable, "-c", RUN, str(Path(__file__).parent)]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, env=environment, **pipes) as process:  # type: ignore[call-overload]
        numbers = process.stdout.readline().split()
        process.left = [each for each in cluster.processes() if str(each.pid) in numbers]
        assert len(process.left) == 2
        deadline = time.monotonic() + 60
        while ["sleep", "600"] not in [list(each.words()) for each in process.left]:
            assert time.monotonic() < deadline, "the shell tells of its child before that has become `sleep`"
            time.sleep(0.01)
        yield process
        process.kill()


def alive(run: Any) -> list[bool]:
    return [each.alive() for each in run.left]


def test_what_a_killed_run_has_left_is_ended_and_nothing_before(run: Any) -> None:
    with subprocess.Popen(["sleep", "600"]) as own:
        runs.clean()
        assert alive(run) == [True, True]
        run.kill()
        run.wait()
        assert alive(run) == [True, True]
        ended = runs.clean()
        assert alive(run) == [False, False]
        assert "sleep 600" in ended
        assert own.poll() is None
        own.kill()


def test_a_run_that_ends_takes_along_what_is_left(run: Any) -> None:
    run.stdin.write("\n")
    run.stdin.close()
    run.wait(30)
    assert alive(run) == [False, False]


def test_a_worker_belongs_to_its_run() -> None:
    assert not runs.begin()
