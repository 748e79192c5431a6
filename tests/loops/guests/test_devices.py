"""The node gives its devices out: one to one VM, remembered by the store, never one that a domain has."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable

import pytest

from reconciler.adapters.host.clock import SystemIds
from reconciler.resources import keys
from reconciler.resources.devices import PciDevice, devices_in
from reconciler.resources.errors import ControllerUnavailable
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Intent
from reconciler.resources.status import ConditionType, MasterStatus, NodeStatus, VmNodeStatus
from reconciler.sim.clock import LoopClock
from reconciler.sim.controller import DummyController, DummyOptions
from reconciler.sim.guests.hypervisor import DummyHypervisor
from reconciler.sim.site.node import SimNode
from reconciler.sim.store import MemoryStore

ONE, TWO = (
    PciDevice(address=f"0000:0{n}:00.0", class_="gpu", vendor="10de", device="2684", group=n) for n in (1, 2)
)
SMALL = {"cpu": {"cores": 1}, "memory": "64Mi", "controller": "dummy"}
WITH_GPU = {**SMALL, "hostDevices": [{"class": "gpu"}]}
OWN_XML = """<domain><devices><hostdev type='pci'><source>
  <address domain='0' bus='0x02' slot='0' function='0'/></source></hostdev></devices></domain>"""

Start = Callable[..., SimNode]


@pytest.fixture
async def hypervisor() -> DummyHypervisor:
    return DummyHypervisor()


@pytest.fixture
async def node(hypervisor: DummyHypervisor) -> AsyncIterator[SimNode]:
    made = node_on(MemoryStore(), hypervisor)
    await made.start()
    yield made
    await made.kill()


def node_on(store: MemoryStore, hypervisor: DummyHypervisor) -> SimNode:
    controller = DummyController(hypervisor=hypervisor, options=DummyOptions(devices=(ONE, TWO)))
    return SimNode(store, clock=LoopClock(), ids=SystemIds(), controllers={"dummy": controller})


def has(node: SimNode, vm: str) -> tuple[str, ...]:
    claim = node.views.claim(vm)
    return devices_in(claim.disks, node.name) if claim is not None else ()


async def test_two_vms_get_one_each_and_a_third_gets_what_is_let_go(
    node: SimNode, hypervisor: DummyHypervisor
) -> None:
    for name in ("a", "b"):
        await node.apply(name, WITH_GPU)
    await node.until(lambda: node.phase("a") == node.phase("b") == "Running")
    assert {*has(node, "a"), *has(node, "b")} == {ONE.address, TWO.address}
    assert {guest.name: guest.devices for guest in hypervisor.alive()} == {
        "a": has(node, "a"),
        "b": has(node, "b"),
    }
    freed = has(node, "a")
    await node.apply("c", WITH_GPU)
    await node.intend("a", Intent(run="Stop"))
    await node.until(lambda: node.phase("c") == "Running")
    assert has(node, "a") == ()
    assert has(node, "c") == freed


async def test_a_device_of_a_domain_outside_vcl_is_reported_and_left_alone(
    node: SimNode, hypervisor: DummyHypervisor
) -> None:
    hypervisor.foreign("win10", "0c0ffee0-0000-4000-8000-000000000001", devices=(ONE.address,))
    await node.apply("a", WITH_GPU)
    await node.until(lambda: node.phase("a") == "Running")
    assert has(node, "a") == (TWO.address,)
    key = keys.node_status(Kind.NODE, node.name)

    def reported() -> list[str | None]:
        status = node.views.record(key, NodeStatus)
        return [device.domain for device in status.devices["dummy"]] if status is not None else []

    await node.until(lambda: reported() == ["win10", None], seconds=30.0)


async def test_the_user_s_own_xml_counts_as_using_what_it_names(node: SimNode) -> None:
    await node.apply("own", {**SMALL, "domainXML": OWN_XML})
    await node.until(lambda: node.phase("own") == "Running")
    assert has(node, "own") == (TWO.address,)
    await node.apply("a", WITH_GPU)
    await node.until(lambda: node.phase("a") == "Running")
    assert has(node, "a") == (ONE.address,)


async def test_a_vm_with_a_device_says_that_it_cannot_be_migrated_live(node: SimNode) -> None:
    await node.apply("a", WITH_GPU)
    await node.until(lambda: node.phase("a") == "Running")
    status = node.views.record(keys.node_status(Kind.VIRTUAL_MACHINE, "a"), VmNodeStatus)
    assert status is not None
    (movable,) = (each for each in status.conditions if each.type is ConditionType.LIVE_MIGRATABLE)
    assert movable.message == f"it has devices of its host ({ONE.address}), which cannot be migrated"


async def test_a_guest_that_the_store_forgot_is_taken_over_with_its_device(node: SimNode) -> None:
    await node.apply("a", WITH_GPU)
    await node.until(lambda: node.phase("a") == "Running")
    claim = node.views.claim("a")
    assert claim is not None
    forgotten = (keys.claim("a"), *map(keys.disk, claim.disks))
    await node.writer.commit(deletes=forgotten, guards=())
    await node.until(lambda: node.views.claim("a") is None)
    await node.until(lambda: has(node, "a") == (ONE.address,))


async def test_a_forgotten_guest_is_taken_over_where_the_host_s_devices_cannot_be_read(
    hypervisor: DummyHypervisor,
) -> None:
    class Unreadable(DummyController):
        async def devices(self, *, timeout: float) -> tuple[PciDevice, ...]:
            raise ControllerUnavailable("the host's devices cannot be read")

    controllers = {"dummy": Unreadable(hypervisor=hypervisor)}
    node = SimNode(MemoryStore(), clock=LoopClock(), ids=SystemIds(), controllers=controllers)
    await node.start()
    await node.apply("a", SMALL)
    await node.until(lambda: node.phase("a") == "Running")
    await node.writer.commit(deletes=(keys.claim("a"),), guards=())
    await node.until(lambda: node.views.claim("a") is None)
    await node.until(lambda: node.views.claim("a") is not None)
    await node.kill()


async def test_the_next_daemon_knows_who_has_what(hypervisor: DummyHypervisor) -> None:
    store = MemoryStore()
    first = node_on(store, hypervisor)
    await first.start()
    await first.apply("a", WITH_GPU)
    await first.until(lambda: first.phase("a") == "Running")
    await first.kill()
    second = node_on(store, hypervisor)
    await second.start()
    await second.apply("b", WITH_GPU)
    await second.until(lambda: second.phase("b") == "Running")
    assert (has(second, "a"), has(second, "b")) == ((ONE.address,), (TWO.address,))
    await second.kill()


class Plain:
    """A controller of another package, which was written before there were devices."""

    name = "dummy"

    def __init__(self) -> None:
        inner = DummyController(options=DummyOptions(devices=(ONE,)))
        self.lifecycle, self.guest, self.console, self.host = (
            inner.lifecycle,
            inner.guest,
            inner.console,
            inner.host,
        )
        self.open, self.close = inner.open, inner.close


async def test_a_controller_that_knows_nothing_of_devices_runs_what_wants_none() -> None:
    node = SimNode(MemoryStore(), clock=LoopClock(), ids=SystemIds(), controllers={"dummy": Plain()})
    await node.start()
    await node.apply("a", WITH_GPU)
    await node.apply("b", SMALL)
    await node.until(lambda: node.phase("b") == "Running")
    key = keys.master_status(Kind.VIRTUAL_MACHINE, "a")
    await node.until(lambda: node.views.record(key, MasterStatus) is not None)
    told = node.views.record(key, MasterStatus)
    assert told is not None
    assert told.message == "r1: reports no devices that VMs can have"
    await node.kill()
