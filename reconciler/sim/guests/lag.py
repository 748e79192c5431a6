"""A hypervisor whose calls take time (`Faults.lag`), so that the world changes between a look and an act.

Invariant: calls are carried out in the order in which they were made, also one whose caller has given up: as
by a libvirtd that stood still.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from functools import partial
from random import Random
from types import SimpleNamespace
from typing import Any, cast

from reconciler.resources.errors import ControllerUnavailable, VclError
from reconciler.sim.guests.hypervisor import DummyHypervisor

NEXT = 1e-6
"""Seconds between two calls that have waited: timers of one moment come in any order."""


class Lag:
    """Of one daemon's calls."""

    def __init__(self, hypervisor: DummyHypervisor, random: Random) -> None:
        self._hypervisor = hypervisor
        self._random = random
        self._last = 0.0

    def of[T](self, part: T) -> T:
        """That part of a controller, with all that it can do."""
        found = {name: getattr(part, name) for name in dir(part) if not name.startswith("_")}
        calls = {
            name: partial(self._call, it) for name, it in found.items() if inspect.iscoroutinefunction(it)
        }
        return cast(T, SimpleNamespace(**found | calls))

    async def _call[T](
        self, call: Callable[..., Awaitable[T]], *words: Any, timeout: float, **more: Any
    ) -> T:
        lag, now = self._hypervisor.faults.lag, self._hypervisor.now()
        if not lag and self._last < now:
            return await call(*words, timeout=timeout, **more)
        self._last = max(self._last + NEXT, now + lag * self._random.random())

        async def late(at: float) -> T | VclError:
            await asyncio.sleep(at - self._hypervisor.now())
            try:
                answer: T | VclError = await call(*words, timeout=timeout, **more)
            except VclError as error:
                answer = error
            await asyncio.sleep(lag * self._random.random())
            return answer

        task = asyncio.create_task(late(self._last))
        self._hypervisor.backlog.add(task)
        task.add_done_callback(self._hypervisor.backlog.discard)
        await asyncio.wait([task], timeout=timeout)
        if not task.done():
            raise ControllerUnavailable(f"the dummy hypervisor did not answer within {timeout:g} s")
        if isinstance(answer := task.result(), VclError):
            raise answer
        return answer
