"""Calls into the kernel that may hang (a dead NFS server), each on a worker thread with a deadline.

Invariants: at most `WORKERS` threads of one pool hang; later calls then fail at their deadline too, and the
event loop never waits. Calls that are `about` the same thing are carried out one at a time, in their order:
the thread of one that was given up cannot undo what a later one did.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Hashable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from weakref import WeakValueDictionary

from reconciler.adapters.host.event_loop import post, to_the_end

WORKERS = 4

_turns: WeakValueDictionary[Hashable, asyncio.Lock] = WeakValueDictionary()
"""Of the process, since a thread outlives its adapter: a new session makes those anew, as an edit does."""


class Workers:
    """A few threads that are started when they are first needed."""

    def __init__(self, name: str) -> None:
        self._new_pool = partial(ThreadPoolExecutor, max_workers=WORKERS, thread_name_prefix=name)
        self._pool = self._new_pool()

    async def call[T](
        self,
        work: Callable[[], T],
        *,
        timeout: float | None,
        about: Hashable = None,
        see_through: bool = False,
    ) -> T:
        """The result of `work`. Raises TimeoutError after `timeout` seconds; work that has begun goes on.
        With `see_through` that error, or a cancellation, waits for its end."""
        async with asyncio.timeout(timeout):
            future = await self._submit(work, about)
            result = asyncio.wrap_future(future)
            return await (to_the_end(result, future.cancel) if see_through else result)

    async def call_to_the_end[T](self, work: Callable[[threading.Event], T], *, about: Hashable = None) -> T:
        """The result of long work, without a deadline. When this task is cancelled, the work's event is set,
        and its end is awaited before the cancellation goes on: nothing is still at work afterwards."""
        stop = threading.Event()
        future = await self._submit(lambda: work(stop), about)
        return await to_the_end(asyncio.wrap_future(future), stop.set)

    def close(self) -> None:
        """The threads end when their work is done, as those of any executor that nobody has. Who is in the
        middle of several calls goes on, with new ones."""
        self._pool = self._new_pool()

    async def _submit[T](self, work: Callable[[], T], about: Hashable) -> Future[T]:
        """Waits for its turn without a thread, so that one thing that hangs takes only one of them."""
        if about is None:
            return self._pool.submit(work)
        loop = asyncio.get_running_loop()
        turn = _turns.setdefault((loop, about), asyncio.Lock())
        await turn.acquire()
        try:
            future = self._pool.submit(work)
        except BaseException:
            turn.release()
            raise
        future.add_done_callback(lambda _: post(loop, turn.release))
        return future
