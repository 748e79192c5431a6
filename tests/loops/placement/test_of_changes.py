"""A VM whose manifest changed while it ran is placed by the new one when it starts again, whatever ended it;
what runs is left alone, and takes up what its guest has."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest

from reconciler.adapters.host.clock import SystemIds
from reconciler.loops.guests.intents import Intents
from reconciler.planning.guests.intents import Verb
from reconciler.planning.status.merge import merged_object
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Binding, Intent
from reconciler.sim.clock import LoopClock
from reconciler.sim.controller import DummyController, DummyOptions
from reconciler.sim.guests.guests import ALL, Faults, Guest, GuestFaults
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.site.node import SimNode
from reconciler.sim.store import MemoryStore
from reconciler.sim.world import World
from reconciler.testing.manifests import parse

SMALL = {
    "cpu": {"cores": 1},
    "memory": "1Gi",
    "controller": "dummy",
    "terminationGracePeriodSeconds": 1,
    "interfaces": [{"name": "lan", "bridge": "br0"}],
}


class Host:
    """One node of 8 GiB with the bridge br0, where the VM web runs beside another of 4 GiB."""

    def __init__(self) -> None:
        self.dummy = DummyController(options=DummyOptions(memory=8 << 30, bridges=("br0",), networks=()))
        self.node = SimNode(
            MemoryStore(), clock=LoopClock(), ids=SystemIds(), controllers={"dummy": self.dummy}
        )

    async def begin(self) -> None:
        await self.node.start()
        await self.node.apply("other", {**SMALL, "memory": "4Gi"})
        await self.node.apply("web", SMALL)
        await self.node.until(lambda: self.node.phase("web") == self.node.phase("other") == "Running")

    @property
    def guest(self) -> Guest:
        found = self.dummy.hypervisor.get("web")
        assert found is not None
        return found

    @property
    def binding(self) -> Binding:
        found = self.node.views.binding("web")
        assert found is not None
        return found

    async def change(self, **fields: Any) -> None:
        await self.node.apply("web", {**SMALL, **fields})

    async def restart(self, id: str = "1") -> None:
        """As `vcl restart` asks for it, until the run has ended."""
        before = self.guest.incarnation
        await self.node.intend("web", Intent(restart=id))
        await self.node.until(lambda: self.guest.incarnation != before or self.guest not in self.alive())

    def alive(self) -> tuple[Guest, ...]:
        return tuple(self.dummy.hypervisor.alive())

    def seen(self) -> int:
        """The generation of the manifest that the node has looked at."""
        status = self.node.status("web")
        return status.observed_generation if status is not None else 0

    def memory(self, name: str) -> int:
        """Of the guest, in bytes."""
        found = self.dummy.hypervisor.get(name)
        return found.memory if found is not None else 0

    def shown(self, name: str = "web") -> tuple[str, str]:
        """The phase and the words that `vcl get vms` shows."""
        status = (merged_object(self.node.cache, Kind.VIRTUAL_MACHINE, name) or {}).get("status", {})
        return status.get("phase", ""), status.get("message", "")


@pytest.fixture
async def host() -> AsyncIterator[Host]:
    made = Host()
    await made.begin()
    yield made
    await made.node.kill()


async def test_what_its_node_cannot_give_is_a_reason_before_it_starts_again(host: Host) -> None:
    await host.change(memory="20Gi", interfaces=[{"name": "lan", "bridge": "br9"}])
    await host.node.until(lambda: host.seen() == 2)
    assert host.shown()[0] == "Running"
    await host.restart()
    await host.node.until(lambda: host.shown()[0] == "Unschedulable")
    assert host.shown()[1] == "r1: has no bridge 'br9' (has br0), memory 16Gi short (4Gi free)"
    assert [guest.name for guest in host.alive()] == ["other"]
    await host.change(memory="2Gi")
    await host.node.until(lambda: host.shown() == ("Running", ""))


async def test_what_still_fits_starts_where_it_was(host: Host) -> None:
    await host.change(memory="2Gi")
    await host.restart()
    await host.node.until(lambda: host.shown() == ("Running", "") and host.guest.memory == 2 << 30)
    assert host.binding.reason == "it still fits there as its manifest is now"


async def test_a_restart_asks_nobody_when_nothing_changed_that_placement_looks_at(host: Host) -> None:
    key = keys.binding("web")
    before = host.node.cache.revision_of(key)
    await host.change(terminationGracePeriodSeconds=2, cpu={"cores": 1, "model": "host-model"})
    await host.restart()
    await host.node.until(lambda: host.shown() == ("Running", ""))
    assert host.node.cache.revision_of(key) == before


async def test_memory_that_a_guest_has_not_given_back_is_nobody_elses(host: Host) -> None:
    host.dummy.hypervisor.faults = Faults(guests={ALL: GuestFaults(holds_on=True)})
    await host.change(memory="64Mi")
    await host.node.apply("other", {**SMALL, "memory": "64Mi"})
    await host.node.until(lambda: host.seen() == 2)
    await host.node.apply("big", {**SMALL, "memory": "7Gi"})
    await host.node.until(lambda: host.shown("big")[0] == "Unschedulable")
    assert host.shown("big")[1] == "r1: memory 4Gi short (3Gi free)"
    await host.node.intend("other", Intent(restart="1"))
    await host.restart()
    await host.node.until(lambda: host.shown("big")[0] == "Running")
    assert sum(guest.memory for guest in host.alive()) <= 8 << 30


async def test_memory_that_came_back_from_a_running_guest_is_free(host: Host) -> None:
    grows = {**SMALL, "maxMemory": "8Gi"}
    await host.node.apply("a", {**grows, "memory": "1Gi"})
    await host.node.until(lambda: host.shown("a")[0] == "Running")
    await host.node.apply("a", {**grows, "memory": "3Gi"})
    await host.node.until(lambda: host.memory("a") == 3 << 30)
    await host.node.apply("b", {**SMALL, "memory": "2Gi"})
    await host.node.until(lambda: host.shown("b")[0] == "Unschedulable")
    await host.node.apply("a", {**grows, "memory": "1Gi"})
    await host.node.until(lambda: host.shown("b")[0] == "Running")
    assert host.memory("a") == 1 << 30


NODES = ("r1", "r2", "r3")


class Cluster:
    """Three nodes, where web runs on r3."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.sim = SimCluster(world, NODES, parse)
        self.sim.found()
        world.power_on()
        world.run_until(lambda: "r1" in self.sim.masters(), 20.0, "there is a master")
        self.save("r1", "r3")
        self.until("Running", "r3")

    def save(self, on: str, node: str) -> None:
        """The manifest wants it on this node."""
        spec = f"{{controller: dummy, cpu: {{cores: 1}}, memory: 64Mi, nodeSelector: {{node: {node}}}}}"
        head = "apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {name: web}\n"
        self.sim.save(on, "web.yaml", f"{head}spec: {spec}\n".encode())

    def restart(self, on: str) -> None:
        loops = self.sim.loops(on)
        assert loops is not None
        intents = Intents(loops.views, loops.writer, loops.ports.clock, loops.ports.ids)
        self.world.call(on, lambda _: intents.apply(Verb.RESTART, "web"))

    def status(self, on: str = "r3") -> dict[str, Any]:
        """What `vcl get vms` shows when this node is asked."""
        loops = self.sim.loops(on)
        merged = merged_object(loops.cache, Kind.VIRTUAL_MACHINE, "web") if loops is not None else None
        found: dict[str, Any] = (merged or {}).get("status", {})
        return found

    def until(self, phase: str, node: str) -> None:
        def there() -> bool:
            status = self.status()
            return (status.get("phase"), status.get("node")) == (phase, node)

        self.world.run_until(there, 60.0, f"web is {phase} on {node}")


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with World(seed=7) as world:
        yield Cluster(world)


@pytest.mark.parametrize("how", ["restart", "reboot"])
def test_it_starts_where_its_manifest_wants_it_by_now(cluster: Cluster, how: str) -> None:
    cluster.save("r1", "r2")
    cluster.world.run_for(5.0)
    cluster.until("Running", "r3")
    if how == "restart":
        cluster.restart("r1")
    else:
        cluster.world.node("r3").power_off()
        cluster.world.run_for(1.0)
        cluster.world.power_on(("r3",))
    cluster.until("Running", "r2")


def test_without_a_master_it_waits_and_says_for_what(cluster: Cluster) -> None:
    cluster.save("r3", "r2")
    cluster.world.run_for(5.0)
    for name in ("r1", "r2"):
        cluster.world.node(name).power_off()
    cluster.world.run_for(10.0)
    cluster.restart("r3")
    cluster.until("Pending", "r3")
    cluster.world.run_for(1.0)
    assert cluster.status()["message"] == (
        "its manifest has changed since it was placed on r3: it waits for the master to look whether it "
        "still fits there (`vcl cluster status` tells who is master)"
    )
    cluster.world.power_on(("r1", "r2"))
    cluster.until("Running", "r2")
