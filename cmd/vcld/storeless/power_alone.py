"""An order to shut down on a host whose daemon has no store: it waits for it, or does not run at all.

Invariants (SAFETY rule 20): the order is on this host's disk first; what ends guests is the very loop that a
daemon with a store runs, for domains with this cluster's and this node's marks only. Priorities and
`startAfter` are those of the manifests on this host's disk.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
import sys
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

from reconciler.adapters.fencing.last_run import LastRunFile
from reconciler.adapters.host.instance_lock import InstanceLock
from reconciler.adapters.host.schema_files import load_schemas
from reconciler.adapters.manifests.scan import Scanner
from reconciler.adapters.power.orders import PowerOrdersFile
from reconciler.adapters.power.switch import CommandSwitch
from reconciler.loops.power.down import Machines, PowerDown, PowerDownContext
from reconciler.loops.power.orders import OrderKeeper
from reconciler.loops.power.requests import PARALLEL, ShutdownRequest, order_of_request, order_view, take
from reconciler.loops.power.waiting_heart import WaitingHeart
from reconciler.planning.fencing.homecoming import LastRun
from reconciler.ports.controller import Controller
from reconciler.resources.errors import AlreadyExists, StoreUnavailable, VclError
from reconciler.resources.kinds import Kind
from reconciler.resources.manifest import parse_manifest
from reconciler.resources.records import EventType
from reconciler.resources.shutdowns import PowerStart, ShutdownOrder
from vcld.config import Config
from vcld.parts import CLOCK, IDS, build_controllers, host_identity

log = logging.getLogger(__name__)

LOOK = 0.2
KILLED_LOOKS = 10
"""So often it is looked whether a killed daemon has let go of its lock."""
GRACE = 45.0
"""Seconds after the deadline within which guests that were ended are gone."""


def keeper_here(config: Config) -> OrderKeeper:
    """What this host's disk knows of orders. Raises VclError when it is damaged."""
    identity = host_identity(config)
    return OrderKeeper(PowerOrdersFile(config.orders_path), CLOCK, identity.node, identity.boot_id)


class PowerAlone:
    """`run` obeys the keeper's order until cancelled; also a PowerDesk. `last`: what this host's last run
    left; without one nothing of a cluster has ever run here. `heart`: tells the others, and what they say."""

    def __init__(
        self, config: Config, keeper: OrderKeeper, last: LastRun | None, heart: WaitingHeart | None = None
    ) -> None:
        self._config = config
        self._keeper = keeper
        self._node = host_identity(config).node
        uid = last.cluster_uid if last is not None else ""
        self._controllers: Mapping[str, Controller] = (
            build_controllers(config, self._node, uid) if uid else {}
        )
        self._machines: Machines | None = None
        self.down = PowerDown(
            PowerDownContext(
                node=self._node,
                owns=lambda domain: last is not None and last.owns(domain),
                clock=CLOCK,
                keeper=keeper,
                controllers=self._controllers,
                machines=self._read_machines,
                event=_said,
                words=heart.words if heart is not None else dict,
                switch=CommandSwitch(config.power.off_command),
            )
        )
        if heart is not None:
            heart.looked = self.down.word

    async def run(self) -> None:
        """Wait for an order, and obey it."""
        async with self._open():
            saving = asyncio.create_task(self._keeper.run())
            try:
                await self.down.run()
            finally:
                saving.cancel()

    @property
    def over(self) -> bool:
        """Whether no guest of the cluster is seen here any more, or none can ever have been."""
        looked, standing = self.down.word()
        return not self._controllers or (bool(looked) and not standing)

    async def shut_down(self, request: ShutdownRequest) -> ShutdownOrder:
        """See PowerDesk."""
        order = order_of_request(request, self._node, IDS, CLOCK)
        await take(self._keeper, order, local=request.local)
        return order

    async def start(self, parallel: int = PARALLEL) -> PowerStart:
        """See PowerDesk."""
        raise StoreUnavailable(
            "vcld waits for its store, and no VM can start before that answers",
            cure="start Ceph first, then ask again; look at `ceph status`",
        )

    def view(self) -> dict[str, Any]:
        """See PowerDesk."""
        order = self._keeper.order
        found: dict[str, Any] = {
            "node": self._node,
            "power": "Off" if order is not None else "Unknown",
            "stored": False,
            "storeHealthy": False,
        }
        if order is not None:
            found |= order_view(order, self._keeper, self.down) | {
                "told": [self._node],
                "heard": [self._node],
                "members": [self._node],
            }
            found["looked"] = found["looked"] or not self._controllers
        return found

    @contextlib.asynccontextmanager
    async def _open(self) -> AsyncIterator[None]:
        try:
            for controller in self._controllers.values():
                await controller.open()
            yield
        finally:
            for controller in self._controllers.values():
                with contextlib.suppress(VclError, TimeoutError):
                    async with asyncio.timeout(5.0):
                        await controller.close()

    def _read_machines(self) -> Machines:
        """Of the manifests here, read once."""
        if self._machines is None:
            self._machines = machines_in(self._config.manifests_path)
        return self._machines


def machines_in(directory: Path) -> Machines:
    """What the manifests there say; a file that cannot be read costs its VMs their place only."""
    priorities: dict[str, int] = {}
    after: dict[str, tuple[str, ...]] = {}
    schemas, scan = load_schemas(), Scanner(directory).scan()
    left_out = (f"{path} {why}" for path, why in scan.ignored.items())
    for problem in filter(None, (scan.problem, *left_out, *(file.error for file in scan.files))):
        log.warning("%s", problem)
    for file in scan.files:
        for each in parse_manifest(file.path, file.data or b"", schemas).documents:
            if each.kind is Kind.VIRTUAL_MACHINE and each.valid:
                priorities[each.name] = int(each.spec.get("priority", 0))
                after[each.name] = tuple(each.spec.get("startAfter") or ())
    return Machines(priorities=priorities, start_after=after)


def _said(type: EventType, kind: Kind, name: str, reason: str, message: str) -> None:
    """There is no store for events; the log has it."""


async def shut_down_here(config: Config, request: ShutdownRequest) -> int:
    """Order it, and end this host's guests, without a daemon. One that runs and does not answer is killed: it
    would start guests again when it wakes up, and the next one reads the order. Returns the exit code. Raises
    VclError when it cannot be recorded, or the host does not go off."""
    lock = InstanceLock(config.state_path / "vcld.lock")
    await _take(lock)
    try:
        keeper = keeper_here(config)
        last = LastRunFile(config.state_path / "last-run.json").load()
        alone = PowerAlone(config, keeper, last)
        await alone.shut_down(request)
        async with obeying(alone):
            return await _until_over(alone, request)
    finally:
        lock.release()


async def _take(lock: InstanceLock) -> None:
    """The lock, from a daemon that hangs. Raises AlreadyExists when another one is there at once: that one
    answers."""
    try:
        lock.acquire()
    except AlreadyExists:
        holder = lock.holder()
        if holder is None:
            raise
        print(f"vcld (process {holder}) does not answer: killing it", file=sys.stderr, flush=True)
        with contextlib.suppress(ProcessLookupError):
            os.kill(holder, signal.SIGKILL)
    else:
        return
    for _ in range(KILLED_LOOKS):
        with contextlib.suppress(AlreadyExists):
            lock.acquire()
            return
        await asyncio.sleep(LOOK)
    lock.acquire()


async def _until_over(alone: PowerAlone, request: ShutdownRequest) -> int:
    seen: frozenset[str] = frozenset()
    ends = CLOCK.monotonic() + request.deadline + GRACE
    while not alone.over and CLOCK.monotonic() < ends:
        looked, standing = alone.down.word()
        for vm in sorted(seen - set(standing)) if looked else ():
            print(f"virtualmachine/{vm} stopped", flush=True)
        seen = frozenset(standing) if looked else seen
        await asyncio.sleep(LOOK)
    if not alone.over:
        left = ", ".join(sorted(seen)) or "what runs here is not known: does libvirt answer?"
        print(f"error: the shutdown of this host is not complete: {left}", file=sys.stderr)
        return 1
    for vm in sorted(seen):
        print(f"virtualmachine/{vm} stopped", flush=True)
    print("no VM of the cluster is left on this host", flush=True)
    if request.power_off:
        await _until_switched(alone.down)
    return 0


async def _until_switched(down: PowerDown) -> None:
    """Until the command has ended: it would be killed with this process. Raises VclError when the host stays
    on."""
    try:
        async with asyncio.timeout(GRACE):
            await down.switched.wait()
    except TimeoutError:
        raise VclError(f"the host stays on: {down.host}", cure="switch it off by hand") from None
    if down.refusal is not None:
        raise down.refusal


@contextlib.asynccontextmanager
async def obeying(alone: PowerAlone) -> AsyncIterator[None]:
    """Obey orders until the end of the block."""
    task = asyncio.create_task(alone.run())
    try:
        yield
    finally:
        task.cancel()
        for error in await asyncio.gather(task, return_exceptions=True):
            if isinstance(error, Exception):
                log.error("obeying the shutdown failed: %s", error)
