"""Calls into the kernel that may hang (a dead NFS server), each on a worker thread with a deadline.

Invariant: at most `WORKERS` threads of one pool hang; later calls then fail at their deadline too, and the
event loop never waits.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from reconciler.adapters.host.event_loop import to_the_end

WORKERS = 4


class Workers:
    """A few threads that are started when they are first needed. With one, calls are carried out in their
    order: none that was given up can overtake a later one."""

    def __init__(self, name: str, *, threads: int = WORKERS) -> None:
        self._pool = ThreadPoolExecutor(max_workers=threads, thread_name_prefix=name)

    async def call[T](self, work: Callable[[], T], *, timeout: float | None) -> T:
        """The result of `work`. Raises TimeoutError after `timeout` seconds; the work may still be done."""
        future = asyncio.get_running_loop().run_in_executor(self._pool, work)
        async with asyncio.timeout(timeout):
            return await future

    async def call_to_the_end[T](self, work: Callable[[threading.Event], T]) -> T:
        """The result of long work, without a deadline. When this task is cancelled, the work's event is set,
        and its end is awaited before the cancellation goes on: nothing is still at work afterwards."""
        stop = threading.Event()
        future = asyncio.get_running_loop().run_in_executor(self._pool, work, stop)
        return await to_the_end(future, stop.set)

    def close(self) -> None:
        """Let the threads end when they can."""
        self._pool.shutdown(wait=False, cancel_futures=True)
