"""Wall-clock times, as records have them."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

SKEW = 3600.0
"""Seconds by which the clocks of hosts may differ before one of them counts as wrong."""


def ahead(time: str, now: str) -> bool:
    """Whether it is still to come, so that the clock which wrote it was wrong, or this one is. Who waits for
    something that follows from it may wait for years."""
    return between(now, time, otherwise=0.0) > SKEW


def later(wall: str, seconds: float) -> str:
    """The wall-clock time so much later."""
    return (datetime.fromisoformat(wall) + timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")


def between(start: str | None, end: str, *, otherwise: float) -> float:
    """Seconds from one time to another; `otherwise` when one of them is none."""
    try:
        first, last = (datetime.fromisoformat(text or "") for text in (start, end))
    except ValueError:
        return otherwise
    if first.tzinfo is None or last.tzinfo is None:
        first, last = first.replace(tzinfo=UTC), last.replace(tzinfo=UTC)
    return (last - first).total_seconds()
