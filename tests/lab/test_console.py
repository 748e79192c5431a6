"""How the lab reads what a guest prints."""

from __future__ import annotations

import sys
from pathlib import Path

cluster = sys.modules["vcl_lab_cluster"]
proofs = sys.modules["vcl_lab_proofs"]


def test_a_line_counts_when_it_has_ended(tmp_path: Path) -> None:
    log = tmp_path / "web.log"
    assert cluster.printed(log) == ""
    log.write_bytes(b"tick 11\r\ntick 1")
    assert cluster.printed(log) == "tick 11\n"
    log.write_bytes(b"tick 11\r\ntick 12\r\n")
    assert cluster.printed(log) == "tick 11\ntick 12\n"


def test_half_a_line_of_a_killed_guest_is_no_count() -> None:
    first = "vcl-guest: disk found 0\nvcl-guest: boot 1 aa\nvcl-guest: tick 11\nvcl-guest: tick 1"
    second = "vcl-guest: booted web\nvcl-guest: disk found 12\nvcl-guest: boot 2 bb\nvcl-guest: tick 13\n"
    boots, _ = proofs._boots("r1", first + second)
    assert [(boot.found, boot.last) for boot in boots] == [(0, 11), (12, 13)]
