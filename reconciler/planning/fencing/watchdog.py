"""When a host feeds its hardware watchdog, and when the others can count on its reset (SAFETY rule 14)."""

from __future__ import annotations

MARGIN = 5.0
"""Seconds: the clocks of two hosts do not run alike, and a reset takes a moment."""
_SOFTWARE = ("software watchdog", "softdog")
_COUNTS_TWICE = "iTCO_wdt"
"""Some of Intel's chipsets reset at the second time-out, and their driver does not know which."""


def may_feed(now: float, sent: float | None, period: float) -> bool:
    """`sent`: when the last acknowledged lease was. Both are this host's monotonic seconds."""
    return sent is not None and 0.0 <= now - sent < period / 2


def reset_within(identity: str, period: float) -> float:
    """Seconds for which the lease has to stand still.

    The daemon decides to feed for half a period. Each of three things may then take as long as the device
    waits: until it gets to write, on a host that swaps; until it ends, when Linux feeds the device once
    more (`watchdog_release`); and until the reset."""
    waits = 2 * period if identity == _COUNTS_TWICE else period
    return period / 2 + 3 * waits + MARGIN


def software(identity: str) -> bool:
    """Whether this is the kernel's own timer: it dies with the kernel, so it proves nothing."""
    return not identity or identity.lower() in _SOFTWARE
