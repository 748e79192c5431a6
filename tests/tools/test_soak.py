"""tools/soak.py, as it is typed."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

SOAK = Path(__file__).parents[2] / "tools/soak.py"


def soak(words):
    command = [sys.executable, SOAK, "--seed", "1", "--length", "2", "--shrink", "0", *words.split()]
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)


def test_a_soak_in_which_every_run_fails_ends_before_its_hours():
    done = soak("--hours 1 --nodes 0")
    assert (done.returncode, done.stdout.partition(";")[0]) == (1, "10 runs, 10 failed")


def test_a_kind_that_needs_ceph_brings_it_along():
    done = soak("--runs 1 --disks")
    assert done.returncode == 0, done.stderr
