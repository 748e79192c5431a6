"""An event loop for tests against twins: nothing comes from outside while they wait, so it takes no time."""

import asyncio
import selectors

LOOK = 0.00001
"""Seconds from one look at the clock to the next, on a busy machine as on an idle one."""


class Impatient(asyncio.SelectorEventLoop):
    """Its clock jumps to the next timer, and stands still while a thread is at work."""

    def __init__(self):
        self._now = 1000.0
        self._working = set()
        selector = selectors.DefaultSelector()
        wait = selector.select

        def select(timeout):
            ready = wait(None if timeout is None or (timeout and self._working) else 0)
            self._now += 0.0 if ready else timeout or 0.0
            return ready

        selector.select = select
        super().__init__(selector)

    def time(self):
        self._now += LOOK
        return self._now

    async def shutdown_default_executor(self, timeout=None):
        """Without the deadline that Python has from 3.12 on: the clock would jump there at once."""
        await super().shutdown_default_executor()

    def run_in_executor(self, executor, func, *args):
        work = super().run_in_executor(executor, func, *args)
        self._working.add(work)
        work.add_done_callback(self._working.discard)
        return work
