"""A simulated host: what is installed on it, and what it keeps from one daemon to the next."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from reconciler.loops.assembly import Node as Loops
from reconciler.planning.fencing.homecoming import (
    LastRun,
)
from reconciler.planning.membership.schema import KNOWN_SCHEMAS
from reconciler.planning.membership.store_memory import Seen
from reconciler.resources.devices import PciDevice
from reconciler.sim.disks import SimFiles
from reconciler.sim.guests.guests import Faults
from reconciler.sim.guests.hypervisor import DummyHypervisor
from reconciler.sim.manifests import (
    MemoryBaseStore,
    MemoryManifestDirectory,
    MemoryStatusSink,
    MemoryStoppedList,
)
from reconciler.sim.power import MemoryOrderBook


@dataclass(frozen=True, slots=True, kw_only=True)
class Release:
    """Which daemon is installed on a host."""

    version: str = "sim"
    schemas: tuple[int, int] = KNOWN_SCHEMAS


@dataclass(slots=True)
class Host:
    """What a host keeps when its daemon ends. `refused`: why the last daemon did not start. `node`: what its
    daemon is called from its next start on; `machine_id`: hosts that were cloned have the same."""

    rank: int
    node: str
    machine_id: str
    directory: MemoryManifestDirectory
    faults: Faults = field(default_factory=Faults)
    """What goes wrong with guests on it, from its next start on; see `suffer`."""
    devices: tuple[PciDevice, ...] = ()
    """Those that its guests can have, from its next start on."""
    processor: str = ""
    """As of DummyOptions, from its next start on."""
    watchdog: float = 0.0
    """The period of the one that its daemon arms, from its next start on; 0: none."""
    release: Release = field(default_factory=Release)
    bases: MemoryBaseStore = field(default_factory=MemoryBaseStore)
    stopped: MemoryStoppedList = field(default_factory=MemoryStoppedList)
    status: MemoryStatusSink = field(default_factory=MemoryStatusSink)
    seen: Seen | None = None
    last_run: LastRun | None = None
    orders: MemoryOrderBook = field(default_factory=MemoryOrderBook)
    tpms: dict[str, Mapping[str, bytes]] = field(default_factory=dict)
    """What the TPMs of guests remembered when these last ran on it."""
    files: SimFiles = field(default_factory=SimFiles)
    """Those that no other host sees; what all hosts share is mounted there."""
    running: Loops | None = None
    requests: set[asyncio.Task[object]] = field(default_factory=set)
    """What people have asked of that session, and wait for."""
    clients: list[str] = field(default_factory=list)
    """Those of Ceph that its daemon has made in this session."""
    refused: str = ""
    accepts: bool = False
    """Its next daemon is started with `--accept-store`."""
    hypervisor: DummyHypervisor | None = None
    """That of its last daemon, also of one that waits for the store."""

    def install_devices(self, classes: Iterable[str]) -> None:
        """In place of those that it has."""
        self.devices = tuple(
            PciDevice(address=f"0000:{slot:02x}:00.0", class_=each, vendor="10de", device="2684", group=slot)
            for slot, each in enumerate(classes, start=1)
        )

    def suffer(self, faults: Faults) -> None:
        """These from now on, for the daemon that runs and for later ones."""
        self.faults = faults
        if self.hypervisor is not None:
            self.hypervisor.faults = faults
