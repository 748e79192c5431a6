"""What others than the agent do to a VM, in its turn: nothing else happens to it meanwhile, and the agent
looks at it right afterwards."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from reconciler.loops.guests.steps.claims import Job
from reconciler.resources.errors import ConflictError, VclError


@dataclass(frozen=True, slots=True)
class _Asked:
    work: Callable[[Job], Awaitable[Any]]
    done: asyncio.Future[Any]


class Turns:
    """`wake(vm)`: have the agent look at it."""

    def __init__(self, wake: Callable[[str], None]) -> None:
        self._wake = wake
        self._asked: dict[str, list[_Asked]] = {}
        self.under_way: set[str] = set()
        """The VMs whose turn it is."""

    async def take[T](self, vm: str, work: Callable[[Job], Awaitable[T]]) -> T:
        """What `work` gives. Raises VclError as it does, and ConflictError for a VM that is not here."""
        done: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._asked.setdefault(vm, []).append(_Asked(work, done))
        self._wake(vm)
        return await done

    async def give(self, vm: str, look: Callable[[], Awaitable[Job | None]]) -> None:
        """Its turn has come."""
        for asked in self._asked.pop(vm, ()):
            if asked.done.done():
                continue  # nobody waits any more
            self.under_way.add(vm)
            try:
                job = await look()
                if job is None:
                    raise ConflictError(f"this node knows nothing of virtualmachine '{vm}'")
                found = await asked.work(job)
                if not asked.done.done():
                    asked.done.set_result(found)
            except VclError as error:
                if not asked.done.done():
                    asked.done.set_exception(error)
            finally:
                self.under_way.remove(vm)
                asked.done.cancel()
