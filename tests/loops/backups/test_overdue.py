"""A backup that its schedule has not made is told of, whatever keeps the node that is to make it."""

from __future__ import annotations

from typing import Any

import pytest

from reconciler.loops.backups.overdue import OverdueWatch
from reconciler.resources import keys
from reconciler.resources.backups import BackupRecord
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Epoch, ObjectMeta, Source, SpecRecord
from reconciler.resources.status import Phase
from reconciler.sim.site.desk import Desk

HOUR = 3600.0
CREATED = "2026-01-31T11:00:00Z"


class Office:
    """It is noon. r1 is master; web is backed up at two each night, by r2, which hangs."""

    def __init__(self) -> None:
        self.desk = Desk()
        self.told: list[tuple[str, str]] = []
        self.watches = {node: self.on(node) for node in ("r1", "r2")}

    def on(self, node: str) -> OverdueWatch:
        def event(type: Any, kind: Any, name: str, reason: str, message: str) -> None:
            self.told.append((name, message))

        desk = self.desk
        return OverdueWatch(node, desk.views, desk.writer, desk.clock, event)

    async def open(self) -> None:
        await self.desk.start()
        await self.leads("r1")
        await self.schedule()
        await self.desk.vm("web")
        await self.desk.run("web", node="r2")

    async def schedule(self, **more: Any) -> None:
        meta = ObjectMeta(name="nightly", uid="s", creation_timestamp=CREATED)
        spec = {"schedule": "0 2 * * *", "vms": {"names": ["web"]}, **more}
        record = SpecRecord(kind="BackupSchedule", metadata=meta, spec=spec, source=Source(path="s.yaml"))
        await self.desk.put({keys.spec(Kind.BACKUP_SCHEDULE, "nightly"): record})

    async def leads(self, node: str) -> None:
        await self.desk.put({keys.EPOCH: Epoch(epoch=1, holder=node)})

    async def backed_up(self, taken: str) -> None:
        await self.desk.put({keys.backup("web"): BackupRecord(uid="uid-web", schedules={"nightly": taken})})

    async def pass_(self, hours: int) -> list[str]:
        """What is told meanwhile."""
        before = len(self.told)
        for _ in range(hours):
            self.desk.clock.advance(HOUR)
            for watch in self.watches.values():
                await watch.step()
                await self.desk.sync()
        return [words for _, words in self.told[before:]]


@pytest.fixture
async def office() -> Office:
    made = Office()
    await made.open()
    return made


async def test_it_is_told_once_also_when_the_master_changes(office: Office) -> None:
    assert await office.pass_(19) == []
    assert await office.pass_(2) == [
        "schedule 'nightly': the backup of 2026-02-01T02:00:00Z is not there; there is none yet"
    ]
    await office.leads("r2")
    office.watches["r2"] = office.on("r2")  # its daemon was started again
    assert await office.pass_(72) == []


async def test_the_next_one_that_is_missing_is_told_again(office: Office) -> None:
    await office.pass_(21)
    await office.backed_up("2026-02-01T09:30:00Z")
    assert await office.pass_(22) == []
    (words,) = await office.pass_(30)
    assert words.endswith("the last one is of 2026-02-01T09:30:00Z")


async def test_a_backup_of_a_node_of_an_earlier_release_counts(office: Office) -> None:
    taken = "2026-02-01T02:10:00Z"
    record = BackupRecord(uid="uid-web", taken=taken, schedule="nightly")
    await office.desk.put({keys.backup("web"): record})
    assert await office.pass_(22) == []


async def test_a_vm_that_is_off_misses_none_after_its_last_run(office: Office) -> None:
    await office.backed_up("2026-01-31T12:30:00Z")
    await office.desk.run("web", node="", phase=Phase.STOPPED)
    assert await office.pass_(72) == []


async def test_a_schedule_that_was_suspended_misses_nothing_of_that_time(office: Office) -> None:
    await office.schedule(suspend=True)
    assert await office.pass_(43) == []
    await office.schedule()
    assert await office.pass_(5) == []


async def test_a_clock_that_was_years_ahead_hides_none(office: Office, monkeypatch) -> None:
    with monkeypatch.context() as wrong:
        wrong.setattr(type(office.desk.clock), "wall", lambda _: "2036-01-01T02:00:00Z")
        await office.backed_up("2036-01-01T02:00:00Z")
        await office.pass_(1)
    (words,) = await office.pass_(22)
    assert "the backup of 2026-02-01T02:00:00Z is not there" in words


async def test_the_years_that_a_clock_skips_are_not_gone_through(office: Office, monkeypatch) -> None:
    """A host without a battery boots in 1970."""
    office.desk.clock.advance(24 * HOUR)
    with monkeypatch.context() as wrong:
        wrong.setattr(type(office.desk.clock), "wall", lambda _: "1970-01-01T00:00:00Z")
        await office.pass_(1)
    assert await office.pass_(1) == []
