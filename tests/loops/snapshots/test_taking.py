"""A snapshot of a VM: all of its disks at one moment, with the guest's file systems in order if it can, and a
guest that goes on whatever happens."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from reconciler.resources.domains import PauseReason
from reconciler.resources.errors import (
    ConflictError,
    ControllerError,
    DiskError,
    InvalidInput,
    NotFound,
    PoolUnavailable,
)
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Intent
from reconciler.resources.snapshots import Level
from reconciler.sim.guests.guests import Faults, GuestFaults
from tests.loops.snapshots.one_node import DATA, LOCAL, ROOT, OneNode


@pytest.fixture
async def world() -> AsyncIterator[OneNode]:
    made = OneNode()
    await made.node.start()
    yield made
    await made.node.kill()


async def test_all_disks_are_taken_while_the_file_systems_stand_still(world: OneNode) -> None:
    await world.run(ROOT, DATA)
    seen: list[bool] = []

    async def look(image: str) -> None:
        seen.append(world.guest().frozen)

    world.rbd.before = look
    taken = await world.take()
    assert seen == [True, True]
    assert (taken.level, taken.reason, taken.node) == (Level.FILESYSTEM, "", "r1")
    assert [(disk.name, disk.image, disk.size >> 20) for disk in taken.disks] == [
        ("root", "ceph/web.root", 10),
        ("data", "ceph/web.data", 20),
    ]
    assert all("s" in image.snapshots for image in world.ceph.images.values())
    await world.goes_on()


@pytest.mark.parametrize("other", [{"uid": "another"}, {"made_by_vcl": False}], ids=["by vcl", "by hand"])
async def test_another_guest_in_its_place_is_not_taken_for_it(world: OneNode, other: dict) -> None:
    await world.run(ROOT)
    theirs = replace(world.guest(), **other)
    world.controller.hypervisor.put(theirs, "Started")
    with pytest.raises(ConflictError, match="another guest"):
        await world.take()
    assert (world.guest(), await world.names()) == (theirs, [])


async def test_without_an_agent_all_disks_are_taken_while_the_guest_is_suspended(world: OneNode) -> None:
    await world.run(ROOT, DATA, guestAgent=False)
    taken = await world.take()
    assert taken.level is Level.CRASH
    assert "has no guest agent" in taken.reason
    await world.goes_on()
    assert "Resumed" not in [event[1] for event in world.node.events]


async def test_an_agent_that_hangs_does_not_keep_the_guest_still(world: OneNode) -> None:
    await world.run(ROOT)
    world.controller.hypervisor.faults = Faults(guests={"web": GuestFaults(hangs_after=0.0)})
    taken = await world.take()
    assert taken.level is Level.CRASH
    assert "did not answer within" in taken.reason
    assert world.claim_stilled(), "it may have heard it all the same"
    world.controller.hypervisor.faults = Faults()
    await world.goes_on()


async def test_a_guest_whose_daemon_died_goes_on_with_the_next_one(world: OneNode) -> None:
    await world.run(LOCAL)
    gone = asyncio.Event()

    async def forever(image: str) -> None:
        gone.set()
        await asyncio.Event().wait()

    world.directory.before = forever
    asking = asyncio.create_task(world.take())
    await gone.wait()
    assert world.guest().frozen
    assert world.guest().pause is PauseReason.ISOLATED
    await world.node.kill()
    asking.cancel()
    await world.node.start()
    await world.goes_on()
    assert await world.names() == []


async def test_a_storage_that_is_slow_gets_no_snapshot_and_the_guest_goes_on(world: OneNode) -> None:
    await world.run(ROOT, DATA)
    late = asyncio.Event()

    async def slow(image: str) -> None:
        if image == "web.data":
            await late.wait()

    world.rbd.before = slow
    asking = asyncio.create_task(world.take())
    await asyncio.sleep(0.7)
    await world.goes_on()
    late.set()
    with pytest.raises(PoolUnavailable, match=r"longer than 0\.5 s"):
        await asking
    assert all(not image.snapshots for image in world.ceph.images.values())


async def test_a_disk_that_fails_leaves_nothing_of_the_others(world: OneNode) -> None:
    await world.run(ROOT, DATA)
    del world.ceph.images[RbdName(pool="vms", image="web.data")]
    with pytest.raises(DiskError):
        await world.take()
    assert all(not image.snapshots for image in world.ceph.images.values())
    await world.goes_on()


async def test_a_vm_that_is_off_is_taken_and_does_not_start_meanwhile(world: OneNode) -> None:
    await world.run(LOCAL)
    await world.stop()
    world.files.shares, world.files.copy_seconds = False, 0.5
    asking = asyncio.create_task(world.take())
    await asyncio.sleep(0.1)
    await world.node.intend("web", Intent(run="Start", start="1"))
    await asyncio.sleep(0.2)
    assert world.node.phase("web") != "Running"
    taken = await asking
    assert (taken.level, taken.node) == (Level.FILESYSTEM, "")
    await world.node.until(lambda: world.node.phase("web") == "Running")


async def test_files_that_share_no_blocks_are_copied_by_the_hypervisor_while_the_guest_goes_on(
    world: OneNode,
) -> None:
    await world.run(LOCAL)
    world.files.shares = False
    world.write_file("/pool/web.root.qcow2", "then")
    world.controller.hypervisor.faults = Faults(guests={"web": GuestFaults(copy_seconds=1.0)})
    asking = asyncio.create_task(world.take())
    await asyncio.sleep(0.3)
    await world.goes_on()
    world.write_file("/pool/web.root.qcow2", "later")
    assert (await asking).level is Level.FILESYSTEM
    assert world.files.files["/pool/.web.root@s.qcow2"].content == "then"


@pytest.mark.parametrize("own", [False, True], ids=["variables", "a disk of their name"])
async def test_uefi_variables_are_copied_by_the_pool_while_the_guest_is_suspended(
    world: OneNode, own: bool
) -> None:
    """To the hypervisor they are no disk."""
    paused = {}

    async def look(image: str) -> None:
        paused[image] = world.guest().pause is not PauseReason.NONE

    shared = {"type": "directory", "directory": {"path": "/pool", "shared": True}}
    await world.node.apply("files", shared, Kind.STORAGE_POOL)
    await world.run(LOCAL, *([{**LOCAL, "name": "nvram"}] if own else []), firmware="uefi")
    world.files.shares, world.directory.before = False, look
    await world.take()
    await world.goes_on()
    assert paused == ({} if own else {"web.nvram": True})
    assert await world.names() == ["s"]


async def test_a_copy_that_breaks_off_leaves_nothing(world: OneNode) -> None:
    await world.run(LOCAL)
    world.files.shares = False
    world.controller.hypervisor.faults = Faults(guests={"web": GuestFaults(copy_seconds=9.0)})
    asking = asyncio.create_task(world.take())
    await asyncio.sleep(0.3)
    await world.stop()
    with pytest.raises((DiskError, ControllerError, NotFound)):
        await asking
    assert await world.names() == []
    assert not world.files.copies


async def test_snapshots_are_listed_and_deleted(world: OneNode) -> None:
    await world.run(ROOT)
    for name in ("b", "a", ""):
        await world.take(name)
    (timed,) = set(await world.names()) - {"a", "b"}
    assert timed.startswith("20")
    with pytest.raises(ConflictError, match="there is a snapshot 'a' already"):
        await world.take("a")
    await world.node.snapshots.drop("web", "b")
    assert set(await world.names()) == {"a", timed}
    with pytest.raises(NotFound, match="has no snapshot 'b'"):
        await world.node.snapshots.drop("web", "b")


@pytest.mark.parametrize("name", ["a/b", "-a", "a@b", "a b", "x" * 64, "é"])
async def test_a_name_that_can_be_none_is_refused(world: OneNode, name: str) -> None:
    await world.run(ROOT)
    with pytest.raises(InvalidInput, match="cannot name a snapshot"):
        await world.take(name)


async def test_a_vm_without_disks_and_one_that_is_not_there_have_none(world: OneNode) -> None:
    await world.run()
    with pytest.raises(DiskError, match="no disk that it writes to"):
        await world.take()
    with pytest.raises(NotFound):
        await world.node.snapshots.show("db")
