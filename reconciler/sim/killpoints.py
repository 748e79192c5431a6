"""A store and a controller that stop the world at their n-th call: the daemon dies there, before or after the
call took effect. With them a test can kill a node at every step of whatever it does."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from reconciler.ports.controller import (
    Controller,
    Isolator,
    ResourceController,
)
from reconciler.ports.store import Store
from reconciler.resources import keys
from reconciler.resources.changes import LiveChange
from reconciler.resources.domains import Definition, Observed
from reconciler.resources.kinds import Kind
from reconciler.resources.transactions import KeyValue, Listing, Resolution, Txn, TxnResult, WatchResult
from reconciler.sim.guests.lent import LentController, LentLifecycle


@dataclass(slots=True)
class Killpoint:
    """The n-th counted call (from 1) never returns; `after`: its effect happened. 0 never kills."""

    at: int = 0
    after: bool = False
    count: int = 0
    what: str = ""
    reached: asyncio.Event = field(default_factory=asyncio.Event)

    async def pass_through[T](self, what: str, call: Callable[[], Awaitable[T]]) -> T:
        """Do the call, or die at it."""
        if self.reached.is_set():
            await asyncio.Event().wait()
        self.count += 1
        if self.count != self.at:
            return await call()
        self.what = what
        self.reached.set()
        if self.after:
            await call()
        await asyncio.Event().wait()
        raise AssertionError("a dead daemon goes on")


_OF_THE_NODE = tuple(keys.node_status(kind, "") for kind in (Kind.NODE, Kind.STORAGE_POOL))
"""What a node reports of itself now and then: no step of what it does, and it would shift their numbers."""


class KillStore:
    """Counts transactions."""

    def __init__(self, inner: Store, point: Killpoint) -> None:
        self._inner = inner
        self._point = point

    async def get(self, keys: Sequence[str], *, timeout: float = 2.0) -> Mapping[str, KeyValue]:
        return await self._inner.get(keys, timeout=timeout)

    async def list(self, prefix: str, *, timeout: float = 2.0) -> Listing:
        return await self._inner.list(prefix, timeout=timeout)

    async def txn(self, txn: Txn, *, timeout: float = 2.0) -> TxnResult:
        written = sorted([put.key for put in txn.puts] + list(txn.deletes))
        if all(key.startswith(_OF_THE_NODE) for key in written) and not self._point.reached.is_set():
            return await self._inner.txn(txn, timeout=timeout)
        what = f"txn {' '.join(written)}"
        return await self._point.pass_through(what, lambda: self._inner.txn(txn, timeout=timeout))

    async def watch(self, since: int, *, timeout: float) -> WatchResult:
        return await self._inner.watch(since, timeout=timeout)

    async def resolve(self, txn_id: str, *, timeout: float = 2.0) -> Resolution:
        return await self._inner.resolve(txn_id, timeout=timeout)

    async def txn_at(self, revision: int, *, timeout: float = 2.0) -> str | None:
        return await self._inner.txn_at(revision, timeout=timeout)

    async def close(self) -> None:
        await self._inner.close()


class KillLifecycle(LentLifecycle):
    """Counts the calls that change something; `calls` lists what took effect."""

    def __init__(self, inner: ResourceController, point: Killpoint, calls: list[str]) -> None:
        super().__init__(inner)
        self._point = point
        self._calls = calls

    async def create(self, definition: Definition, *, timeout: float) -> Observed:
        call = partial(super().create, definition, timeout=timeout)
        return await self._do(f"create {definition.name}", call)

    async def isolate(self, name: str, *, timeout: float) -> None:
        if isinstance(self._inner, Isolator):
            await self._do(f"isolate {name}", partial(super().isolate, name, timeout=timeout))

    async def reset(self, name: str, *, timeout: float) -> None:
        await self._do(f"reset {name}", partial(super().reset, name, timeout=timeout))

    async def set_paused(self, name: str, paused: bool, *, timeout: float) -> None:
        what = f"{'pause' if paused else 'resume'} {name}"
        await self._do(what, partial(super().set_paused, name, paused, timeout=timeout))

    async def change(self, definition: Definition, change: LiveChange, *, timeout: float) -> None:
        call = partial(super().change, definition, change, timeout=timeout)
        await self._do(f"change {definition.name}: {', '.join(change.paths)}", call)

    async def take_over(self, definition: Definition, *, timeout: float) -> None:
        call = partial(super().take_over, definition, timeout=timeout)
        await self._do(f"take over {definition.name}", call)

    async def give_back(self, name: str, *, uid: str, timeout: float) -> None:
        await self._do(f"give back {name}", partial(super().give_back, name, uid=uid, timeout=timeout))

    async def shutdown(self, name: str, *, timeout: float) -> None:
        await self._do(f"shutdown {name}", partial(super().shutdown, name, timeout=timeout))

    async def destroy(self, name: str, *, uid: str, timeout: float) -> None:
        await self._do(f"destroy {name}", partial(super().destroy, name, uid=uid, timeout=timeout))

    async def _do[T](self, what: str, call: Callable[[], Awaitable[T]]) -> T:
        async def counted() -> T:
            result = await call()
            self._calls.append(what)
            return result

        return await self._point.pass_through(what, counted)


class KillController(LentController):
    """A controller whose lifecycle has a killpoint."""

    def __init__(self, inner: Controller, point: Killpoint) -> None:
        self.calls: list[str] = []
        super().__init__(inner, KillLifecycle(inner.lifecycle, point, self.calls))
