"""BackupSchedules: of each VM when its time comes, and of one that is off once after its last run."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from reconciler.loops.backups.scheduled import ScheduledBackups
from reconciler.loops.snapshots.schedules import ScheduledSnapshots, Schedules
from reconciler.loops.status.backup_samples import backup_samples
from reconciler.planning.status.merge import merged_object
from reconciler.resources import keys
from reconciler.resources.backups import BackupRecord
from reconciler.resources.codec import decode
from reconciler.resources.kinds import Kind
from reconciler.resources.schedules import BackupScheduleSpec
from reconciler.sim.clock import LoopClock
from tests.loops.snapshots.one_node import ROOT, SMALL, OneNode


class Wall(LoopClock):
    time = "2026-12-24T00:00:00Z"

    def wall(self) -> str:
        return self.time


class Nightly(OneNode):
    def __init__(self) -> None:
        self.clock = Wall()
        super().__init__(self.clock)

    async def schedule(self, **spec: Any) -> None:
        await self.node.apply("nas", {"directory": "/mnt/nas"}, Kind.BACKUP_TARGET)
        await self.change(**spec)
        self.loop = Schedules(self.node.context, ScheduledBackups(self.node.context, self.node.backups))

    async def change(self, **spec: Any) -> None:
        nightly = {"schedule": "0 3 * * *", "vms": {"names": ["web"]}, **spec}
        await self.node.apply("nightly", nightly, Kind.BACKUP_SCHEDULE)
        wanted = decode(BackupScheduleSpec, nightly)
        await self.node.until(lambda: self.node.views.specs(Kind.BACKUP_SCHEDULE).get("nightly") == wanted)

    async def at(self, *times: str) -> list[str]:
        """When the backups are of that there are after a look at each of these times."""
        for time in times:
            self.clock.time = time
            await self.loop.look()
        return sorted(job.taken for job in self.node.kept.jobs.values())

    def record(self) -> BackupRecord | None:
        return self.node.views.record(keys.backup("web"), BackupRecord)


@pytest.fixture
async def world() -> AsyncIterator[Nightly]:
    made = Nightly()
    await made.node.start()
    yield made
    await made.node.kill()


async def test_one_is_made_when_its_time_comes_and_old_ones_go(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 2})
    assert await world.at("2026-12-24T02:59:00Z") == []
    nights = [f"2026-12-{day}T03:00:05Z" for day in (24, 25, 26)]
    assert await world.at(*nights) == nights[1:]


@pytest.mark.parametrize("in_place", [{}, {"image": "old.root-2"}, {"pool": "files"}])
async def test_one_stays_that_a_vm_is_to_be_restored_from_at_its_next_start(
    world: Nightly, in_place: dict[str, str]
) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 1})
    nights = [f"2026-12-{day}T03:00:05Z" for day in (24, 25, 26, 27)]
    await world.at(nights[0])
    disk = {**ROOT, "source": {"backup": {"id": min(world.node.kept.jobs)}}}
    if in_place:
        await world.node.apply("old", {**SMALL, "disks": [ROOT]})
        await world.node.until(lambda: world.node.phase("old") == "Running")
        disk |= {**in_place, "replaces": "ceph/old.root"}
    await world.node.apply("old", {**SMALL, "runStrategy": "Halted", "disks": [disk]})
    await world.node.until(
        lambda: world.node.phase("old") == "Stopped" if in_place else world.node.views.vm("old")
    )
    assert await world.at(*nights[1:3]) == [nights[0], nights[2]]
    await world.node.apply("old", {**SMALL, "disks": [disk]})
    await world.node.until(lambda: world.node.phase("old") == "Running")
    assert await world.at(nights[3]) == nights[3:]


async def test_the_snapshot_of_an_earlier_backup_stays_for_a_clone_that_is_to_be_made(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule()
    await world.at("2026-12-24T03:00:00Z")
    (first,) = await world.names()
    disk = {**ROOT, "source": {"clone": {"image": "web.root", "snapshot": first}}}
    await world.node.apply("copy", {**SMALL, "runStrategy": "Halted", "disks": [disk]})
    await world.node.until(lambda: world.node.views.vm("copy") is not None)
    await world.at("2026-12-25T03:00:00Z", "2026-12-26T03:00:00Z")
    assert await world.names() == [first, "backup-nas-2026-12-26-030000"]


async def test_a_snapshot_that_is_due_in_the_same_minute_hinders_neither(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 1})
    same = {"schedule": "0 3 * * *", "vms": {"names": ["web"]}, "retention": {"keepLast": 1}}
    await world.node.apply("same", same, Kind.SNAPSHOT_SCHEDULE)
    await world.node.until(lambda: "same" in world.node.views.specs(Kind.SNAPSHOT_SCHEDULE))
    snapshots = Schedules(world.node.context, ScheduledSnapshots(world.node.context, world.node.snapshots))
    for day, loops in (
        (24, (snapshots, world.loop)),
        (25, (world.loop, snapshots)),
        (26, (snapshots, world.loop)),
    ):
        world.clock.time = f"2026-12-{day}T03:00:00Z"
        await asyncio.gather(*(loop.look() for loop in loops))
        assert await world.at() == [world.clock.time]
        assert sorted(await world.names()) == [f"{by}-2026-12-{day}-030000" for by in ("backup-nas", "same")]


async def test_a_prune_that_fails_costs_no_further_backup_which_would_push_the_nights_out(
    world: Nightly,
) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 2})
    world.node.kept.damaged = True
    nights = [f"2026-12-{day}T03:00:00Z" for day in (24, 25, 26)]
    assert await world.at(*nights, "2026-12-26T03:05:00Z", "2026-12-26T03:10:00Z") == nights[1:]
    (told,) = (event for event in world.node.events if event[1] in ("BackupFailed", "NotPruned"))
    assert told[1:] == (
        "NotPruned",
        "schedule 'nightly': no block can be removed: a list is damaged; delete it",
    )
    assert _backed_up(world)["status"] == "True"


async def test_a_target_that_is_away_when_the_daemon_starts_costs_no_backup_that_is_not_due(
    world: Nightly,
) -> None:
    await world.run(ROOT)
    await world.schedule()
    await world.at("2026-12-24T03:00:00Z")
    await world.schedule()
    world.node.kept.available = False
    await world.at("2026-12-24T12:00:00Z")
    world.node.kept.available = True
    assert await world.at("2026-12-24T12:05:00Z") == ["2026-12-24T03:00:00Z"]
    assert _backed_up(world)["status"] == "True"


async def test_a_target_that_is_back_before_the_first_backup_is_no_backup(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule()
    world.node.kept.available = False
    await world.at("2026-12-24T01:00:00Z")
    world.node.kept.available = True
    assert await world.at("2026-12-24T01:05:00Z") == []
    assert _backed_up(world)["status"] == "False"


async def test_a_retention_that_is_raised_while_a_backup_is_made_counts_for_it(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 1})
    nights = ["2026-12-24T03:00:00Z", "2026-12-25T03:00:00Z"]
    await world.at(nights[0])
    world.node.kept.meanwhile = lambda: world.change(retention={"keepLast": 2})
    assert await world.at(nights[1]) == nights


async def test_a_schedule_that_is_suspended_backs_up_none_of_the_vms_that_wait_for_their_turn(
    world: Nightly,
) -> None:
    await world.run(ROOT)
    await world.node.apply("db", {**SMALL, "disks": [ROOT]})
    await world.node.until(lambda: world.node.phase("db") == "Running")
    both = {"names": ["db", "web"]}
    await world.schedule(vms=both)
    await world.at("2026-12-24T02:00:00Z")
    world.node.kept.meanwhile = lambda: world.change(vms=both, suspend=True)
    await world.at("2026-12-24T03:00:00Z")
    assert [job.vm for job in world.node.kept.jobs.values()] == ["db"]


async def test_a_vm_that_is_off_is_backed_up_once_after_its_last_run(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule()
    await world.at("2026-12-24T03:00:00Z")
    world.clock.time = "2026-12-24T12:00:00Z"
    await world.stop()
    both = ["2026-12-24T03:00:00Z", "2026-12-25T03:00:00Z"]
    assert await world.at("2026-12-25T03:00:00Z", "2026-12-26T03:00:00Z", "2026-12-27T03:00:00Z") == both


async def test_a_target_that_is_gone_is_told_until_a_backup_is_made_again(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule()
    await world.at("2026-12-24T03:00:00Z")
    world.node.kept.available = False
    await world.at("2026-12-25T03:00:00Z")
    assert [event[1] for event in world.node.events].count("BackupFailed") == 1
    last = world.record()
    assert last is not None
    assert (last.taken, last.schedule, last.target) == ("2026-12-24T03:00:00Z", "nightly", "nas")
    assert last.schedules == {"nightly": last.taken}
    assert "mount it" in last.failure
    assert last.changed == "2026-12-25T03:00:00Z"
    world.node.kept.available = True
    assert len(await world.at("2026-12-25T03:05:00Z")) == 2
    told = {sample.name: sample.value for sample in backup_samples(world.node.views)}
    assert told == {"vcl_vm_backup_failed": 0, "vcl_vm_last_backup_timestamp_seconds": 1798167900}


async def test_the_vm_itself_says_of_when_its_last_backup_is(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule()
    world.node.kept.available = False
    await world.at("2026-12-24T03:00:00Z")
    assert "no backup" in _backed_up(world)["message"]
    world.node.kept.available = True
    await world.at("2026-12-24T03:05:00Z")
    backed_up = _backed_up(world)
    assert (backed_up["status"], backed_up["message"]) == (
        "True",
        "the last backup is of 2026-12-24T03:05:00Z",
    )


async def test_a_backup_is_started_as_a_test_as_often_as_its_schedule_says(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule(verifyBoot="weekly")
    await world.at(*(f"2026-12-{day}T03:00:0{day % 7}Z" for day in range(24, 32)))
    assert [id[4:14] for id in world.node.kept.booted] == ["2026-12-24", "2026-12-31"]
    assert [event[1] for event in world.node.events].count("BackupBoots") == 2


async def test_a_backup_that_does_not_come_up_is_told_until_one_does(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule(verifyBoot="daily")
    world.node.kept.dead = True
    assert len(await world.at("2026-12-24T03:00:00Z")) == 1
    told = _backed_up(world)
    assert (told["status"], told["reason"]) == ("False", "DoesNotBoot")
    assert "it ended by itself" in told["message"]
    world.node.kept.dead = False
    await world.at("2026-12-25T03:00:00Z")
    assert _backed_up(world)["status"] == "True"


async def test_a_test_that_cannot_be_made_costs_no_second_backup(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule(verifyBoot="weekly")
    world.node.kept.full = True
    assert len(await world.at("2026-12-24T03:00:00Z", "2026-12-24T03:10:00Z")) == 1
    assert [event[1] for event in world.node.events].count("BackupNotTested") == 1
    assert _backed_up(world)["status"] == "True"
    world.node.kept.full = False
    await world.at("2026-12-25T03:00:00Z")
    assert len(world.node.kept.booted) == 1


WRONG = "2036-01-01T00:00:00Z"


@pytest.mark.parametrize("restarted", [False, True])
async def test_they_go_on_after_a_clock_was_years_ahead(world: Nightly, restarted: bool) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 1}, verifyBoot="daily")
    assert await world.at(WRONG) == [WRONG]
    if restarted:
        await world.schedule(retention={"keepLast": 1}, verifyBoot="daily")
    nights = "2026-12-24T03:00:00Z", "2026-12-25T03:00:00Z"
    assert await world.at("2026-12-24T01:00:00Z", *nights) == [nights[1], WRONG]
    assert len(world.node.kept.booted) == 3
    world.clock.time = "2026-12-25T12:00:00Z"
    await world.stop()
    assert await world.at("2026-12-26T03:00:00Z") == ["2026-12-26T03:00:00Z", WRONG]


async def test_a_schedule_that_was_made_by_a_wrong_clock_begins_all_the_same(world: Nightly) -> None:
    world.clock.time = WRONG
    await world.run(ROOT)
    await world.schedule()
    assert await world.at("2026-12-24T01:00:00Z", "2026-12-24T03:00:00Z") == ["2026-12-24T03:00:00Z"]


async def test_a_clock_that_is_years_behind_costs_no_backup(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule(retention={"keepLast": 1})
    right, wrong = "2026-12-24T03:00:00Z", "1970-01-01T03:00:00Z"
    assert await world.at(right, "1970-01-01T00:00:00Z", wrong) == [wrong, right]


async def test_clocks_that_differ_by_a_minute_make_no_second_one(world: Nightly) -> None:
    await world.run(ROOT)
    await world.schedule()
    await world.at("2026-12-24T03:00:00Z")
    await world.schedule()
    assert len(await world.at("2026-12-24T02:59:00Z", "2026-12-24T03:00:10Z")) == 1


def _backed_up(world: Nightly) -> dict[str, Any]:
    shown = merged_object(world.node.cache, Kind.VIRTUAL_MACHINE, "web")
    assert shown is not None
    return next(each for each in shown["status"]["conditions"] if each["type"] == "BackedUp")
