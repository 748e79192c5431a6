"""Runs the tests near a change that need no real guests (`make changed`); says which, and what it left out.

The change is what differs from where the branch left main; on main, what the last commit and the working
tree brought. A test is near when it imports a changed module, or one that imports it, or when its folder
mirrors that of a changed file: the command line and data reach what no import shows. In more steps the
simulation reaches nearly everything, in minutes; that is for `make test`.
"""

from __future__ import annotations

import ast
import functools
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import grimp
import pytest

ROOT = Path(__file__).resolve().parents[1]
TESTS = ROOT / "tests"
PACKAGES = {"reconciler": ROOT, "vcl": ROOT / "cmd", "vcld": ROOT / "cmd"}
REAL = re.compile(r"\bmark\.(libvirt|ceph)\b")


def changed() -> list[Path]:
    """Every file that differs, those that git does not know yet included."""
    on_main = _git("branch", "--show-current") == ["main"]
    since = "HEAD~1" if on_main else _git("merge-base", "main", "HEAD")[0]
    names = _git("diff", "--name-only", "--no-renames", since) + _git(
        "ls-files", "--others", "--exclude-standard"
    )
    return [ROOT / name for name in sorted(set(names))]


class Touched(NamedTuple):
    """Test files near the change and further away; changed files that no test is known for."""

    near: set[Path]
    far: set[Path]
    alone: list[Path]


def touched(files: Iterable[Path]) -> Touched:
    """Which tests the changed files touch."""
    sys.path[:0] = sorted({str(folder) for folder in PACKAGES.values()})
    graph = grimp.build_graph(*PACKAGES, cache_dir=None)
    tests = {test: _reached(test, graph.modules) for test in TESTS.rglob("test_*.py")}
    found = Touched(near=set(), far=set(), alone=[])
    for file in files:
        close: set[Path | str] = {file}
        distant: set[Path | str] = set()
        if (module := _module(file)) in graph.modules:
            close |= {module, *graph.find_modules_that_directly_import(module)}
            distant |= graph.find_downstream_modules(module)
        near = {test for test, reached in tests.items() if reached & close}
        near |= set(_room(file)) or set(_naming(file, tests))
        far = {test for test, reached in tests.items() if reached & distant}
        found.near.update(near)
        found.far.update(far)
        if not near | far:
            found.alone.append(file)
    found.far.difference_update(found.near)
    return found


def _git(*words: str) -> list[str]:
    done = subprocess.run(["git", "-C", str(ROOT), *words], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"error: what changed is unknown, git says: {done.stderr.strip()}; run: make check")
    return done.stdout.splitlines()


def _module(file: Path) -> str:
    """What Python calls it; empty when it is no module of the product."""
    for package, folder in PACKAGES.items():
        if file.suffix == ".py" and file.is_relative_to(folder / package):
            return ".".join(file.relative_to(folder).with_suffix("").parts).removesuffix(".__init__")
    return ""


def _reached(test: Path, modules: set[str]) -> set[Path | str]:
    """The test file, the fixtures and helpers that it uses, and the modules that any of them imports."""
    reached: set[Path | str] = set()
    left = [test, *(folder / "conftest.py" for folder in test.parents if folder.is_relative_to(TESTS))]
    while left:
        file = left.pop()
        if file in reached or not file.exists():
            continue
        reached.add(file)
        for name in _imports(file):
            if name.startswith("tests."):
                left.append(ROOT / f"{name.replace('.', '/')}.py")
            elif name in modules:
                reached.add(name)
    return reached


@functools.cache
def _imports(file: Path) -> frozenset[str]:
    """Every name that may be a module."""
    found: set[str] = set()
    for node in ast.walk(ast.parse(file.read_bytes())):
        match node:
            case ast.Import():
                found |= {alias.name for alias in node.names}
            case ast.ImportFrom(module=str(module), level=0):
                found |= {module, *(f"{module}.{alias.name}" for alias in node.names)}
    return frozenset(found)


def _room(file: Path) -> Iterable[Path]:
    """The tests in the folder that mirrors the file's, or else all below the nearest one that has some."""
    parts = file.relative_to(ROOT).parent.parts
    mirror = TESTS.joinpath(*parts[1:] if parts[:1] in (("reconciler",), ("tests",)) else parts)
    for folder in (mirror, *mirror.parents):
        if folder == TESTS or (file.suffix == ".py" and file.is_relative_to(TESTS)):
            break
        if tests := [*(folder.glob if folder == mirror else folder.rglob)("test_*.py")]:
            return tests
    return ()


def _naming(file: Path, tests: Iterable[Path]) -> Iterable[Path]:
    """The tests that have the name of the file, or of a folder that it is in, in a path."""
    names = "|".join(re.escape(part) for part in file.relative_to(ROOT).parts if part != "tests")
    return (test for test in tests if re.search(rf"""["/]({names})["/]""", test.read_text(encoding="utf-8")))


def _listed(files: Iterable[Path]) -> str:
    """Some files by name, many by folder."""
    names = sorted(str(file.relative_to(ROOT)) for file in files)
    if len(names) > 12:
        folders = Counter(name.rpartition("/")[0] for name in names)
        names = [f"{folder} ({count})" for folder, count in folders.items()]
    return "".join(f"\n  {name}" for name in names)


def main() -> int:
    files = changed()
    near, far, alone = touched(files)
    real = {test for test in near if REAL.search(test.read_text(encoding="utf-8"))}
    print(
        f"{len(files)} changed files, {len(near)} test files near them:{_listed(near) or ' none'}", flush=True
    )
    code = 0
    if near:
        workers = min(4, len(near) // 4)  # more than one only where they save more than their start takes
        command = [sys.executable, "-m", "pytest", f"-n{workers}", "-m", "not libvirt and not ceph"]
        code = subprocess.call([*command, *map(str, sorted(near))], cwd=ROOT)
    if alone:
        print(f"no test is known for:{_listed(alone)}")
    if far:
        print(f"left out, for `make test`: {len(far)} test files further away")
    if real:
        print(f"left out, for `make test`: what needs real guests in{_listed(real)}")
    return 0 if code == pytest.ExitCode.NO_TESTS_COLLECTED else code


if __name__ == "__main__":
    sys.exit(main())
