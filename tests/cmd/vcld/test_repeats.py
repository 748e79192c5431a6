"""What the daemon's log leaves out."""

from __future__ import annotations

import logging

from vcld.logs import Repeats

from reconciler.resources.errors import StoreUnavailable


def passing(*lines: tuple[float, object]) -> list[float]:
    repeats = Repeats()
    records = (logging.makeLogRecord({"msg": "%s", "args": (what,), "created": at}) for at, what in lines)
    return [record.created for record in records if repeats.filter(record)]


def test_an_error_that_lasts_is_told_once_a_minute_and_another_one_at_once() -> None:
    away, fenced = StoreUnavailable("no answer"), StoreUnavailable("blocklisted")
    assert passing((0, away), (1, away), (2, fenced), (59, away), (60, away), (61, away)) == [0, 2, 60]


def test_what_happens_twice_is_told_twice() -> None:
    assert passing((0, "Starting -> Running"), (1, "Starting -> Running")) == [0, 1]
