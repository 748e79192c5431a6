"""A changed spec comes to the running guest: a disk is claimed before the domain has it, and until nobody has
it open; whatever is in the way is told, and never a failure of the VM (SAFETY rules 5, 6 and 17)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import pytest

from reconciler.adapters.host.clock import SystemIds
from reconciler.ports.store import Store
from reconciler.resources import keys
from reconciler.resources.changes import DetachDisk
from reconciler.resources.domains import Definition, ExitReason
from reconciler.resources.errors import StoreUnavailable
from reconciler.resources.images import Blank, RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, Intent, Pin
from reconciler.resources.status import ConditionType, VmNodeStatus
from reconciler.resources.transactions import Txn, TxnResult
from reconciler.sim.ceph import SimCeph
from reconciler.sim.clock import LoopClock
from reconciler.sim.controller import DummyController, DummyOptions
from reconciler.sim.disks import SimFiles
from reconciler.sim.guests.guests import Faults, Guest, GuestFaults
from reconciler.sim.killpoints import KillController, Killpoint, KillStore
from reconciler.sim.rbd import SimRbd
from reconciler.sim.site.node import SimNode
from reconciler.sim.site.rbd_guests import RbdGuests
from reconciler.sim.store import MemoryStore

SMALL = {
    "cpu": {"cores": 1, "maxCores": 4},
    "memory": "64Mi",
    "maxMemory": "512Mi",
    "controller": "dummy",
    "terminationGracePeriodSeconds": 1,
    "interfaces": [{"name": "lan", "bridge": "br0"}],
}
ROOT = {"name": "root", "size": "10Mi", "pool": "ceph"}
DATA = {"name": "data", "size": "20Mi", "pool": "ceph"}
IMAGE = RbdName(pool="vms", image="web.data")
MOST = 60


class World:
    """A Ceph, a hypervisor and a store that outlive the daemons on them."""

    def __init__(self) -> None:
        self.ceph = SimCeph()
        self.dummy = DummyController(options=DummyOptions(memory=8 << 30))
        self.guests = RbdGuests(self.dummy, self.ceph)
        self.store = MemoryStore()

    def node(self, point: Killpoint | None = None) -> SimNode:
        point = point or Killpoint()
        controller: Any = KillController(self.guests, point) if point.at else self.guests
        return SimNode(
            KillStore(self.store, point),
            clock=LoopClock(),
            ids=SystemIds(),
            controllers={"dummy": controller},
            backends={"ceph": SimRbd(self.ceph, files=SimFiles()), "alias": SimRbd(self.ceph)},
        )

    @property
    def guest(self) -> Guest:
        found = self.dummy.hypervisor.get("web")
        assert found is not None
        return found

    def watchers(self) -> set[str]:
        return set(self.ceph.images[IMAGE].watchers) if IMAGE in self.ceph.images else set()


class OutWhenGivingBack(KillStore):
    """Does not answer the first time that a disk's key is deleted."""

    def __init__(self, inner: Store) -> None:
        super().__init__(inner, Killpoint())
        self.failed = False

    async def txn(self, txn: Txn, *, timeout: float = 2.0) -> TxnResult:
        if not self.failed and any(key.startswith(keys.DISKS) for key in txn.deletes):
            self.failed = True
            raise StoreUnavailable("out for a moment")
        return await super().txn(txn, timeout=timeout)


@pytest.fixture
def world() -> World:
    return World()


@pytest.fixture
async def node(world: World) -> AsyncIterator[SimNode]:
    made = world.node()
    await begin(made)
    await made.until(lambda: made.phase("web") == "Running")
    yield made
    await made.kill()


async def apply(node: SimNode, *disks: dict[str, Any], **fields: Any) -> None:
    await node.apply("web", {**SMALL, **fields, "disks": [ROOT, *disks]})


async def begin(node: SimNode, *disks: dict[str, Any]) -> None:
    """A disk that its manifest has lost is taken from it at once."""
    await node.start()
    await node.apply("cluster", {"deletion": {"graceSeconds": 0}}, Kind.CLUSTER)
    await apply(node, *disks)


def claim(node: SimNode) -> Claim:
    found = node.views.claim("web")
    assert found is not None
    return found


def pinned(node: SimNode) -> Any:
    pin = node.views.record(keys.pin("web"), Pin)
    assert pin is not None
    return pin.spec


def shown(node: SimNode) -> VmNodeStatus:
    status = node.status("web")
    assert status is not None
    return status


def waiting(node: SimNode) -> str:
    """What RestartRequired lists."""
    found = [c.message for c in shown(node).conditions if c.type is ConditionType.RESTART_REQUIRED]
    return found[0] if found else ""


def said(node: SimNode) -> str:
    return shown(node).message


def held(node: SimNode, world: World) -> bool:
    return any(key.endswith(f"/{world.ceph.find(IMAGE).id}") for key in claim(node).disks)


async def test_amounts_and_cables_come_to_the_running_guest(world: World, node: SimNode) -> None:
    before = world.guest.incarnation
    await apply(
        node,
        cpu={"cores": 3, "maxCores": 4},
        memory="256Mi",
        interfaces=[{"name": "lan", "bridge": "br1", "state": "down"}],
    )
    await node.until(lambda: pinned(node)["interfaces"][0].get("state") == "down")
    assert (world.guest.vcpus, world.guest.memory, world.guest.nics["lan"]) == (3, 256 << 20, "br1 down")
    assert world.guest.incarnation == before
    assert (pinned(node)["cpu"]["cores"], pinned(node)["memory"]) == (3, "256Mi")
    await node.until(lambda: not waiting(node) and not said(node))


async def test_what_only_a_restart_brings_is_listed_and_the_rest_comes(world: World, node: SimNode) -> None:
    await apply(node, cpu={"cores": 2, "maxCores": 8}, memory="1Gi", maxMemory="2Gi")
    await node.until(lambda: waiting(node) == "spec.cpu.maxCores, spec.maxMemory, spec.memory")
    assert world.guest.vcpus == 2
    assert "spec.memory waits for a restart: it was started with room for 512 MiB" in said(node)
    await node.intend("web", Intent(restart="1"))
    await node.until(lambda: not waiting(node) and world.guest.memory == 1 << 30)


@pytest.mark.slow
async def test_a_spec_that_changes_while_the_vm_starts_is_what_it_starts_with(world: World) -> None:
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(start_delay=0.2)})
    node = world.node()
    await node.start()
    await apply(node, DATA)
    await node.until(lambda: world.dummy.hypervisor.get("web") is not None)
    await apply(node, memory="256Mi")
    await node.until(lambda: node.phase("web") == "Running")
    assert (world.guest.memory, pinned(node)["memory"]) == (256 << 20, "256Mi")
    assert (set(world.guest.disks), held(node, world)) == ({"root"}, False)
    await node.kill()


async def test_a_new_disk_is_made_claimed_and_attached(world: World, node: SimNode) -> None:
    before = world.guest.incarnation
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    assert world.guest.disks["data"] == IMAGE.path
    assert world.guest.incarnation == before
    assert held(node, world)
    assert world.watchers() <= set(claim(node).clients)
    assert world.watchers()
    assert claim(node).plugging is None
    assert not waiting(node)
    await node.until(lambda: [disk.name for disk in shown(node).disks] == ["root", "data"])
    assert node.views.exists(keys.volume("ceph", "web.data"))


async def test_a_disk_that_goes_is_nobodys_when_nobody_has_it_open(world: World, node: SimNode) -> None:
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    await apply(node)
    await node.until(lambda: len(pinned(node)["disks"]) == 1)
    assert world.watchers() == set()
    assert not held(node, world)
    assert "data" not in world.guest.disks
    event = ("web", "Changed", "spec.disks[data]: the running guest has let go of it")
    await node.until(lambda: event in node.events)  # said after it is written
    assert IMAGE in world.ceph.images  # what the user stored stays
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2 and bool(world.watchers()))


CD = {"name": "cd", "bus": "sata", "readOnly": True, "image": "one.iso", "pool": "ceph"}


async def put_into_the_pool(world: World, *images: str) -> None:
    pool = SimRbd(world.ceph, files=SimFiles())
    for image in images:
        await pool.create(
            image, Blank(size=20 << 20), format=None, operation="by hand", progress=lambda share: None
        )


async def test_a_cd_is_changed_and_ejected_without_a_grace(world: World, node: SimNode) -> None:
    await put_into_the_pool(world, "one.iso", "two.iso")
    await apply(node, CD)
    await node.until(lambda: world.guest.disks.get("cd") == "rbd:vms/one.iso")
    before = world.guest
    await node.apply("cluster", {"deletion": {"graceSeconds": 3600}}, kind=Kind.CLUSTER)
    await apply(node, {**CD, "image": "two.iso"})
    await node.until(lambda: world.guest.disks["cd"] == "rbd:vms/two.iso")
    assert replace(world.guest, disks=before.disks) == before
    await node.until(lambda: pinned(node)["disks"][1]["image"] == "two.iso" and not waiting(node))
    await apply(node)
    await node.until(lambda: not world.guest.disks["cd"])
    await node.until(lambda: len(pinned(node)["disks"]) == 1 and not waiting(node) and not said(node))
    # Another disk by the name of the empty drive is no CD.
    disk = {**DATA, "name": "cd"}
    await apply(node, disk)
    await node.until(lambda: "'cd' is ceph/two.iso, and the manifest has it in ceph/web.cd" in said(node))
    await apply(node, {**disk, "replaces": "ceph/two.iso"})
    await node.until(lambda: "[cd] waits for a restart: until then the running guest has" in said(node))
    assert (waiting(node), claim(node).plugging) == ("spec.disks[cd]", None)
    await node.intend("web", Intent(restart="1"))
    await node.until(lambda: world.guest.disks["cd"] == "rbd:vms/web.cd" and not waiting(node))


async def test_a_cd_that_the_guest_has_locked_keeps_the_vm_from_nothing(world: World, node: SimNode) -> None:
    await put_into_the_pool(world, "one.iso")
    await apply(node, CD)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(holds_on=True)})
    await apply(node)
    await node.until(lambda: "spec.disks[cd] has not come about" in said(node))
    await node.until(lambda: claim(node).plugging is None)
    await apply(node, CD)
    await node.until(lambda: not waiting(node) and not said(node))
    assert world.guest.disks["cd"] == "rbd:vms/one.iso"


@pytest.mark.slow
async def test_a_guest_that_does_not_let_go_keeps_its_claim_on_the_image(world: World, node: SimNode) -> None:
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(holds_on=True)})
    await apply(node)
    await node.until(lambda: "spec.disks[data] has not come about" in said(node))
    found = claim(node).plugging
    assert found is not None
    assert (found.disk, found.away) == ("data", True)
    assert held(node, world)
    await apply(node, DATA)  # wanted again, and it may go at any moment
    await node.until(lambda: "was asked to let go" in said(node))
    await apply(node)
    world.dummy.hypervisor.faults = Faults()
    await node.until(lambda: claim(node).plugging is None)
    assert not held(node, world)


async def test_a_disk_that_stays_holds_up_only_other_disks(world: World, node: SimNode) -> None:
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(holds_on=True)})
    await apply(node)
    await node.until(lambda: claim(node).plugging is not None)
    await apply(node, cpu={"cores": 2, "maxCores": 4})
    await node.until(lambda: world.guest.vcpus == 2 and pinned(node)["cpu"]["cores"] == 2)
    assert claim(node).plugging is not None
    assert held(node, world)
    # It lets go at last, when the manifest has another image for a disk of that name.
    await apply(
        node, {**DATA, "image": "web.other", "replaces": "ceph/web.data"}, cpu={"cores": 2, "maxCores": 4}
    )
    world.dummy.hypervisor.faults = Faults()
    let_go = Definition(name="web", uid=world.guest.uid, document="{}", machine="")
    await world.guests.qemus.change(let_go, DetachDisk(disk="data"), timeout=1.0)
    await node.until(lambda: world.guest.disks.get("data") == "rbd:vms/web.other")
    await node.until(lambda: claim(node).plugging is None and not held(node, world))


async def test_a_disk_that_a_killed_vcld_asked_for_and_that_cannot_come_is_given_back(
    world: World, node: SimNode
) -> None:
    world.dummy.hypervisor.faults = Faults(hang=("change",))
    await apply(node, DATA)
    await node.until(lambda: held(node, world) if IMAGE in world.ceph.images else False)
    await node.kill()
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(is_full=True)})
    second = world.node()
    await second.start()
    await second.until(lambda: claim(second).plugging is None)
    assert not held(second, world)
    await second.until(lambda: "spec.disks[data] waits for a restart" in said(second))
    await second.kill()


async def test_it_stays_claimed_when_only_another_image_for_that_disk_cannot_come(
    world: World, node: SimNode
) -> None:
    world.dummy.hypervisor.faults = Faults(hang=("change",))
    await apply(node, DATA)
    await node.until(lambda: IMAGE in world.ceph.images and held(node, world))
    await apply(node, {**DATA, "image": "web.other", "replaces": "ceph/web.data"})
    await node.kill()
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(is_full=True)})
    second = world.node()
    await second.start()
    await second.until(lambda: "spec.disks[data] waits for a restart" in said(second))
    assert held(second, world)
    await second.kill()


@pytest.mark.slow
async def test_an_image_that_a_stranger_holds_is_not_attached_and_not_claimed(
    world: World, node: SimNode
) -> None:
    await SimRbd(world.ceph, files=SimFiles()).create(
        "web.data", Blank(size=20 << 20), format=None, operation="by hand", progress=lambda share: None
    )
    stranger = world.ceph.client("10.77.0.66")
    stranger.open(IMAGE)
    await apply(node, DATA)
    await node.until(lambda: "is held by" in said(node))
    assert "data" not in world.guest.disks
    await node.until(lambda: claim(node).plugging is None)
    assert not held(node, world)
    assert node.phase("web") == "Running"
    assert shown(node).failures.count == 0
    stranger.close()
    await node.until(lambda: "data" in world.guest.disks)


async def test_the_claim_on_a_disk_that_cannot_come_is_given_back_also_when_the_store_fails_then(
    world: World,
) -> None:
    store = OutWhenGivingBack(world.store)
    node = SimNode(
        store,
        clock=LoopClock(),
        ids=SystemIds(),
        controllers={"dummy": world.guests},
        backends={"ceph": SimRbd(world.ceph, files=SimFiles())},
    )
    await node.start()
    await apply(node)
    await node.until(lambda: node.phase("web") == "Running")
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(is_full=True)})
    await apply(node, DATA)
    await node.until(lambda: store.failed)
    await node.until(lambda: claim(node).plugging is None and "waits for a restart" in said(node))
    assert not held(node, world)
    assert waiting(node) == "spec.disks[data]"
    await node.kill()


@pytest.mark.slow
async def test_an_image_that_another_vm_claims_is_not_attached(world: World, node: SimNode) -> None:
    other = {**SMALL, "disks": [{**DATA, "image": "web.data"}]}
    await node.apply("other", other)
    await node.until(lambda: node.phase("other") == "Running")
    await apply(node, DATA)
    await node.until(lambda: "held by another VM" in said(node))
    assert claim(node).plugging is None
    assert not held(node, world)


async def test_an_image_is_never_opened_twice_for_one_guest(world: World, node: SimNode) -> None:
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    before, clients = claim(node).disks, world.watchers()
    # The old image goes on under another name, and a second pool leads to the same Ceph.
    old, again = {**DATA, "name": "old", "image": "web.data"}, {**DATA, "name": "again", "pool": "alias"}
    await apply(node, {**DATA, "image": "web.new"}, old, {**again, "image": "web.data"})
    await node.until(lambda: "[again] waits for a restart: an image that it needs is disk" in said(node))
    assert waiting(node) == "spec.disks[again], spec.disks[data].image, spec.disks[old]"
    assert (set(world.guest.disks), world.watchers()) == ({"root", "data"}, clients)
    assert (claim(node).disks, claim(node).plugging) == (before, None)


async def test_the_system_disk_keeps_running_under_another_name(world: World, node: SimNode) -> None:
    before = world.guest
    await node.apply("web", {**SMALL, "disks": [{**ROOT, "name": "system", "image": "web.root"}]})
    await node.until(lambda: waiting(node) == "spec.disks[root], spec.disks[system]")
    assert "takes effect at the next restart" in said(node)
    assert world.guest == before
    await node.intend("web", Intent(restart="1"))
    await node.until(lambda: not waiting(node) and set(world.guest.disks) == {"system"})


@pytest.mark.slow
async def test_a_guest_that_dies_while_a_disk_comes_has_the_disks_client_cut_off(
    world: World, node: SimNode
) -> None:
    point = Killpoint(at=10**6, after=True)
    await node.kill()
    first = world.node(point)
    await first.start()
    await apply(first, DATA)
    await first.until(lambda: bool(world.watchers()))  # attached, perhaps not yet recorded
    await first.kill()
    unrecorded = world.watchers()
    world.dummy.hypervisor.end("web", ExitReason.CRASHED)
    second = world.node()
    await second.start()
    await second.until(lambda: second.phase("web") == "Running" and len(world.watchers() - unrecorded) == 1)
    assert all(world.ceph.blocked(client) for client in unrecorded)
    await second.kill()


@pytest.mark.parametrize("after", [False, True])
@pytest.mark.parametrize("goes", [False, True])
async def test_a_daemon_that_dies_at_any_step_leaves_a_disk_that_comes_or_goes_whole(
    after: bool, goes: bool
) -> None:
    for step in range(1, MOST):
        world, point = World(), Killpoint(at=10**6, after=after)
        node = world.node(point)
        await begin(node, *((DATA,) if goes else ()))
        await node.until(lambda node=node: node.phase("web") == "Running")
        point.at = point.count + step
        outside = SimNode(world.store, clock=LoopClock(), ids=SystemIds(), controllers={})
        outside.views, outside.cache = node.views, node.cache
        wanted = 1 if goes else 2
        await apply(outside, *(() if goes else (DATA,)))
        await node.until(
            lambda node=node, point=point, wanted=wanted: (
                point.reached.is_set() or len(pinned(node)["disks"]) == wanted
            )
        )
        killed = point.reached.is_set()
        await node.kill()
        second = world.node()
        await second.start()
        await second.until(
            lambda node=second, wanted=wanted: (
                len(pinned(node)["disks"]) == wanted and claim(node).plugging is None
            )
        )
        assert held(second, world) is not goes
        assert world.watchers() <= set(claim(second).clients)
        assert bool(world.watchers()) is not goes
        await second.kill()
        if not killed:
            return
    raise AssertionError("the change never came to its end")


@pytest.mark.slow
async def test_a_node_without_room_says_so_and_gives_none(world: World, node: SimNode) -> None:
    big = {**SMALL, "memory": "7936Mi", "maxMemory": None, "interfaces": []}
    big.pop("maxMemory")
    await node.apply("big", {**big, "disks": []})
    await node.until(lambda: node.phase("big") == "Running")
    await apply(node, memory="512Mi")
    await node.until(lambda: "node r1 has 8Gi for VMs, and they ask for" in said(node))
    assert world.guest.memory == 64 << 20
    await node.delete("big")
    await node.until(lambda: world.guest.memory == 512 << 20)


async def test_a_guest_gives_memory_back_also_where_more_is_asked_for_than_there_is(
    world: World, node: SimNode
) -> None:
    more = {**SMALL, "disks": [], "maxMemory": "8Gi"}
    for name in ("one", "two"):
        await node.apply(name, {**more, "memory": "2Gi"})
    await node.until(lambda: node.phase("one") == node.phase("two") == "Running")
    await node.apply("one", {**more, "memory": "7Gi"})
    await node.apply("two", {**more, "memory": "1536Mi"})
    guests = world.dummy.hypervisor
    await node.until(lambda: (two := guests.get("two")) is not None and two.memory == 1536 << 20, 3.0)
    assert (one := guests.get("one")) is not None
    assert one.memory == 2 << 30


async def test_a_disk_that_the_guest_has_by_another_name_stays_claimed(world: World, node: SimNode) -> None:
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    world.dummy.hypervisor.put(replace(world.guest, disks={}), "Changed")  # as one that was adopted
    await apply(node)
    await node.until(
        lambda: "spec.disks[data] waits for a restart: the running guest has it by" in said(node)
    )
    assert claim(node).plugging is None
    assert held(node, world)


async def test_a_paused_guest_is_changed_when_it_runs_again(world: World, node: SimNode) -> None:
    await node.intend("web", Intent(paused=True))
    await node.until(lambda: node.phase("web") == "Paused")
    await apply(node, memory="128Mi")
    await node.until(lambda: said(node).endswith("; spec.memory changed: comes when the guest goes on"))
    assert (waiting(node), world.guest.memory) == ("", 64 << 20)
    await node.intend("web", Intent())
    await node.until(lambda: world.guest.memory == 128 << 20)


async def test_what_is_held_for_a_disk_is_no_part_of_a_new_run(world: World, node: SimNode) -> None:
    world.dummy.hypervisor.faults = Faults(guests={"web": GuestFaults(holds_on=True)})
    await apply(node, DATA)
    await node.until(lambda: len(pinned(node)["disks"]) == 2)
    await apply(node)
    await node.until(lambda: claim(node).plugging is not None)
    await node.intend("web", Intent(restart="1"))
    await node.until(lambda: claim(node).restart == "1" and node.phase("web") == "Running")
    assert claim(node).plugging is None
    assert replace(claim(node), clients=()).disks
    assert not held(node, world)
