"""Spin looks at every course of events of vm.pml, and finds what each safety step is there for."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

MODEL = Path(__file__).with_name("vm.pml")
WITHOUT: dict[str, dict[str, int]] = {
    "EPOCH": {},
    "SESSION": {"COVERED": 0},
    "BARRED": {"COVERED": 0},
    "PAUSED_FIRST": {},
    "RECORDED": {},
    "KNOWN_GONE": {},
    "CUT_OFF": {},
    "FENCED_FIRST": {},
    "PROOF_ONLY": {},
    "EXACT": {},
    "BOTH_PROVEN": {"MOVES": 1, "FAULTS": 1},
    "ARRIVES_PAUSED": {"MOVES": 1, "FAULTS": 1},
    "CALL_HEARD": {"MOVES": 1, "FAULTS": 1},
}
"""The steps without which something is found, and in which setting."""

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        shutil.which("spin") is None or shutil.which("gcc") is None, reason="needs Debian's spin and gcc"
    ),
]


def check(where: Path, values: dict[str, int], *, cycles: bool = False, optimize: int = 1) -> str:
    """What the checker says. `cycles`: it looks for a run that never ends, and not for broken asserts. A
    search that ends at its first finding is shorter than the work of an optimizing compiler."""
    defines = [f"-D{name}={value}" for name, value in values.items()]
    how, option = ("-DNP", "-l") if cycles else ("-DSAFETY", "-E")
    for command in (
        ["spin", "-a", *defines, str(MODEL)],
        ["gcc", "-w", f"-O{optimize}", "-DMEMLIM=2000", how, "-o", "pan", "pan.c"],
    ):
        subprocess.run(command, cwd=where, check=True, capture_output=True, timeout=600)
    done = subprocess.run(
        ["./pan", "-E", option, "-m100000"],
        cwd=where,
        check=True,
        capture_output=True,
        text=True,
        timeout=600,
    )
    assert "Search not completed" not in done.stdout or "errors: 1" in done.stdout, done.stdout
    return done.stdout


@pytest.mark.parametrize(("faults", "moves"), [(2, 0), (1, 1)])
def test_the_image_has_one_writer_and_the_vm_runs_in_the_end(tmp_path: Path, faults: int, moves: int) -> None:
    budget = {"FAULTS": faults, "MOVES": moves}
    assert "errors: 0" in check(tmp_path, budget)
    assert "errors: 0" in check(tmp_path, budget, cycles=True), "it never comes to rest"


@pytest.mark.parametrize("step", WITHOUT)
def test_without_the_step_something_goes_wrong(tmp_path: Path, step: str) -> None:
    assert "assertion violated" in check(tmp_path, {**WITHOUT[step], step: 0}, optimize=0)


@pytest.mark.parametrize("net", ["COVERED", "EMPTY_FIRST"])
def test_a_second_net_may_be_missing_as_long_as_the_first_holds(tmp_path: Path, net: str) -> None:
    assert "errors: 0" in check(tmp_path, {net: 0})
