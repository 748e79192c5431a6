"""How a long verb shows that it goes on: on a terminal a line that is kept up to date, with a bar when there
are several things to wait for; elsewhere one plain line for each change.

Everything goes to stderr, so that what scripts read from stdout is the same with and without it.
"""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable
from typing import TextIO

from vcl.printing.last_line import draw, erase, width

BAR = 20
"""Characters of the bar itself."""

COUNTS = re.compile(r"(?<![\w-])\d\S*")
"""Numbers that stand alone, such as seconds and per cent: that they change is no news, as a name's is."""

SETTLED = 2.0
"""Seconds after which what was seen first is told as well: until then it may be from before the request."""


def bar_text(done: int, total: int, seconds: float, now: str, width: int) -> str:
    """One line, `width` characters at most: the bar, how many, how fast, how long still (by the rate so far),
    and what is being waited for."""
    full = BAR * done // max(1, total)
    text = f"[{'#' * full}{'.' * (BAR - full)}] {done}/{total} {100 * done // max(1, total)} %"
    if done and seconds > 0 and done < total:
        text += f", {_rate(done, seconds)}, {(total - done) * seconds / done:.0f} s left"
    text += f"  {now}" if now and done < total else ""
    return text[: max(0, width)]


def _rate(done: int, seconds: float) -> str:
    """Per second, or how long each takes: VMs take a while."""
    if done >= seconds:
        return f"{done / seconds:.1f}/s"
    each = seconds / done
    return f"{each:.1f} s each" if each < 10 else f"{each:.0f} s each"


class Progress:
    """Of `total` things that are waited for.

    `say(name, state, more)`: how one is now, in a word, and why or how far. `end(name)`: it is done, whether
    well or not. Who prints anything else calls `clear` before; who raises need not.
    """

    def __init__(
        self,
        total: int,
        stream: TextIO | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._total = total
        self._stream = stream or sys.stderr
        self._clock = clock
        self._began = clock()
        self._done = 0
        self._last: dict[str, str] = {}
        self._early: dict[str, float] = {}
        """Of whom nothing was told yet, and since when they are as they are."""
        self._terminal = self._stream.isatty()

    def say(self, name: str, state: str, more: str = "") -> None:
        """How it is with this one now."""
        words = ", ".join(word for word in (state, more) if word)
        if self._terminal:
            self._draw(f"{name}: {words}" if words else name)
            return
        news, now = COUNTS.sub("", words), self._clock()
        if name not in self._last:
            self._last[name] = news
            self._early |= {name: now} if more else {}
        elif news != self._last[name] or now - self._early.get(name, now) >= SETTLED:
            self._last[name] = news
            self._early.pop(name, None)
            if news:
                print(f"{name}: {words}", file=self._stream, flush=True)

    def end(self, name: str) -> None:
        """This one is done."""
        self._done += 1
        self._last.pop(name, None)
        self._early.pop(name, None)
        self.clear()

    def clear(self) -> None:
        """Take the bar away, so that a line can be printed."""
        erase(self._stream)

    def _draw(self, now: str) -> None:
        if self._total > 1:
            now = bar_text(self._done, self._total, self._clock() - self._began, now, width())
        draw(self._stream, now)


def clear(progress: Progress | None) -> None:
    """Take the bar away, if one was begun."""
    if progress is not None:
        progress.clear()
