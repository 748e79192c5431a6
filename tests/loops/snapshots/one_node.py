"""One node with a Ceph pool, a directory and a VM called `web`."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any

from reconciler.adapters.host.clock import SystemIds
from reconciler.planning.snapshots.gathering import VmSnapshot
from reconciler.ports.clock import Clock
from reconciler.ports.disks import Progress
from reconciler.resources.domains import PauseReason
from reconciler.resources.records import Intent
from reconciler.sim.ceph import SimCeph
from reconciler.sim.clock import LoopClock
from reconciler.sim.controller import DummyController, DummyOptions
from reconciler.sim.disks import SimDisks, SimFiles
from reconciler.sim.guests.guests import Guest
from reconciler.sim.rbd import SimRbd
from reconciler.sim.site.node import SimNode
from reconciler.sim.site.rbd_guests import RbdGuests
from reconciler.sim.store import MemoryStore

SMALL = {"cpu": {"cores": 1}, "memory": "64Mi", "controller": "dummy", "terminationGracePeriodSeconds": 1}
ROOT = {"name": "root", "size": "10Mi", "pool": "ceph"}
DATA = {"name": "data", "size": "20Mi", "pool": "ceph"}
LOCAL = {"name": "root", "size": "10Mi", "pool": "files"}


async def at_once(image: str) -> None:
    """What the pools wait for before they take a snapshot."""


class Ceph(SimRbd):
    before: Callable[[str], Awaitable[None]] = staticmethod(at_once)

    async def take(self, image: str, name: str, progress: Progress) -> None:
        await self.before(image)
        await super().take(image, name, progress)


class Files(SimDisks):
    before: Callable[[str], Awaitable[None]] = staticmethod(at_once)

    async def take(self, image: str, name: str, progress: Progress) -> None:
        await self.before(image)
        await super().take(image, name, progress)


class OneNode:
    def __init__(self, clock: Clock | None = None) -> None:
        self.ceph, self.files = SimCeph(), SimFiles()
        self.files.add("/OVMF_VARS.fd", size=528 << 10)
        self.controller = DummyController(options=DummyOptions(nvram_template="/OVMF_VARS.fd"))
        self.rbd, self.directory = Ceph(self.ceph), Files(self.files)
        self.node = SimNode(
            MemoryStore(),
            clock=clock or LoopClock(),
            ids=SystemIds(),
            controllers={"dummy": RbdGuests(self.controller, self.ceph, "10.77.0.1")},
            backends={"ceph": self.rbd, "files": self.directory},
        )

    async def run(self, *disks: Mapping[str, Any], **spec: object) -> None:
        """The VM `web` runs, and its agent answers."""
        await self.node.apply("web", {**SMALL, **spec, "disks": list(disks)})
        await self.node.until(lambda: self.node.phase("web") == "Running")
        await asyncio.sleep(0.1)

    async def stop(self) -> None:
        await self.node.intend("web", Intent(run="Stop"))
        await self.node.until(lambda: self.node.phase("web") == "Stopped")

    def guest(self) -> Guest:
        found = self.controller.hypervisor.get("web")
        assert found is not None
        return found

    async def goes_on(self) -> None:
        """The guest runs, its file systems too, and no record says otherwise."""
        still = self.node.until(
            lambda: (
                self.guest().pause is PauseReason.NONE
                and not self.guest().frozen
                and not self.claim_stilled()
            )
        )
        await still

    def claim_stilled(self) -> bool:
        claim = self.node.views.claim("web")
        return claim is not None and claim.stilled

    def write_file(self, path: str, word: str) -> None:
        self.files.files[path] = replace(self.files.files[path], content=word)

    async def take(self, name: str = "s") -> VmSnapshot:
        return await self.node.snapshots.take("web", name, patience=0.5)

    async def names(self) -> list[str]:
        return [each.name for each in (await self.node.snapshots.show("web")).items]
