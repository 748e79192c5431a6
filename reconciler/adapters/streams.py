"""The standard streams of a program whose caller has closed some, as with `>&-`."""

from __future__ import annotations

import os
import sys


def open_closed_streams() -> None:
    """Put /dev/null in their places, before any file is opened: that would get the number, and with it what
    libraries and other programs print."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            nothing = open(os.devnull, mode, encoding="utf-8", errors="replace")  # noqa: SIM115 # it stays
            os.set_inheritable(nothing.fileno(), True)
            setattr(sys, name, nothing)
