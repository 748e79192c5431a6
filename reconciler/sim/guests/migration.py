"""The dummy's side of live migrations: `Migrator` on a `DummyHypervisor` that is on a `GuestWire`.

Invariant: like libvirt's, a hand-over goes on when the daemon that asked for it ends. While it lasts the
guest can be suspended, which then counts as the migration's doing, but not resumed.
"""

from __future__ import annotations

import asyncio
import json

from reconciler.ports.migrator import Guest as Who
from reconciler.ports.migrator import HandOver
from reconciler.resources.domains import ExitReason, Gone, PauseReason
from reconciler.resources.errors import ControllerUnavailable, MigrationFailed, MigrationRefused, NotFound
from reconciler.resources.migrations import Look, Progress
from reconciler.sim.guests.guests import Arrival, Guest, Life, suspend
from reconciler.sim.guests.hypervisor import DummyHypervisor
from reconciler.sim.guests.lifecycle import DummyLifecycle
from reconciler.sim.guests.wire import GuestWire

POLL = 0.05


class DummyMigrator(DummyLifecycle):
    """`ResourceController` and `Migrator`. `host`: its name on the wire."""

    def __init__(self, hypervisor: DummyHypervisor, wire: GuestWire, host: str) -> None:
        super().__init__(hypervisor)
        self._wire = wire
        self._host = host

    async def set_paused(self, name: str, paused: bool, *, timeout: float) -> None:
        """See ResourceController."""
        if self._wire.job(self._host, name) is None:
            await super().set_paused(name, paused, timeout=timeout)
        elif paused:
            await self._suspend_on_its_way(name, timeout)
        else:
            await asyncio.sleep(timeout)
            raise ControllerUnavailable(f"'{name}' is being migrated: it was not resumed in {timeout:g} s")

    async def isolate(self, name: str, *, timeout: float) -> None:
        """See Isolator."""
        if self._wire.job(self._host, name) is None:
            await super().isolate(name, timeout=timeout)
        else:
            await self._suspend_on_its_way(name, timeout)

    async def _suspend_on_its_way(self, name: str, timeout: float) -> None:
        await self._hypervisor.gate("suspend", timeout)
        guest = self._living(name)
        if guest.pause is PauseReason.NONE:
            self._hypervisor.put(suspend(guest, PauseReason.MIGRATION), "Paused")

    def _has_namesake(self, guest: Who) -> bool:
        found = self._hypervisor.get(guest.name)
        return found is not None and found.life is Life.ALIVE and found.uid != guest.uid

    def _own(self, guest: Who) -> Guest:
        if self._has_namesake(guest):
            raise NotFound(f"the domain '{guest.name}' is another one")
        return self._living(guest.name)

    async def offer(self, guest: Who, *, timeout: float) -> str:
        """See Migrator."""
        await self._hypervisor.gate("offer", timeout)
        found = self._own(guest)
        run = [found.incarnation, found.tries]
        return json.dumps({"machine": found.machine, "memory": found.memory, "run": run})

    async def let_in(self, guest: Who, offer: str, *, timeout: float) -> str:
        """See Migrator."""
        await self._hypervisor.gate("let_in", timeout)
        json.loads(offer)
        if self._has_namesake(guest):
            raise MigrationRefused(f"{self._host} has another domain called {guest.name}")
        if why := self._wire.unfit.get(self._host):
            raise MigrationRefused(f"it cannot run on {self._host}: {why}")
        self._wire.let_in(self._host, guest.uid)
        return self._host

    async def shut(self, guest: Who, *, timeout: float) -> None:
        """See Migrator."""
        await self._hypervisor.gate("shut", timeout)
        self._wire.shut(self._host, guest.uid)

    async def hand_over(self, order: HandOver, *, timeout: float) -> None:
        """See Migrator."""
        await self._hypervisor.gate("hand_over", timeout)
        guest = self._own(order.guest)
        job = self._wire.begin(self._host, order.door, guest, order.downtime)
        try:
            async with asyncio.timeout(timeout):
                while not job.done:  # noqa: ASYNC110 - the wire is not of this daemon
                    await asyncio.sleep(POLL)
        except TimeoutError as error:
            self._wire.abort(self._host, guest.name)
            raise ControllerUnavailable(f"'{guest.name}' was not migrated within {timeout:g} s") from error
        if job.failure:
            why = f"'{guest.name}' could not be migrated to {order.door}: {job.failure}"
            raise MigrationFailed(why, cure="ask again")

    async def job(self, guest: Who, *, timeout: float) -> Progress | None:
        """See Migrator."""
        await self._hypervisor.gate("job", timeout)
        found = self._wire.job(self._host, guest.name)
        return self._wire.progress(found) if found is not None else None

    async def allow_downtime(self, guest: Who, seconds: float, *, timeout: float) -> None:
        """See Migrator."""
        await self._hypervisor.gate("allow_downtime", timeout)
        self._wire.allow_downtime(self._host, guest.name, seconds)

    async def abort(self, guest: Who, *, timeout: float) -> None:
        """See Migrator."""
        await self._hypervisor.gate("abort", timeout)
        self._wire.abort(self._host, guest.name)

    async def look(self, guest: Who, *, timeout: float) -> Look:
        """See Migrator."""
        gone = isinstance(await self.observe(guest.name, uid=guest.uid, timeout=timeout), Gone)
        found = self._hypervisor.get(guest.name)
        if gone:
            offered = json.loads(guest.offer or "{}").get("run")
            if found is None or found.exit is not ExitReason.MIGRATED:
                return Look.ABSENT
            return Look.LEFT if offered == [found.incarnation, found.tries - 1] else Look.ABSENT
        if self._has_namesake(guest):
            return Look.ABSENT
        if found is None or found.life is not Life.ALIVE:
            raise ControllerUnavailable(f"the domain '{guest.name}' changes")
        if found.arrival is Arrival.INCOMING:
            return Look.INCOMING
        if found.arrival is Arrival.COMPLETE and found.pause is not PauseReason.NONE:
            return Look.READY
        return Look.PAUSED if found.pause is PauseReason.MIGRATION else Look.RUNNING
