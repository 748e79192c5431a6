"""A daemon that is started while its host is fenced, in the boot that was fenced: it cannot read the store,
and makes sure that nothing of the cluster is left here. Then waiting_heart.py says so, and it is let in.
In another boot it may let itself in.

Invariants (SAFETY rules 7, 9, 15): a guest is ended only while the whole host is on the blocklist for years,
which nothing but a fence does, and only one with this cluster's and this node's marks; one that came by hand
or has a lost store's mark is paused. `empty` is said only when every controller has answered that it has
none, and no process of QEMU is on this host.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial

from reconciler.loops.host.supervisor import Life
from reconciler.planning.fencing.homecoming import LastRun, kept_out_by
from reconciler.ports.controller import Controller, Isolator, ResourceController
from reconciler.resources.domains import DomainPhase, Observed
from reconciler.resources.errors import ControllerUnavailable, FenceFailed, VclError

log = logging.getLogger(__name__)

LOOK = 2.0
WITHIN = 10.0
"""Seconds for a controller to answer."""


class OwnKey:
    """Takes this host off the blocklist while its daemon waits for the store. `refusal()`: what
    `may_let_itself_in` says now. One refusal is final: a killed QEMU's last write may be under way."""

    def __init__(self, refusal: Callable[[], str]) -> None:
        self._refusal = refusal
        self._refused: str | None = None

    async def turn(self, listed: Callable[[], Awaitable[bool]], lift: Callable[[], Awaitable[None]]) -> None:
        """Before each attempt at the store. Raises what the two raise."""
        if self._refused is None:
            self._refused = self._refusal()
        if self._refused or not await listed():
            return
        # A guest may have come while the daemon waited. None opens an image once the host is listed.
        self._refused = self._refusal()
        if self._refused:
            log.warning("this host does not take itself off the blocklist: %s", self._refused)
        else:
            await lift()


@dataclass(frozen=True, slots=True, kw_only=True)
class LobbyContext:
    """`last`: what this host's last run left. `fenced()`: whether the blocklist has the whole host, for
    years; raises FenceFailed when that cannot be told. `guests()`: whether a process of QEMU is here, None:
    unknown."""

    node: str
    last: LastRun
    controllers: Mapping[str, Controller]
    fenced: Callable[[], Awaitable[bool]]
    guests: Callable[[], bool | None]


class Lobby:
    """`loops` are to run until the store opens; the controllers are open meanwhile."""

    def __init__(self, context: LobbyContext) -> None:
        self.empty = False
        self.obstacle = ""
        """What keeps the host out until a person sees to it."""
        self._context = context

    def loops(self) -> Mapping[str, Life]:
        """What is to run, by name."""
        found: dict[str, Life] = {"look": self._look}
        for name, controller in self._context.controllers.items():
            found[f"controller {name}"] = partial(_hold_open, controller)
        return found

    async def step(self) -> None:
        """One look at this host: end what is the cluster's, and see whether anything is left."""
        try:
            self.empty = await self._context.fenced() and await self._nothing_left()
        except FenceFailed as error:
            self.empty = False
            log.info("lobby: not known to be empty: %s", error)
        except ControllerUnavailable as error:
            self.empty = False
            self._tell(f"what is left on it is not known: {error}")

    async def _nothing_left(self) -> bool:
        context, found, staying = self._context, False, []
        for controller in context.controllers.values():
            for domain in await controller.lifecycle.inventory(timeout=WITHIN):
                if context.last.owns(domain):
                    found = True
                    if not await self._is_ended(controller.lifecycle, domain):
                        staying.append(domain.name)
        if not found and context.guests() is not False:
            self._tell("a process of QEMU is left on it, or that cannot be told: `pgrep -a qemu`")
            return False
        self._tell(kept_out_by(context.node, staying) if staying else "")
        return not found

    async def _is_ended(self, lifecycle: ResourceController, domain: Observed) -> bool:
        context = self._context
        try:
            if domain.is_marked(context.last.cluster_uid, context.node):
                log.warning("this host was fenced: ending %s", domain.name)
                await lifecycle.destroy(domain.name, uid=domain.uid, timeout=WITHIN)
                return True
            if domain.phase is DomainPhase.RUNNING and isinstance(lifecycle, Isolator):
                log.warning("this host was fenced: pausing %s", domain.name)
                await lifecycle.isolate(domain.name, timeout=WITHIN)
        except VclError as error:
            log.warning("lobby: %s: %s", domain.name, error)
        return False

    def _tell(self, obstacle: str) -> None:
        if obstacle and obstacle != self.obstacle:
            log.warning("node %s: %s", self._context.node, obstacle)
        self.obstacle = obstacle

    async def _look(self) -> None:
        while True:
            await self.step()
            await asyncio.sleep(LOOK)


async def _hold_open(controller: Controller) -> None:
    await controller.open()
    await asyncio.Event().wait()
