"""What a guest has printed."""

from __future__ import annotations

from pathlib import Path


def printed(log: Path) -> str:
    """Its whole lines; none when it never ran. A serial port sends letter by letter, and who reads the last
    line too early finds `tick 1` for `tick 12`."""
    text = log.read_text(errors="replace") if log.exists() else ""
    return text[: text.rfind("\n") + 1]
