"""What is read out of an object for people, and how its times are put."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from reconciler.planning.telling.ages import age, human_duration

Object = dict[str, Any]
NOTHING = "-"


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """Everything a description is made of. `vms`: all VMs, for nodes only. `at`: the time of ages."""

    item: Object
    events: Sequence[Object]
    vms: Sequence[Object]
    at: datetime


def part(item: Mapping[str, Any], key: str) -> dict[str, Any]:
    """A map inside a map; empty when absent."""
    value = item.get(key)
    return value if isinstance(value, dict) else {}


def moment(timestamp: object, at: datetime) -> str:
    """`2026-01-31T12:00:00Z (5m ago)`, or nothing."""
    return f"{timestamp} ({age(timestamp, at)} ago)" if timestamp else ""


def until(timestamp: object, at: datetime) -> str:
    """`2026-01-31T12:00:00Z (in 5s)`, or nothing."""
    if not isinstance(timestamp, str) or not timestamp:
        return ""
    try:
        left = (datetime.fromisoformat(timestamp) - at).total_seconds()
    except ValueError, TypeError:
        return timestamp
    return f"{timestamp} (in {human_duration(left)})" if left > 0 else f"{timestamp} (now)"


def seconds(value: object) -> str:
    """An age in a column: tenths while it is short."""
    if not isinstance(value, (int, float)):
        return NOTHING
    return f"{value:.1f}s" if value < 10 else human_duration(value)


def seen(item: Object, at: datetime) -> str:
    """`5m`, or `5m (x3 over 1h)` of an event that was counted."""
    last = age(item.get("time"), at)
    count = item.get("count") or 1
    return (
        f"{last} (x{count} over {age(item.get('firstTime'), at)})"
        if count > 1 and item.get("firstTime")
        else last
    )
