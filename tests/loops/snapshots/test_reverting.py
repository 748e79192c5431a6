"""Rolling back: a VM's disks become what they were, or go on becoming so; nobody starts on half of it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from reconciler.adapters.host.event_loop import to_the_end
from reconciler.loops.snapshots.desk import SnapshotDesk
from reconciler.loops.store.whereabouts import Whereabouts
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError, ImageMissing, NotFound, PoolUnavailable
from reconciler.resources.images import Blank, RbdName
from reconciler.resources.inventories import Inventory, Stray
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import Member
from reconciler.resources.records import Intent, SchemaRecord, dump
from tests.loops.snapshots.one_node import DATA, LOCAL, ROOT, SMALL, OneNode


@pytest.fixture
async def world() -> AsyncIterator[OneNode]:
    made = OneNode()
    await made.node.start()
    yield made
    await made.node.kill()


def content(world: OneNode, image: str) -> str:
    return world.ceph.find(RbdName(pool="vms", image=image)).content


def write(world: OneNode, word: str) -> None:
    for image in world.ceph.images.values():
        image.content = word


async def kept(world: OneNode) -> None:
    """A VM that is off, whose disks were `old` at snapshot `s`, and are `new`."""
    await world.run(ROOT, DATA)
    write(world, "old")
    await world.take("s")
    await world.stop()
    write(world, "new")


async def test_the_disks_are_what_they_were_and_how_they_were_before_is_kept(world: OneNode) -> None:
    await kept(world)
    safety = await world.node.snapshots.roll_back("web", "s")
    assert (content(world, "web.root"), content(world, "web.data")) == ("old", "old")
    assert set(await world.names()) == {"s", safety}
    await world.node.snapshots.roll_back("web", safety)
    assert (content(world, "web.root"), content(world, "web.data")) == ("new", "new")
    await world.node.intend("web", Intent(run="Start", start="1"))
    await world.node.until(lambda: world.node.phase("web") == "Running")


async def test_none_begins_while_an_older_node_could_start_the_vm_on_half_of_it(world: OneNode) -> None:
    await kept(world)
    await world.node.put(keys.SCHEMA, dump(SchemaRecord(version=2)))
    await world.node.until(lambda: world.node.views.schema() == 2)
    with pytest.raises(ConflictError, match="a node runs an older vcld"):
        await world.node.snapshots.roll_back("web", "s")
    assert (content(world, "web.root"), await world.names()) == ("new", ["s"])


async def test_a_vm_that_runs_is_not_rolled_back(world: OneNode) -> None:
    await world.run(ROOT)
    await world.take("s")
    with pytest.raises(ConflictError, match="runs on r1") as caught:
        await world.node.snapshots.roll_back("web", "s")
    assert "--stop" in caught.value.cure
    assert await world.names() == ["s"]
    assert "RollbackFailed" not in [event[1] for event in world.node.events], "nothing was begun"


async def test_a_vm_that_runs_without_a_record_is_neither_rolled_back_nor_taken_for_off(
    world: OneNode,
) -> None:
    """An older store was put back: it does not know that the VM had been started on r2."""
    await kept(world)
    views, writer = world.node.views, world.node.writer
    record = views.spec_record(Kind.VIRTUAL_MACHINE, "web")
    assert record is not None
    stray = Stray(name="web", uid=record.metadata.uid, cluster_uid="c", node="r2", runs=True)
    said = Inventory(machine="m", session=1, revision=1, strays=(stray,))
    member = Member(address="10.0.0.2", port=1, rank=2)
    await writer.commit(puts={keys.member("r2"): dump(member), keys.inventory("r2"): dump(said)})
    context = replace(world.node.context, whereabouts=Whereabouts(views, "r1"))
    desk = SnapshotDesk(context, world.node.agent.turns)
    refused = "may write to its disks: it runs on node r2 already"
    with pytest.raises(ConflictError, match=refused):
        await desk.roll_back("web", "s")
    with pytest.raises(ConflictError, match=refused):
        await desk.take("web", "t")
    assert (content(world, "web.root"), await world.names()) == ("new", ["s"])


async def test_one_that_is_broken_off_is_finished_before_the_vm_starts(world: OneNode) -> None:
    await kept(world)
    world.rbd.revert_seconds = 0.3
    asking = asyncio.create_task(world.node.snapshots.roll_back("web", "s"))
    await world.node.until(lambda: "half" in content(world, "web.root"))
    await world.node.kill()
    asking.cancel()
    await world.node.start()
    assert (await world.node.snapshots.show("web")).reverting == "s"
    with pytest.raises(ConflictError, match="half of snapshot 's'"):
        await world.take("t")
    with pytest.raises(ConflictError, match="half of it"):
        await world.node.snapshots.drop("web", "s")
    seen: list[str] = []
    world.node.cache.subscribe(lambda _: seen.append(content(world, "web.root")))
    await world.node.intend("web", Intent(run="Start", start="1"))
    await world.node.until(lambda: world.node.phase("web") == "Running")
    assert "old" in seen, "before the guest wrote again"
    assert (await world.node.snapshots.show("web")).reverting == ""


async def test_a_vm_that_is_stopped_while_its_start_finishes_one_is_kept_until_nothing_writes(world):
    """RBD cannot break a rollback off, and takes longer than the agent waits at one try."""
    await kept(world)
    await world.rbd.announce("web.root", "s", timeout=5.0)
    begun, written, cancelled = asyncio.Event(), asyncio.Event(), asyncio.Queue()

    async def revert(image, name, progress):
        begun.set()
        await to_the_end(written.wait(), lambda: cancelled.put_nowait(image))

    world.rbd.revert = revert
    await world.node.intend("web", Intent(run="Start", start="1"))
    try:
        async with asyncio.timeout(60.0):
            await begun.wait()
            await world.node.intend("web", Intent(run="Stop"))
            for _ in range(3):
                await cancelled.get()
        assert world.node.views.claim("web").node == "r1"
    finally:
        written.set()
    await world.node.until(lambda: not world.node.views.claim("web").node)
    assert (await world.node.snapshots.show("web")).reverting == "s"


async def test_one_that_failed_can_be_done_again_and_keeps_how_it_was_before_the_first(
    world: OneNode,
) -> None:
    await kept(world)
    world.rbd.revert_seconds = 0.1
    asking = asyncio.create_task(world.node.snapshots.roll_back("web", "s"))
    await world.node.until(lambda: "half" in content(world, "web.root"))
    world.ceph.available = False
    with pytest.raises(PoolUnavailable):
        await asking
    assert [event[1] for event in world.node.events].count("RollbackFailed") == 1
    world.ceph.available = True
    before = await world.names()
    assert await world.node.snapshots.roll_back("web", "s") == ""
    assert (content(world, "web.root"), content(world, "web.data")) == ("old", "old")
    (safety,) = set(before) - {"s"}
    await world.node.snapshots.roll_back("web", safety)
    assert (content(world, "web.root"), content(world, "web.data")) == ("new", "new")


async def test_a_disk_that_came_later_stays_and_one_that_went_is_asked_for(world: OneNode) -> None:
    await world.run(ROOT)
    await world.take("s")
    await world.stop()
    await world.node.apply("web", {**SMALL, "disks": [ROOT, DATA]})
    await world.node.intend("web", Intent(run="Start", start="1"))
    await world.node.until(lambda: world.node.phase("web") == "Running")
    await world.take("both")
    await world.stop()
    write(world, "new")
    await world.node.snapshots.roll_back("web", "s")
    assert content(world, "web.data") == "new"
    await world.node.apply("web", {**SMALL, "disks": [ROOT]})
    await world.node.until(lambda: len(world.node.views.vm("web").disks) == 1)  # type: ignore[union-attr]
    with pytest.raises(ConflictError, match="has disk 'data' too"):
        await world.node.snapshots.roll_back("web", "both")
    with pytest.raises(NotFound):
        await world.node.snapshots.roll_back("web", "none")


@pytest.mark.parametrize("ask", [SnapshotDesk.take, SnapshotDesk.roll_back])
@pytest.mark.parametrize("pool", [ROOT, LOCAL], ids=["ceph", "directory"])
async def test_a_disk_that_is_not_made_yet_is_named_with_the_cure(world: OneNode, ask, pool) -> None:
    await kept(world)
    await world.node.apply("web", {**SMALL, "disks": [ROOT, DATA, {**pool, "name": "logs"}]})
    await world.node.until(lambda: len(world.node.views.vm("web").disks) == 3)
    with pytest.raises(ImageMissing, match=r"disk 'logs' .* has no image \w+/web.logs; .*`vcl start web`"):
        await ask(world.node.snapshots, "web", "t" if ask is SnapshotDesk.take else "s")
    assert (content(world, "web.root"), list(await world.names())) == ("new", ["s"])


def with_own(target: str, more: str = "") -> str:
    disk = f"<source protocol='rbd' name='vms/other'/><target dev='{target}'/>{more}"
    return f"<domain><devices><disk type='network'>{disk}</disk></devices></domain>"


IDLE = [with_own("sda", "<readonly/>"), with_own("sda", "<serial>root</serial>")]


@pytest.mark.parametrize("earlier", [False, True], ids=["", "of an earlier release"])
@pytest.mark.parametrize("xml", IDLE, ids=["read-only", "under a disk of the spec"])
async def test_an_image_of_domainxml_that_the_guest_does_not_write_to_is_left_alone(
    world: OneNode, xml: str, earlier: bool
) -> None:
    async def described(text: str) -> None:
        await world.node.apply("web", {**SMALL, "disks": [ROOT], "domainXML": text})
        await world.node.until(lambda: world.node.views.vm("web").domain_xml == text)

    await world.rbd.create("other", Blank(size=1 << 20), format=None, operation="o", progress=lambda _: None)
    await world.run(ROOT)
    await world.stop()
    write(world, "old")
    await described(with_own("sda") if earlier else xml)
    assert [disk.name for disk in (await world.take("s")).disks] == (["root", "sda"] if earlier else ["root"])
    await described(xml)
    write(world, "new")
    await world.node.snapshots.roll_back("web", "s")
    assert (content(world, "web.root"), content(world, "other")) == ("old", "new")


async def test_of_two_disks_of_domainxml_that_answer_to_one_name_the_other_is_kept(world: OneNode) -> None:
    await world.rbd.create("other", Blank(size=1 << 20), format=None, operation="o", progress=lambda _: None)
    meant = "<disk><target dev='vda'/><alias name='ua-disk-root'/></disk></devices>"
    await world.run(ROOT, domainXML=with_own("sda", "<serial>root</serial>").replace("</devices>", meant))
    assert [disk.name for disk in (await world.take("s")).disks] == ["root", "sda"]
