"""How the lab reads what a guest prints."""

from __future__ import annotations

import sys
from pathlib import Path

cluster = sys.modules["vcl_lab_cluster"]


def test_a_line_counts_when_it_has_ended(tmp_path: Path) -> None:
    log = tmp_path / "web.log"
    assert cluster.printed(log) == ""
    log.write_bytes(b"tick 11\r\ntick 1")
    assert cluster.printed(log) == "tick 11\n"
    log.write_bytes(b"tick 11\r\ntick 12\r\n")
    assert cluster.printed(log) == "tick 11\ntick 12\n"
