"""Environments of Python's, as users make them."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

PYTHON = os.path.realpath(sys.executable)


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Path]:
    """Has pip install something into an environment; the directory of its programs. `alone`: without the
    packages of its Python, which docs/install.md lets vcl see."""
    monkeypatch.delenv("PYTHONPATH", raising=False)  # pip takes a checkout that is in it for installed
    place = tmp_path / "environment"

    def by_pip(*what: str, alone: bool = False) -> Path:
        sees = [] if alone else ["--system-site-packages"]
        for command in (
            [PYTHON, "-m", "venv", "--without-pip", *sees, place],
            [PYTHON, "-m", "pip", "--python", place / "bin/python", "install", "--quiet", *what],
        ):
            subprocess.run(command, cwd=tmp_path, check=True)
        return place / "bin"

    return by_pip
