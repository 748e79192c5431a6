"""`make changed` runs the quick tests near a change, and says what it leaves out."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow


ROOT = Path(__file__).resolve().parents[2]
GUEST = """\
import pytest
import reconciler.loops.high

@pytest.mark.libvirt
def test():
    raise AssertionError("a real guest is started")
"""
FILES = {
    "reconciler/__init__.py": "",
    "reconciler/planning/__init__.py": "",
    "reconciler/planning/low.py": "",
    "reconciler/loops/__init__.py": "",
    "reconciler/loops/high.py": "import reconciler.planning.low\n",
    "reconciler/loops/top.py": "import reconciler.loops.high\n",
    "cmd/vcl/__init__.py": "",
    "cmd/vcl/status/__init__.py": "",
    "cmd/vcl/status/shown.py": "",
    "cmd/vcld/__init__.py": "",
    "tests/planning/test_low.py": "from reconciler.planning import low\ndef test(): pass\n",
    "tests/loops/test_high.py": "import reconciler.loops.high\ndef test(): pass\n",
    "tests/loops/test_top.py": "import reconciler.loops.top\ndef test(): pass\n",
    "tests/loops/test_else.py": "def test(): pass\n",
    "tests/cmd/vcl/status/test_table.py": "def test(): pass\n",
    "tests/lab/test_guest.py": GUEST,
    "pytest.ini": "[pytest]\nmarkers = slow\n  ceph\n  libvirt\naddopts = --import-mode=importlib\n",
}


class Project:
    """A small one, in git, with this project's folders."""

    def __init__(self, place: Path) -> None:
        self.place = place
        for name, text in FILES.items():
            self.write(name, text)
        (place / "tools").mkdir()
        shutil.copy(ROOT / "tools/changed.py", place / "tools")
        self.git("init", "--quiet", "--initial-branch=main")
        self.commit()

    def write(self, name: str, text: str) -> None:
        path = self.place / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def git(self, *words: str) -> None:
        me = ("-c", "user.name=test", "-c", "user.email=test@localhost")
        subprocess.run(["git", *me, *words], cwd=self.place, check=True)

    def commit(self) -> None:
        self.git("add", ".")
        self.git("commit", "--quiet", "--message=a change")

    def changed(self) -> str:
        environment = {**os.environ, "PYTHONPATH": f"{self.place}:{self.place}/cmd"}
        done = subprocess.run(
            [sys.executable, "tools/changed.py"],
            cwd=self.place,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path)


def test_what_imports_a_changed_module_is_run_but_no_real_guest_and_nothing_far_away(
    project: Project,
) -> None:
    project.git("switch", "--quiet", "--create", "work")
    project.write("reconciler/planning/low.py", "x = 1\n")
    said = project.changed()
    assert "1 changed files, 3 test files near them:" in said
    assert "2 passed" in said
    assert "left out, for `make test`: 1 test files further away" in said
    assert said.endswith("real guests in\n  tests/lab/test_guest.py\n")


def test_the_folder_that_mirrors_a_file_has_its_tests(project: Project) -> None:
    project.git("switch", "--quiet", "--create", "work")
    project.write("cmd/vcl/status/shown.py", "x = 1\n")
    project.commit()
    assert (
        "1 changed files, 1 test files near them:\n  tests/cmd/vcl/status/test_table.py\n"
        in project.changed()
    )


def test_on_main_the_last_commit_counts(project: Project) -> None:
    project.write("tests/loops/test_else.py", "def test_more(): pass\n")
    project.write("notes.txt", "")
    project.commit()
    said = project.changed()
    assert "2 changed files, 1 test files near them:\n  tests/loops/test_else.py\n" in said
    assert "no test is known for:\n  notes.txt\n" in said
