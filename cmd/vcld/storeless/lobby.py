"""The daemon before its store opens: what it says and hears meanwhile (loops/power/waiting_heart.py), and
what it does on a host that was fenced (loops/fencing/lobby.py)."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import AsyncIterator

import reconciler
from reconciler.adapters.host.machine import facts as host
from reconciler.loops.fencing.lobby import Lobby, LobbyContext
from reconciler.loops.host.supervisor import Supervisor
from reconciler.loops.power.orders import OrderKeeper
from reconciler.loops.power.waiting_heart import WaitingContext, WaitingHeart
from reconciler.planning.fencing.homecoming import LastRun, speaks_for
from reconciler.planning.timers import load_timers
from reconciler.resources.errors import FenceFailed, VclError
from vcld.config import Config
from vcld.parts import CLOCK, IDS, build_controllers, host_identity, make_transport
from vcld.storeless.homecoming import Homecoming

log = logging.getLogger(__name__)

LOOK = 5.0


@contextlib.asynccontextmanager
async def heard_meanwhile(
    config: Config, homecoming: Homecoming, keeper: OrderKeeper
) -> AsyncIterator[WaitingHeart | None]:
    """Be on the mesh until the end of the block; None: there is none, or nobody is known there."""
    heart = _heart(config, homecoming, keeper)
    supervisor = Supervisor(CLOCK, IDS)
    supervisor.start(heart.loops() if heart is not None else {})
    try:
        yield heart
    finally:
        await supervisor.stop()


def _heart(config: Config, homecoming: Homecoming, keeper: OrderKeeper) -> WaitingHeart | None:
    identity, last = host_identity(config), homecoming.last()
    if last is None or not speaks_for(last, homecoming.now):
        return None
    try:
        transport = make_transport(config, identity.node, last.cluster_uid)
    except VclError as error:
        log.error("this node is not on the mesh: %s", error)
        return None
    if transport is None:
        return None
    return WaitingHeart(
        WaitingContext(
            node=identity.node,
            boot_id=identity.boot_id,
            version=reconciler.__version__,
            last=last,
            transport=transport,
            keeper=keeper,
            clock=CLOCK,
            timers=load_timers(config.timers),
            number=time.time_ns() // 1_000_000,
            barred=lambda: homecoming.barred,
        )
    )


@contextlib.asynccontextmanager
async def waiting_for_the_fence(
    config: Config, homecoming: Homecoming, heart: WaitingHeart | None
) -> AsyncIterator[None]:
    """Be in the lobby as soon as it is seen that this host is fenced, until the end of the block."""
    waiting = asyncio.create_task(_wait(config, homecoming, heart))
    try:
        yield
    finally:
        waiting.cancel()
        for error in await asyncio.gather(waiting, return_exceptions=True):
            if isinstance(error, Exception):
                log.warning("waiting for the end of a fence: %s", error)


async def _wait(config: Config, homecoming: Homecoming, heart: WaitingHeart | None) -> None:
    last = homecoming.last()
    if heart is None or last is None:
        return
    while True:
        if await _fenced(homecoming):
            log.warning(
                "this host is fenced: waiting to be let in, once nothing of the cluster is left on it"
            )
            await _stay(config, homecoming, last, heart)
        await asyncio.sleep(LOOK)


async def _fenced(homecoming: Homecoming) -> bool:
    try:
        return await homecoming.fenced()
    except FenceFailed as error:
        log.info("whether this host is fenced is not known: %s", error)
        return False


async def _stay(config: Config, homecoming: Homecoming, last: LastRun, heart: WaitingHeart) -> None:
    node = host_identity(config).node
    controllers = build_controllers(config, node, last.cluster_uid)
    heart.lobby = Lobby(
        LobbyContext(
            node=node,
            last=last,
            controllers=controllers,
            fenced=homecoming.fenced,
            guests=host.has_guests,
        )
    )
    supervisor = Supervisor(CLOCK, IDS)
    supervisor.start(heart.lobby.loops())
    try:
        await asyncio.Event().wait()
    finally:
        await supervisor.stop()
        for controller in controllers.values():
            with contextlib.suppress(VclError, TimeoutError):
                async with asyncio.timeout(5.0):
                    await controller.close()
