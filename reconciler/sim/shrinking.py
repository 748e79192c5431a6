"""From a random run that failed to one that a person can read: the same failure after a few accidents."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import replace

from reconciler.sim.soak import Plan, RunFailed

GAPS = (10.0, 30.0, 120.0)
"""Seconds between accidents that are tried, in this order; longer ones let more timers run out."""
Run = Callable[[Plan], object]
"""Raises RunFailed."""


def shrink(failed: RunFailed, run: Run) -> Iterator[RunFailed]:
    """After each try the smallest so far, so that the caller can end it when it likes. Of the last one no
    accident can be left out."""

    def still(only: tuple[float, ...], gap: float) -> bool:
        nonlocal failed
        try:
            run(replace(failed.plan, only=only, gap=gap))
        except RunFailed as again:
            if _kind(again) == _kind(failed):
                failed = again
        return (failed.plan.only, failed.plan.gap) == (only, gap)

    many, before = len(failed.accidents), None
    while many > 1 or failed is not before:
        many, before = max(1, min(many, len(failed.accidents)) // 2), failed
        for gap in GAPS:
            if gap < failed.plan.gap:
                still(failed.accidents, gap)
                yield failed
        # From the end: what is left out there changes nothing before it.
        for end in range(len(failed.accidents), 0, -many):
            still(failed.accidents[: max(0, end - many)] + failed.accidents[end:], failed.plan.gap)
            yield failed


def _kind(failed: RunFailed) -> list[str]:
    """Its first words, without times, nodes and VMs."""
    words = (word for word in str(failed).split() if re.fullmatch("[a-z]{2,}", word))
    return [type(failed.__cause__).__name__, *words][:5]
