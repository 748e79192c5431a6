"""A disk that stands still: the first call of a function stays in its thread until the test lets it go on."""

import asyncio
import threading


class Held:
    """For `async with`: on leaving it, the call goes on and is waited for."""

    def __init__(self, monkeypatch, owner, name):
        self._first, self._free = threading.Lock(), threading.Event()
        self._reached, self._ended = asyncio.Event(), asyncio.Event()
        real, loop = getattr(owner, name), asyncio.get_running_loop()

        def call(*args):
            if not self._first.acquire(blocking=False):
                return real(*args)
            loop.call_soon_threadsafe(self._reached.set)
            self._free.wait()
            try:
                return real(*args)
            finally:
                loop.call_soon_threadsafe(self._ended.set)

        monkeypatch.setattr(owner, name, call)

    async def __aenter__(self):
        return self

    async def __aexit__(self, *error):
        self._free.set()
        await asyncio.wait_for(self._ended.wait(), 60.0)

    async def begin(self, work):
        """Its task, once it is in the call."""
        task = asyncio.create_task(work)
        await asyncio.wait_for(self._reached.wait(), 60.0)
        return task

    async def outlasts(self, task):
        """Whether the task is still there after a time in which it would have ended, if nothing held it."""
        done, _ = await asyncio.wait({task}, timeout=0.2)
        return not done
