"""A file that cannot be looked at is not taken for missing."""

from pathlib import Path

import pytest

from reconciler.adapters.host.files import is_there

ROOT = Path(__file__).resolve().parents[3]


def test_only_what_is_known_to_be_missing_is_not_there(tmp_path):
    (tmp_path / "file").touch()
    assert [is_there(tmp_path / name) for name in ("file", "other", "file/below")] == [True, False, False]
    (tmp_path / "unknown").symlink_to("x" * 300)  # an error that root gets too
    with pytest.raises(OSError, match="too long"):
        is_there(tmp_path / "unknown")


def test_the_product_does_not_ask_pathlib():
    sources = [file for top in ("cmd", "reconciler") for file in (ROOT / top).rglob("*.py")]
    assert sources
    assert [file for file in sources if ".exists()" in file.read_text()] == []
