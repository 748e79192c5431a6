"""Real git commands in a manifest directory, stopped where they wait for their person."""

from __future__ import annotations

import os
import subprocess
import time
from pathlib import Path

import pytest

from reconciler.adapters.manifests.scan import ABANDONED_SECONDS, Scanner
from reconciler.resources.scans import Scan


class Tree:
    """A working tree with some commits of a.yaml: `main` has `a: 3`, `mine` another line and `mine.yaml`."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.git("init", "-q", "-b", "main")
        for number in range(1, 4):
            self.commit("a.yaml", f"a: {number}\n")
        self.git("checkout", "-q", "-b", "mine", "HEAD~1")
        self.commit("a.yaml", "a: mine\n")
        self.commit("mine.yaml", "b: 1\n")

    def git(self, *words: str, fails: bool = False) -> None:
        who = {"GIT_CONFIG_GLOBAL": "/dev/null", "GIT_EDITOR": "true", "HOME": str(self.root)}
        for role in ("AUTHOR", "COMMITTER"):
            who |= {f"GIT_{role}_NAME": "somebody", f"GIT_{role}_EMAIL": "somebody@example.org"}
        done = subprocess.run(
            ["git", "-C", self.root, *words], env={**os.environ, **who}, capture_output=True, text=True
        )
        assert (done.returncode != 0) == fails, done.stderr

    def commit(self, name: str, text: str) -> None:
        (self.root / name).write_text(text)
        self.git("add", ".")
        self.git("commit", "-qm", text)

    def look(self) -> Scan:
        return Scanner(self.root).scan()

    def passing(self) -> list[str]:
        """The files that may be git's for a while."""
        scan = self.look()
        return [file.path for file in scan.files if file.modified <= scan.passing]


@pytest.fixture
def tree(tmp_path: Path) -> Tree:
    return Tree(tmp_path)


def test_a_tree_at_rest(tree: Tree) -> None:
    assert tree.look().busy == ""
    assert not tree.look().git_busy
    assert tree.passing() == []


def test_a_rebase_that_stopped_at_a_conflict(tree: Tree) -> None:
    tree.git("rebase", "main", fails=True)
    scan = tree.look()
    assert "in the middle of a rebase" in scan.busy
    assert scan.git_busy
    assert [file.path for file in scan.files] == ["a.yaml"]
    assert tree.passing() == ["a.yaml"]
    tree.git("rebase", "--abort")
    assert tree.look().busy == ""
    assert tree.passing() == []


def test_what_a_person_saves_during_a_bisect_is_theirs(tree: Tree) -> None:
    tree.git("checkout", "-q", "main")
    tree.git("bisect", "start", "HEAD", "HEAD~2")
    assert "git bisect reset" in tree.look().busy
    assert tree.passing() == ["a.yaml"]
    time.sleep(0.02)  # longer than the kernel's clock for files stands still
    (tree.root / "b.yaml").write_text("b: 1\n")
    assert tree.passing() == ["a.yaml"]


@pytest.mark.parametrize("words", [("merge", "main"), ("cherry-pick", "main"), ("revert", "HEAD~1")])
def test_other_stops_leave_what_is_wanted_in_the_tree(tree: Tree, words: tuple[str, ...]) -> None:
    if words[0] == "revert":
        tree.commit("a.yaml", "a: later\n")
        words = ("revert", "HEAD~2")
    tree.git(*words, fails=True)
    assert "in the middle of" in tree.look().busy
    assert tree.passing() == []


def test_nothing_counts_while_git_changes_files_in_a_rebase(tree: Tree) -> None:
    tree.git("rebase", "main", fails=True)
    (tree.root / "a.yaml").write_text("a: being written\n")
    (tree.root / ".git/index.lock").touch()
    assert tree.passing() == ["a.yaml"]


def test_a_temporary_file_that_nobody_touches_any_more_was_left_behind(tmp_path: Path) -> None:
    (tmp_path / ".web.yaml.Xu81bC").write_text("half")
    assert "rsync" in Scanner(tmp_path).scan().busy
    later = Scanner(tmp_path, now=lambda: time.time() + ABANDONED_SECONDS + 1).scan()
    assert later.busy == ""
    assert "left behind by rsync" in later.ignored[".web.yaml.Xu81bC"]
