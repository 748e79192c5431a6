"""Calls on worker threads, and the end of who waits for them."""

from __future__ import annotations

import asyncio
import threading
import time

import pytest

from reconciler.adapters.host.blocking import WORKERS, Workers


async def test_it_returns_the_result_or_gives_up_at_the_deadline() -> None:
    workers, gate = Workers("test"), threading.Event()
    assert await workers.call(lambda: 3, timeout=30.0) == 3
    with pytest.raises(TimeoutError):
        await workers.call(lambda: gate.wait(30), timeout=0.01)
    gate.set()
    workers.close()


@pytest.mark.parametrize("steps", range(5))
async def test_a_cancellation_is_never_lost_when_the_work_ends_at_the_same_moment(steps: int) -> None:
    """Whichever step of the event loop that is: a loop of the daemon's that went on would keep it from
    ending."""
    workers, gate = Workers("test"), threading.Event()

    async def keep() -> None:
        await workers.call(lambda: gate.wait(30), timeout=30.0)
        await asyncio.Event().wait()

    task = asyncio.create_task(keep())
    await asyncio.sleep(0)
    gate.set()
    time.sleep(0.05)  # the work has ended, and the event loop has not seen it yet
    for _ in range(steps):
        await asyncio.sleep(0)
    task.cancel()
    done, _ = await asyncio.wait({task}, timeout=5.0)
    task.cancel()
    assert done
    assert task.cancelled()
    workers.close()


async def test_closing_cancels_nobody_who_waits_for_a_thread():
    """A pool is closed when its manifest is edited; a task that is cancelled ends without a word."""
    workers, gate = Workers("test"), threading.Event()
    calls = [
        asyncio.create_task(workers.call(lambda: gate.wait(30), timeout=30.0)) for _ in range(WORKERS + 1)
    ]
    await asyncio.sleep(0)
    workers.close()
    gate.set()
    assert await asyncio.gather(*calls, return_exceptions=True) == [True] * len(calls)


async def test_work_that_is_seen_through_has_its_deadline_only_until_it_begins():
    workers, gate, done = Workers("test"), threading.Event(), []
    busy = [asyncio.create_task(workers.call(lambda: gate.wait(30), timeout=30.0)) for _ in range(WORKERS)]
    await asyncio.sleep(0)
    with pytest.raises(TimeoutError):
        await workers.call(lambda: done.append("late"), timeout=0.01, about="a", see_through=True)
    gate.set()
    await asyncio.gather(*busy)
    await workers.call(lambda: done.append("next"), timeout=30.0, about="a")
    assert done == ["next"]
