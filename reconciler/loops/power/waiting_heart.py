"""The heartbeats of a daemon that waits for its store, so that orders to shut down reach it, and the others.

Invariants: it says that it waits, so that the others take it for one whose daemon is away; it speaks in the
name of the last session: the store knows whether a fence has ended that one; and that it does not hear a node
is no word against that node before it has listened for long enough.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from reconciler.loops.fencing.lobby import Lobby
from reconciler.loops.host.supervisor import Life
from reconciler.loops.membership.heartbeats import read_heartbeat, send_heartbeat
from reconciler.loops.power.orders import OrderKeeper
from reconciler.planning.fencing.homecoming import LastRun
from reconciler.planning.fencing.proofs import hearsay
from reconciler.planning.membership.liveness import mesh_peers
from reconciler.planning.timers import Timers
from reconciler.ports.clock import Clock
from reconciler.ports.transport import Message, Topic, Transport
from reconciler.resources.codec import encode
from reconciler.resources.membership import Heartbeat, NodeHealth
from reconciler.resources.shutdowns import PowerWord

log = logging.getLogger(__name__)

WAITS = "it waits for its store; guests run on"
FENCED = "this host was fenced: it waits to be let in"


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitingContext:
    """`last`: what this host's last run left; `number`: of the first heartbeat, above any ever sent.
    `barred()`: the store has answered that this daemon may not begin, so another machine may be the node."""

    node: str
    boot_id: str
    version: str
    last: LastRun
    transport: Transport
    keeper: OrderKeeper
    clock: Clock
    timers: Timers
    number: int
    barred: Callable[[], bool] = lambda: False


class WaitingHeart:
    """`loops` are to run until the store opens."""

    def __init__(self, context: WaitingContext) -> None:
        self.lobby: Lobby | None = None
        """While this host is fenced."""
        self.looked: Callable[[], tuple[str, tuple[str, ...]]] = lambda: ("", ())
        """As PowerDown.word."""
        self._context = context
        self._number = context.number
        self._said: dict[str, Heartbeat] = {}
        peers = mesh_peers(context.node, context.last.members)
        self._heard = dict.fromkeys(peers, context.clock.monotonic())

    def loops(self) -> Mapping[str, Life]:
        """What is to run, by name."""
        return {"mesh": self._run_mesh, "waiting heart": self.run}

    def words(self) -> Mapping[str, PowerWord]:
        """The last word of every other node that was heard."""
        return {name: said.power for name, said in self._said.items()}

    async def run(self) -> None:
        """Listen, and tell: regularly, and at once what is new."""
        undo = (self._context.transport.listen(self._hear), self._context.keeper.subscribe(self.beat))
        try:
            while True:
                self.beat()
                await asyncio.sleep(self._context.timers.mesh_heartbeat)
        finally:
            for each in undo:
                each()

    async def _run_mesh(self) -> None:
        """Until this daemon is barred: of two that speak as one node, the others hear either."""
        mesh = asyncio.create_task(self._context.transport.run())
        try:
            while not (mesh.done() or self._context.barred()):
                await asyncio.wait({mesh}, timeout=self._context.timers.mesh_heartbeat)
            if mesh.done():
                mesh.result()
        finally:
            mesh.cancel()
            await asyncio.gather(mesh, return_exceptions=True)
        await asyncio.Event().wait()

    def beat(self) -> None:
        """One heartbeat to every node that the last run knew."""
        context = self._context
        self._number += 1
        send_heartbeat(context.transport, context.node, context.last.members, encode(self._heartbeat()))

    def _hear(self, name: str, message: Message) -> None:
        if message.topic is not Topic.HEARTBEAT:
            return
        heartbeat = read_heartbeat(name, message)
        if heartbeat is None:
            return
        self._heard[name] = self._context.clock.monotonic()
        self._said[name] = heartbeat
        self._context.keeper.hear(heartbeat.power)

    def _heartbeat(self) -> Heartbeat:
        context = self._context
        since = context.clock.monotonic() - 2 * context.timers.mesh_silent
        lobby = self.lobby
        reason, empty, obstacle = (FENCED, lobby.empty, lobby.obstacle) if lobby else (WAITS, False, "")
        hears = tuple(sorted(name for name, at in self._heard.items() if at >= since))
        return Heartbeat(
            node=context.node,
            session=context.last.session,
            boot_id=context.boot_id,
            sequence=self._number,
            version=context.version,
            reason=reason,
            waits=lobby is None,
            empty=empty,
            hearsay=hearsay(said for name, said in self._said.items() if name in hears) if empty else 0,
            hears=hears,
            power=context.keeper.word(*self.looked()),
            health=NodeHealth(store=False, problems=tuple(filter(None, (reason, obstacle)))),
        )
