"""The bar, and what stands for it where there is no terminal."""

from __future__ import annotations

import contextlib
import io
from typing import TextIO

from vcl.main import main
from vcl.printing.last_line import ERASE
from vcl.printing.progress import Progress, bar_text


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def shown(stream: TextIO, total: int) -> Progress:
    times = iter(range(100))
    return Progress(total, stream, lambda: float(next(times)))


def test_a_bar_says_how_many_how_fast_and_how_long_still() -> None:
    assert bar_text(0, 4, 3.0, "web: Starting", 80) == "[....................] 0/4 0 %  web: Starting"
    assert bar_text(1, 4, 2.0, "web", 80) == "[#####...............] 1/4 25 %, 2.0 s each, 6 s left  web"
    assert "1/4 25 %, 45 s each, 135 s left" in bar_text(1, 4, 45.0, "", 80)
    assert bar_text(20, 40, 10.0, "", 80) == "[##########..........] 20/40 50 %, 2.0/s, 10 s left"
    assert bar_text(4, 4, 9.0, "web", 80) == "[####################] 4/4 100 %"
    assert len(bar_text(1, 4, 2.0, "web: " + "x" * 100, 60)) == 60


def test_a_terminal_has_one_line_that_is_taken_away_before_others() -> None:
    stream = Terminal()
    progress = shown(stream, 2)
    progress.say("vm/web", "Starting", "making its disks")
    assert "vm/web: Starting, making its disks" in stream.getvalue()
    progress.end("vm/web")
    assert stream.getvalue().endswith(ERASE)


def test_one_alone_has_a_line_on_a_terminal_that_is_kept_up_to_date() -> None:
    stream = Terminal()
    progress = shown(stream, 1)
    for more in ("3 s left", "2 s left"):
        progress.say("vm/web", "Stopping", more)
    progress.clear()
    assert stream.getvalue() == f"{ERASE}vm/web: Stopping, 3 s left{ERASE}vm/web: Stopping, 2 s left{ERASE}"


def test_elsewhere_there_is_a_line_when_the_state_or_its_reason_changes() -> None:
    for total in (1, 2):
        stream = io.StringIO()
        progress = shown(stream, total)
        for state, more in (
            ("Stopped", ""),
            ("Starting", "its disks are made, 7 %"),
            ("Starting", "its disks are made, 12 %"),
            ("Pending", "r2 has no room"),
            ("Pending", "r3 has no room"),
        ):
            progress.say("vm/web", state, more)
        assert stream.getvalue().splitlines() == [
            "vm/web: Starting, its disks are made, 7 %",
            "vm/web: Pending, r2 has no room",
            "vm/web: Pending, r3 has no room",
        ]


def test_what_was_seen_first_is_told_when_it_lasts() -> None:
    stream = io.StringIO()
    progress = shown(stream, 1)  # whose clock goes on by a second each time
    for _ in range(2):
        progress.say("vm/web", "Pending", "no node has room")
    assert stream.getvalue() == ""
    for _ in range(5):
        progress.say("vm/web", "Pending", "no node has room")
    assert stream.getvalue() == "vm/web: Pending, no node has room\n"


def test_a_verb_that_raises_need_not_take_its_line_away(tmp_path) -> None:
    with contextlib.redirect_stderr(Terminal()) as terminal:
        Progress(1).say("nas", "5 %")
        assert main(["backup", "list", "--dir", str(tmp_path)]) == 1
    assert terminal.getvalue().startswith(f"{ERASE}nas: 5 %{ERASE}error: ")
