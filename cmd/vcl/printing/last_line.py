"""The last line of a terminal, on which progress is drawn again and again.

A terminal has one such line, whoever has drawn on it: so `main` can take it away, however a verb has ended.
"""

from __future__ import annotations

import shutil
from typing import TextIO

ERASE = "\r\x1b[K"

_drawn: set[TextIO] = set()


def width() -> int:
    """Characters that fit without a new line."""
    return max(0, shutil.get_terminal_size().columns - 1)


def draw(terminal: TextIO, text: str) -> None:
    """In place of what is there."""
    _drawn.add(terminal)
    terminal.write(ERASE + text[: width()])
    terminal.flush()


def erase(stream: TextIO) -> None:
    """Take away what was drawn, if anything."""
    if stream in _drawn:
        _drawn.remove(stream)
        stream.write(ERASE)
        stream.flush()
