"""A simulated daemon before its store opens: the very loops by which it is on the mesh, obeys an order to
shut down, and waits to be let in on a host that was fenced.

Invariant: as in the daemon, it is in the lobby only while the blocklist has the whole host.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

from reconciler.loops.fencing.lobby import Lobby, LobbyContext
from reconciler.loops.host.supervisor import Supervisor
from reconciler.loops.power.down import Machines, PowerDown, PowerDownContext
from reconciler.loops.power.orders import OrderKeeper
from reconciler.loops.power.waiting_heart import WaitingContext, WaitingHeart
from reconciler.planning.fencing.homecoming import LastRun
from reconciler.planning.timers import Timers
from reconciler.ports.controller import Controller
from reconciler.ports.power import HostSwitch
from reconciler.resources.errors import FenceFailed
from reconciler.sim.site.ceph import SiteCeph
from reconciler.sim.world import NodePorts

PATIENCE = 1.0
"""Seconds for the store to answer before anything of this is begun."""
LOOK = 5.0
FIRST = 10**9
"""Above every number of a heartbeat that a run sends."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitingRoom:
    """`node`: what the daemon is called; `last`: what its last run left; no `site`: nobody is fenced;
    `barred`: as WaitingContext has it."""

    node: str
    ports: NodePorts
    last: LastRun
    controller: Controller
    keeper: OrderKeeper
    timers: Timers
    switch: HostSwitch
    site: SiteCeph | None
    barred: Callable[[], bool]

    @contextlib.asynccontextmanager
    async def open(self) -> AsyncIterator[None]:
        """Wait there until the end of the block."""
        supervisor = Supervisor(self.ports.clock, self.ports.ids)
        waiting = asyncio.create_task(self._wait(supervisor))
        try:
            yield
        finally:
            waiting.cancel()
            await asyncio.gather(waiting, return_exceptions=True)
            await supervisor.stop()

    async def _wait(self, supervisor: Supervisor) -> None:
        await asyncio.sleep(PATIENCE)
        heart = self._heart()
        down = self._power_down(heart)
        heart.looked = down.word
        await self.controller.open()
        supervisor.start({**heart.loops(), "orders": self.keeper.run, "shutdown": down.run})
        if self.site is None:
            return
        while True:
            with contextlib.suppress(FenceFailed):
                if await self._fenced(self.site):
                    break
            await asyncio.sleep(LOOK)
        self.ports.log("this host is fenced: waiting to be let in")
        heart.lobby = self._lobby(self.site)
        supervisor.start(heart.lobby.loops())

    def _heart(self) -> WaitingHeart:
        return WaitingHeart(
            WaitingContext(
                node=self.node,
                boot_id=self.ports.boot_id,
                version="sim",
                last=self.last,
                transport=self.ports.transport,
                keeper=self.keeper,
                clock=self.ports.clock,
                timers=self.timers,
                number=FIRST + int(self.ports.clock.monotonic() * 1000),
                barred=self.barred,
            )
        )

    def _power_down(self, heart: WaitingHeart) -> PowerDown:
        return PowerDown(
            PowerDownContext(
                node=self.node,
                owns=self.last.owns,
                clock=self.ports.clock,
                keeper=self.keeper,
                controllers={self.controller.name: self.controller},
                machines=Machines,
                event=lambda *said: None,
                words=heart.words,
                switch=self.switch,
            )
        )

    def _lobby(self, site: SiteCeph) -> Lobby:
        return Lobby(
            LobbyContext(
                node=self.node,
                last=self.last,
                controllers={self.controller.name: self.controller},
                fenced=lambda: self._fenced(site),
                guests=lambda: bool(site.living(self.ports.name)),
            )
        )

    async def _fenced(self, site: SiteCeph) -> bool:
        if not site.reaches(self.ports.name) or site.blocklist.hang:
            raise FenceFailed("the monitors did not answer")
        return site.shuts_out(self.ports.name)
