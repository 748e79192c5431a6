"""VMs on network images from the agent's side: who may write is recorded before a guest runs, who is left
over is shut out before its claim is emptied, and what somebody else holds is left alone (rules 5 to 8)."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import pytest

from reconciler.adapters.host.clock import SystemIds
from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.keeping import SWEEP_SECONDS
from reconciler.resources import keys
from reconciler.resources.domains import ExitReason
from reconciler.resources.errors import ImageInUse
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.places import BaseRecord, Built
from reconciler.resources.records import Claim, ClaimPhase, DiskClaim, Intent, VolumeRecord, dump
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.ceph import SimCeph, SimClient
from reconciler.sim.clock import LoopClock
from reconciler.sim.controller import DummyController, DummyOptions
from reconciler.sim.disks import SimFiles
from reconciler.sim.killpoints import KillController, Killpoint, KillStore
from reconciler.sim.rbd import ACCESS, SimRbd
from reconciler.sim.site.node import SimNode
from reconciler.sim.site.rbd_guests import RbdGuests
from reconciler.sim.store import MemoryStore

SMALL = {"cpu": {"cores": 1}, "memory": "64Mi", "controller": "dummy", "terminationGracePeriodSeconds": 1}
DISK = {"name": "root", "size": "10Mi", "pool": "ceph"}
ROOT = RbdName(pool="vms", image="web.root")
MOST = 60
TEMPLATE = "/firmware/vars.fd"


class World:
    """A Ceph, a hypervisor and a store that outlive the daemons on them."""

    def __init__(self) -> None:
        self.ceph = SimCeph()
        self.dummy = DummyController(options=DummyOptions(nvram_template=TEMPLATE))
        self.files = SimFiles()
        self.files.add(TEMPLATE, size=540672)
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
            backends={"ceph": SimRbd(self.ceph, files=self.files)},
        )

    def qemu(self, name: str = "web") -> SimClient:
        return self.guests.qemus.clients[name][0]


@pytest.fixture
def world() -> World:
    return World()


@pytest.fixture
async def node(world: World) -> AsyncIterator[SimNode]:
    made = world.node()
    await made.start()
    yield made
    await made.kill()


async def run(node: SimNode, name: str = "web", **changes: Any) -> None:
    await node.apply(name, {**SMALL, "disks": [{**DISK, **changes}]})
    await node.until(lambda: node.phase(name) == "Running")


def claim(node: SimNode, name: str = "web") -> Claim:
    found = node.views.claim(name)
    assert found is not None
    return found


async def refused(node: SimNode, name: str = "web") -> str:
    await node.until(
        lambda: (found := node.status(name)) is not None and found.failures.reason == "ImageInUse"
    )
    found = node.status(name)
    assert found is not None
    assert found.conditions
    return found.failures.message


async def test_a_guest_runs_only_after_its_client_is_in_the_claim(world: World, node: SimNode) -> None:
    await run(node)
    client = world.qemu().address
    assert client in claim(node).clients
    assert claim(node).phase is ClaimPhase.RUNNING
    assert [write.client for write in world.ceph.writes] == [client]
    assert ACCESS.secret in world.guests.keys


async def test_a_guest_that_ends_in_order_leaves_a_claim_without_a_fence(world: World, node: SimNode) -> None:
    await run(node)
    client = world.qemu().address
    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    assert claim(node).former_clients == (client,)
    assert world.ceph.blocklist == {}
    await node.intend("web", Intent(run="Start", start="1"))
    await node.until(lambda: node.phase("web") == "Running")
    assert claim(node).former_clients == ()


@pytest.mark.slow
async def test_a_killed_qemu_is_shut_out_before_another_one_starts(world: World, node: SimNode) -> None:
    await run(node)
    dead = world.qemu()
    world.dummy.hypervisor.end("web", ExitReason.CRASHED)
    await node.until(lambda: "web" in world.guests.qemus.clients and world.qemu() is not dead)
    await node.until(lambda: node.phase("web") == "Running")
    assert world.ceph.blocked(dead.address)
    assert world.ceph.find(ROOT).lock == world.qemu().address
    assert dead.address not in claim(node).clients
    assert any(event[1] == "CuttingOff" for event in node.events)


@pytest.mark.slow
async def test_a_claim_is_not_emptied_while_the_storage_does_not_answer(world: World, node: SimNode) -> None:
    await run(node)
    dead = world.qemu()
    world.ceph.available = False
    world.dummy.hypervisor.end("web", ExitReason.CRASHED)
    await node.until(lambda: node.phase("web") == "Unknown")
    assert claim(node).node == "r1"
    assert claim(node).clients
    world.ceph.available = True
    await node.until(lambda: node.phase("web") == "Running")
    assert world.ceph.blocked(dead.address)


@pytest.mark.slow
async def test_an_image_that_a_stranger_holds_is_not_started_on(world: World, node: SimNode) -> None:
    await run(node)
    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    stranger = world.ceph.client("10.77.0.9")
    stranger.open(ROOT)
    await node.intend("web", Intent(run="Start", start="1"))
    said = await refused(node)
    assert stranger.address in said
    assert "not a client that vcl knows" in said
    assert not world.ceph.blocked(stranger.address)
    assert list(world.dummy.hypervisor.alive()) == []
    stranger.close()
    await node.until(lambda: node.phase("web") == "Running")


@pytest.mark.slow
async def test_who_opens_an_image_while_its_guest_is_made_keeps_it_from_running(
    world: World, node: SimNode
) -> None:
    stranger = world.ceph.client("10.77.0.9")
    world.guests.qemus.intruders.append(stranger)
    await node.apply("web", {**SMALL, "disks": [DISK]})
    assert stranger.address in await refused(node)
    assert world.ceph.writes == []
    assert list(world.dummy.hypervisor.alive()) == []
    stranger.close()
    await node.until(lambda: node.phase("web") == "Running")


async def test_a_client_of_another_vm_is_told_by_its_vm_and_node(world: World, node: SimNode) -> None:
    """A claim of another node that does not hold the image's key, as one of an older store would."""
    await run(node)
    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    other = world.ceph.client("10.77.0.2")
    other.open(ROOT)
    record = dump(Claim(node="r2", uid="u", phase=ClaimPhase.RUNNING, clients=(other.address,)))
    txn = Txn(id="t", puts=(Put(key=keys.claim("other"), value=record),))
    await world.store.txn(txn, timeout=1.0)
    await node.intend("web", Intent(run="Start", start="1"))
    told = await refused(node)
    assert f"{other.address}, VM other on node r2; `vcl stop other`, or give this VM an image of" in told
    assert "unlock" not in told


async def test_a_former_client_that_comes_back_to_life_is_shut_out_at_the_next_start(
    world: World, node: SimNode
) -> None:
    await run(node)
    former = world.qemu()
    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    former.open(ROOT)
    await node.intend("web", Intent(run="Start", start="1"))
    await node.until(lambda: node.phase("web") == "Running")
    assert world.ceph.blocked(former.address)


async def test_a_disk_is_grown_and_rolled_back_also_when_the_last_run_has_left_a_lock(
    world: World, node: SimNode
) -> None:
    await run(node)
    old = world.qemu()
    await node.snapshots.take("web", "s")
    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    old.write(ROOT, "late")
    await node.snapshots.roll_back("web", "s")
    assert world.ceph.blocked(old.address)
    world.ceph.find(ROOT).lock = old.address
    await node.apply("web", {**SMALL, "disks": [{**DISK, "size": "20Mi"}]})
    await node.intend("web", Intent(run="Start", start="1"))
    await node.until(lambda: node.phase("web") == "Running")
    assert world.ceph.find(ROOT).size == 20 << 20


async def test_a_vm_is_purged_also_when_its_last_run_has_left_a_lock(world: World, node: SimNode) -> None:
    """As on a host that was switched off, by an agent or a person, and not put on the blocklist."""
    await node.apply("web", {**SMALL, "deletionPolicy": "Delete", "disks": [DISK]})
    await node.until(lambda: node.phase("web") == "Running")
    old = world.qemu()
    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    world.ceph.find(ROOT).lock = old.address
    await node.delete("web")
    await node.until(lambda: node.views.vm("web") is None)
    assert (ROOT in world.ceph.images, world.ceph.blocked(old.address)) == (False, True)


async def test_an_image_that_a_stranger_holds_is_purged_once_a_person_has_unlocked_it(
    world: World, node: SimNode
) -> None:
    await node.apply("web", {**SMALL, "deletionPolicy": "Delete", "disks": [DISK]})
    await node.until(lambda: node.phase("web") == "Running")
    stranger = world.ceph.client("10.77.0.9")
    stranger.open(ROOT)
    await node.delete("web")
    assert "vcl disk unlock" in await refused(node)
    assert (ROOT in world.ceph.images, world.ceph.blocked(stranger.address)) == (True, False)
    assert node.views.record(keys.volume("ceph", "web.root"), VolumeRecord).trashed == ""
    await node.until(lambda: not claim(node).node)
    await node.locks.unlock("web", "root", [stranger.address])
    await node.until(lambda: node.views.vm("web") is None)
    assert ROOT not in world.ceph.images


async def test_what_a_deleted_vm_has_left_behind_does_not_keep_another_one_from_its_image(
    world: World, node: SimNode
) -> None:
    await run(node)
    former = world.qemu()
    await node.delete("web")
    await node.until(lambda: not node.views.exists(keys.spec(Kind.VIRTUAL_MACHINE, "web")))
    former.open(ROOT)
    await run(node, "next", image="web.root")
    assert world.ceph.blocked(former.address)


async def test_a_restarted_daemon_finds_the_clients_in_the_claim(world: World) -> None:
    first = world.node()
    await first.start()
    await run(first)
    before = claim(first)
    await first.kill()
    second = world.node()
    await second.start()
    await second.until(lambda: second.phase("web") == "Running")
    assert claim(second) == before
    world.dummy.hypervisor.end("web", ExitReason.CRASHED)
    await second.until(lambda: world.ceph.blocked(before.clients[-1]))
    await second.kill()


async def test_a_claim_of_an_earlier_run_is_corrected_to_what_the_guest_has(world: World) -> None:
    """An older store was put back: by its word the VM had another image, and other clients."""
    first = world.node()
    await first.start()
    await run(first)
    now, qemu = claim(first), world.qemu()
    await first.kill()
    old = replace(now, disks=("ceph/vms//old",), clients=("pid:1:1", "10.77.0.1:0/99"))
    await world.store.txn(
        Txn(
            id="t",
            puts=(
                Put(key=keys.claim("web"), value=dump(old)),
                Put(key=keys.disk(*old.disks), value=dump(DiskClaim(node="r1", vm="web", uid=now.uid))),
            ),
            deletes=tuple(keys.disk(disk) for disk in now.disks),
        ),
        timeout=1.0,
    )
    second = world.node()
    await second.start()
    await second.until(lambda: claim(second).disks == now.disks and second.phase("web") == "Running")
    assert claim(second).clients == now.clients
    assert claim(second).former_clients == ("10.77.0.1:0/99",)
    assert all(second.views.exists(keys.disk(disk)) for disk in now.disks)
    assert not second.views.exists(keys.disk(*old.disks))
    assert world.qemu() is qemu
    await second.kill()


async def test_a_disk_from_an_image_is_a_clone_in_the_same_pool(world: World, node: SimNode) -> None:
    await run(node, "golden")
    await node.delete("golden")
    await node.until(lambda: not node.views.exists(keys.spec(Kind.VIRTUAL_MACHINE, "golden")))
    await node.apply("tpl", {"pool": "ceph", "image": "golden.root"}, Kind.IMAGE)
    await node.apply("web", {**SMALL, "disks": [{**DISK, "source": {"image": "tpl"}}]})
    await node.until(lambda: node.phase("web") == "Running")
    assert world.ceph.find(ROOT).parent == "rbd:vms/golden.root"


@pytest.mark.slow
@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
async def test_killed_at_each_step_of_a_start_it_never_lets_an_unrecorded_client_write(after: bool) -> None:
    for step in range(1, MOST):
        world = World()
        point = Killpoint(at=10**6, after=after)
        node = world.node(point)
        await node.start()
        point.at = point.count + step
        outside = SimNode(world.store, clock=LoopClock(), ids=SystemIds(), controllers={})
        outside.views, outside.cache = node.views, node.cache
        await outside.apply("web", {**SMALL, "disks": [DISK]})
        await node.until(
            lambda node=node, point=point: point.reached.is_set() or node.phase("web") == "Running"
        )
        killed = point.reached.is_set()
        await node.kill()
        second = world.node()
        await second.start()
        await second.until(lambda second=second: second.phase("web") == "Running")
        assert len(list(world.dummy.hypervisor.alive())) == 1
        assert world.qemu().address in claim(second).clients
        assert {write.client for write in world.ceph.writes[-1:]} == {world.qemu().address}
        await second.kill()
        if not killed:
            return
    raise AssertionError("the start never came to its end")


async def test_uefi_variables_are_an_image_in_the_pool_and_are_never_made_twice(
    world: World, node: SimNode
) -> None:
    await node.apply("web", {**SMALL, "firmware": "uefi", "disks": [DISK]})
    await node.until(lambda: node.phase("web") == "Running")
    variables = world.ceph.find(RbdName(pool="vms", image="web.nvram"))
    assert variables.size == 540672
    place = (node.views.places("web", claim(node).uid) or {})["nvram"]
    assert place.identity.endswith(f"/{variables.id}")
    assert not place.left, "or another disk that is gone would be taken for it"
    assert sum(key.endswith(f"/{variables.id}") for key in claim(node).disks) == 1
    assert variables.watchers

    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    world.ceph.images.pop(RbdName(pool="vms", image="web.nvram"))
    await node.intend("web", Intent(run="Start", start="1"))
    await node.until(
        lambda: (found := node.status("web")) is not None and found.failures.reason == "ImageMissing"
    )


async def test_a_vm_that_gives_up_its_purged_disk_gets_new_uefi_variables_too(node: SimNode) -> None:
    await node.apply("web", {**SMALL, "firmware": "uefi", "deletionPolicy": "Delete", "disks": [DISK]})
    await node.until(lambda: node.phase("web") == "Running")
    await node.delete("web")
    await node.until(lambda: node.views.vm("web") is None)
    await node.apply("web", {**SMALL, "firmware": "uefi", "disks": [{**DISK, "replaces": "ceph/web.root"}]})
    await node.until(lambda: node.phase("web") == "Running")


async def test_a_clone_in_cephs_trash_counts_as_long_as_it_is_told_of(world: World, node: SimNode) -> None:
    golden = keys.base("ceph/golden")
    await node.apply("web", {**SMALL, "deletionPolicy": "Delete", "disks": [DISK]})
    await node.until(lambda: node.phase("web") == "Running")
    built = dump(BaseRecord(clones=(Built(pool="ceph", image="web.root"),)))
    await world.store.txn(Txn(id="a clone", puts=(Put(key=golden, value=built),)), timeout=1.0)
    await node.delete("web")
    await node.until(lambda: node.views.vm("web") is None)
    await asyncio.sleep(3 * SWEEP_SECONDS)
    assert node.views.record(golden, BaseRecord) is not None
    await world.store.txn(Txn(id="30 days", deletes=(keys.volume("ceph", "web.root"),)), timeout=1.0)
    await asyncio.sleep(3 * SWEEP_SECONDS)
    assert node.views.record(golden, BaseRecord) is None


async def test_uefi_variables_are_never_taken_for_a_disk_nor_a_disk_for_them(
    world: World, node: SimNode
) -> None:
    uefi, data = {**SMALL, "firmware": "uefi"}, {**DISK, "name": "data"}
    await node.apply("web", {**uefi, "disks": [DISK]})
    await node.until(lambda: node.phase("web") == "Running")
    uid = claim(node).uid
    # Earlier releases recorded at every other start that the VM had run without its variables (`left`).
    for left, disks in ((False, [DISK, data]), (True, [DISK])):
        await node.intend("web", Intent(run="Stop"))
        await node.until(lambda: node.phase("web") == "Stopped")
        place = replace((node.views.places("web", uid) or {})["nvram"], left=left)
        txn = Txn(id=f"{left}", puts=(Put(key=keys.place(uid, "nvram"), value=dump(place)),))
        await world.store.txn(txn, timeout=1.0)
        await node.apply("web", {**uefi, "disks": disks})
        await node.intend("web", Intent(run="Start", start=f"{left}"))
        await node.until(lambda: node.phase("web") == "Running")


def cd_from(file: str) -> dict[str, Any]:
    origin = {"import": f"/srv/{file}"}
    return {"name": "cd", "bus": "sata", "readOnly": True, "pool": "ceph", "source": origin}


@pytest.mark.parametrize("off", [False, True], ids=["while it runs", "while it is off"])
@pytest.mark.parametrize("before", ["changed", "ejected", "ejected by the earlier release"])
async def test_a_vm_of_an_earlier_release_gets_the_cd_that_its_line_names(
    world: World, node: SimNode, before: str, off: bool
) -> None:
    """That release did not record which file the image `web.cd` is a copy of."""
    sizes = {"debian.iso": 1 << 20, "drivers.iso": 2 << 20}
    for file, size in sizes.items():
        world.files.add(f"/srv/{file}", size=size)

    async def insert(*files: str) -> None:
        if off:
            await node.intend("web", Intent(run="Stop"))
            await node.until(lambda: node.phase("web") == "Stopped")
        await node.apply("web", {**SMALL, "disks": [DISK, *map(cd_from, files)]})
        await node.intend("web", Intent())
        await node.until(lambda: node.phase("web") == "Running" and inserted() == [sizes[f] for f in files])

    def inserted() -> list[int]:
        guest = world.dummy.hypervisor.get("web")
        path = guest.disks.get("cd") if guest is not None else None
        return [image.size for name, image in world.ceph.images.items() if name.path == path]

    async def forget() -> None:
        uid = claim(node).uid
        await node.until(lambda: node.views.exists(keys.place(uid, "cd")) and claim(node).plugging is None)
        place = replace((node.views.places("web", uid) or {})["cd"], iso=None)
        txn = Txn(id="t", puts=(Put(key=keys.place(uid, "cd"), value=dump(place)),))
        await world.store.txn(txn, timeout=1.0)

    await run(node)
    await insert("debian.iso")
    if before == "ejected by the earlier release":
        await insert()
    await forget()
    if before == "ejected":
        await insert()
    await insert("drivers.iso")
    await insert("debian.iso")


async def test_who_opened_the_image_since_it_was_looked_at_is_found_before_the_start(
    world: World, node: SimNode
) -> None:
    await run(node)
    disks = claim(node).disks
    await node.intend("web", Intent(run="Stop"))
    await node.until(lambda: node.phase("web") == "Stopped")
    clients = NetworkClients(node.context)
    await clients.clear(disks, claim(node).former_clients)
    world.ceph.client().open(ROOT)
    with pytest.raises(ImageInUse, match="is held by"):
        await clients.clear(disks, claim(node).former_clients)
