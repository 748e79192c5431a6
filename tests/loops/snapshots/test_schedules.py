"""Schedules: of each VM that runs here a snapshot when its time comes, once for all that was missed."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Any

import pytest

from reconciler.loops.snapshots.schedules import ScheduledSnapshots, Schedules
from reconciler.loops.status.backup_samples import snapshot_samples
from reconciler.resources.kinds import Kind
from reconciler.sim.clock import LoopClock
from reconciler.sim.guests.guests import Faults
from tests.loops.snapshots.one_node import ROOT, SMALL, OneNode

NIGHTLY = {"schedule": "0 3 * * *", "timeZone": "Europe/Berlin", "vms": {"names": ["web"]}}


class Wall(LoopClock):
    time = "2026-12-24T00:00:00Z"

    def wall(self) -> str:
        return self.time


class Scheduled(OneNode):
    def __init__(self) -> None:
        self.clock = Wall()
        super().__init__(self.clock)

    async def schedule(self, name: str = "nightly", **spec: Any) -> None:
        await self.node.apply(name, {**NIGHTLY, **spec}, Kind.SNAPSHOT_SCHEDULE)
        await self.node.until(lambda: self.node.views.specs(Kind.SNAPSHOT_SCHEDULE).get(name) is not None)

    def schedules(self) -> Schedules:
        return Schedules(self.node.context, ScheduledSnapshots(self.node.context, self.node.snapshots))

    async def at(self, *times: str) -> list[str]:
        """The snapshots after a look at each of these times."""
        self.loop = getattr(self, "loop", None) or self.schedules()
        for time in times:
            self.clock.time = time
            await self.loop.look()
        return sorted(await self.names())


@pytest.fixture
async def world() -> AsyncIterator[Scheduled]:
    made = Scheduled()
    await made.node.start()
    yield made
    await made.node.kill()


async def test_one_is_taken_when_its_time_comes_in_its_time_zone(world: Scheduled) -> None:
    await world.run(ROOT)
    await world.schedule()
    assert await world.at("2026-12-24T01:59:59Z") == []
    first = ["nightly-2026-12-24-020003"]
    assert await world.at("2026-12-24T02:00:03Z", "2026-12-24T02:00:13Z", "2026-12-24T23:00:00Z") == first
    (taken,) = (await world.node.snapshots.show("web")).items
    assert taken.schedule == "nightly"
    (sample,) = snapshot_samples(world.loop.last)
    assert sample.labels == {"vm": "web", "schedule": "nightly"}
    assert datetime.fromtimestamp(sample.value, UTC).isoformat() == "2026-12-24T02:00:03+00:00"


@pytest.mark.parametrize("image", ["web.root", "another.root"])
async def test_one_stays_that_a_clone_is_to_be_made_of_at_its_first_start(
    world: Scheduled, image: str
) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 1})
    (first,) = await world.at("2026-12-24T02:00:00Z")
    disk = {**ROOT, "source": {"clone": {"image": image, "snapshot": first}}}
    await world.node.apply("copy", {**SMALL, "runStrategy": "Halted", "disks": [disk]})
    await world.node.until(lambda: world.node.views.vm("copy") is not None)
    *older, _ = await world.at("2026-12-25T02:00:00Z", "2026-12-26T02:00:00Z")
    assert older == ([first] if image == "web.root" else [])


async def test_what_was_missed_is_made_up_for_once_also_by_another_daemon(world: Scheduled) -> None:
    await world.run(ROOT)
    await world.schedule()
    await world.at("2026-12-24T02:00:00Z")
    world.loop = world.schedules()
    late = "2026-12-29T12:00:00Z"
    assert await world.at(late, "2026-12-29T12:00:10Z") == [
        "nightly-2026-12-24-020000",
        "nightly-2026-12-29-120000",
    ]
    assert len(await world.at("2026-12-30T02:00:00Z")) == 3


async def test_those_whose_time_is_up_go_and_a_persons_stay(world: Scheduled) -> None:
    await world.run(ROOT)
    await world.schedule(schedule="0 * * * *", retention={"keepLast": 2})
    await world.take("mine")
    hours = [f"2026-12-24T{hour:02}:00:00Z" for hour in range(1, 6)]
    assert await world.at(*hours) == ["mine", "nightly-2026-12-24-040000", "nightly-2026-12-24-050000"]


async def test_a_vm_that_is_off_or_not_meant_has_none_and_a_suspended_schedule_takes_none(
    world: Scheduled,
) -> None:
    await world.run(ROOT)
    await world.schedule(suspend=True)
    await world.schedule("others", vms={"matchLabels": {"app": "shop"}})
    assert await world.at("2026-12-25T12:00:00Z") == []
    await world.schedule()
    await world.stop()
    assert await world.at("2026-12-26T12:00:00Z") == []


async def test_one_that_fails_is_told_of_and_tried_again_later(world: Scheduled) -> None:
    await world.run(ROOT)
    await world.schedule()
    assert await world.at("2026-12-24T01:00:00Z") == []
    world.ceph.available = False
    world.clock.time = "2026-12-24T02:00:00Z"
    await world.loop.look()
    await world.loop.look()
    world.ceph.available = True
    told = [event for event in world.node.events if event[1] == "SnapshotFailed"]
    assert len(told) == 1
    assert "schedule 'nightly': " in told[0][2]
    world.controller.hypervisor.faults = Faults()
    assert await world.at("2026-12-24T02:04:00Z") == []
    assert await world.at("2026-12-24T02:05:00Z") == ["nightly-2026-12-24-020500"]
