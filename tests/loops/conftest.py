"""The loops are tested against twins, so nothing comes from outside while they wait: it takes no time."""

import asyncio
import selectors
from datetime import UTC, datetime, timedelta

import pytest

from reconciler.adapters.host.clock import SystemClock


class Impatient(asyncio.SelectorEventLoop):
    """Its clock jumps to the next timer, unless a thread is at work. `skipped`: seconds, in this test."""

    skipped = 0.0

    def __init__(self):
        self._working = set()
        selector = selectors.DefaultSelector()
        wait = selector.select

        def select(timeout):
            if not timeout or self._working:
                return wait(timeout)
            if not (ready := wait(0)):
                Impatient.skipped += timeout
            return ready

        selector.select = select
        super().__init__(selector)

    def time(self):
        return super().time() + Impatient.skipped

    def run_in_executor(self, executor, func, *args):
        work = super().run_in_executor(executor, func, *args)
        self._working.add(work)
        work.add_done_callback(self._working.discard)
        return work


def pytest_asyncio_loop_factories(config, item):
    on_disk = hasattr(item.module, "SqliteStore")  # it has threads of its own
    return {"loop": asyncio.new_event_loop if on_disk else Impatient}


@pytest.fixture(autouse=True)
def _the_system_clock_jumps_along(monkeypatch):
    monotonic = SystemClock.monotonic

    def wall(_):
        return (datetime.now(UTC) + timedelta(seconds=Impatient.skipped)).strftime("%Y-%m-%dT%H:%M:%SZ")

    monkeypatch.setattr(Impatient, "skipped", 0.0)
    monkeypatch.setattr(SystemClock, "monotonic", lambda clock: monotonic(clock) + Impatient.skipped)
    monkeypatch.setattr(SystemClock, "wall", wall)
