"""Does for VMs what schedules ask for, and removes what has had its time: snapshots, backups.

What was done last stands in the storage, so a VM that comes from another node, or is started again, goes on
where it was; however much was missed, it is made up for once. What is dated in the future is left alone:
it neither counts as the last one nor is it removed.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import product
from typing import Any, Protocol

from reconciler.loops.host.context import NodeContext
from reconciler.loops.snapshots.desk import SnapshotDesk
from reconciler.planning.snapshots.retention import surplus
from reconciler.planning.wall import ahead
from reconciler.resources.errors import VclError
from reconciler.resources.kinds import Kind
from reconciler.resources.records import ClaimPhase, EventType, SpecRecord
from reconciler.resources.schedules import ScheduleSpec, next_run, zone

log = logging.getLogger(__name__)

LOOK_SECONDS = 10.0
AGAIN = timedelta(minutes=5)
"""After something that failed."""


class Scheduled(Protocol):
    """What the schedules of a `kind` ask for."""

    kind: Kind

    def covers(self, vm: str) -> bool:
        """Whether it is this node that does it for the VM now."""
        ...

    async def taken(self, vm: str, schedule: str, spec: Any) -> Mapping[str, str]:
        """When those that the schedule has had made were taken, by name. Raises VclError."""
        ...

    async def take(self, vm: str, schedule: str, spec: Any) -> None:
        """Make one. Raises VclError."""
        ...

    async def drop(self, vm: str, names: Sequence[str], spec: Any) -> None:
        """Remove these, unless a disk is still to be made of one. Raises VclError."""
        ...

    async def failed(self, vm: str, words: str) -> None:
        """Let people know that one came to nothing."""
        ...

    async def none_missed(self, vm: str) -> None:
        """Take that back: the storage answers again, and has all that is due."""
        ...


@dataclass(frozen=True, slots=True)
class _Due:
    """When the next one is due, None: never; `spec`: by what it was reckoned; `failed`: something has, and
    `at` is only when the storage is asked again."""

    spec: ScheduleSpec
    uid: str
    at: datetime | None
    failed: bool = False


class Schedules:
    """Of one kind, on one node."""

    def __init__(self, context: NodeContext, scheduled: Scheduled) -> None:
        self._context = context
        self._scheduled = scheduled
        self._due: dict[tuple[str, str], _Due] = {}
        self._latest = ""
        """The latest time that something of `_due` may be reckoned from."""
        self.last: dict[tuple[str, str], datetime] = {}
        """When the last one was taken, by VM and schedule, of those that this node sees to."""

    async def run(self) -> None:
        """For ever."""
        while True:
            if not (self._context.frozen() or self._context.held()):
                await self.look()
            await asyncio.sleep(LOOK_SECONDS)

    async def look(self) -> None:
        """Do what is due, one after the other: it is the same storage that is asked."""
        if ahead(self._latest, self._context.clock.wall()):  # the clock was set back
            self._due, self.last, self._latest = {}, {}, ""
        views = self._context.views
        schedules, vms = views.names(self._scheduled.kind), views.names(Kind.VIRTUAL_MACHINE)
        wanted = set[tuple[str, str]]()
        for vm, name in product(vms, schedules):
            if (asked := self._asked(vm, name)) is None:
                continue
            wanted.add((vm, name))
            record, spec = asked
            try:
                await self._see_to(vm, name, record, spec)
            except VclError as error:
                self._due[vm, name] = _Due(spec, record.metadata.uid, self._now() + AGAIN, failed=True)
                words = f"schedule '{name}': {error}; tried again in 5 minutes"
                log.warning("vm %s: %s", vm, words)
                await self._scheduled.failed(vm, words)
        self._due = {key: due for key, due in self._due.items() if key in wanted}
        self.last = {key: at for key, at in self.last.items() if key in wanted}

    def _asked(self, vm: str, name: str) -> tuple[SpecRecord, ScheduleSpec] | None:
        """The VM and the schedule as they are by now, if this node is to see to them: a turn may come hours
        after the look has begun."""
        views = self._context.views
        spec: ScheduleSpec | None = views.specs(self._scheduled.kind).get(name)
        record = views.spec_record(Kind.VIRTUAL_MACHINE, vm)
        if spec is None or spec.suspend or record is None or record.metadata.deletion_timestamp:
            return None
        return (
            (record, spec)
            if spec.vms.matches(vm, record.metadata.labels) and self._scheduled.covers(vm)
            else None
        )

    async def _see_to(self, vm: str, name: str, record: SpecRecord, spec: ScheduleSpec) -> None:
        before, uid = self._due.get((vm, name)), record.metadata.uid
        known = before if before is not None and (before.spec, before.uid) == (spec, uid) else None
        if known is None or (known.failed and self._has_come(known)):
            # The storage says what is due, also after a failure: each one too many pushes an older one out.
            known = self._due[vm, name] = _Due(spec, uid, await self._next(vm, name, record, spec))
            if before is not None and before.failed and not self._has_come(known):
                await self._scheduled.none_missed(vm)
        if not self._has_come(known):
            return
        await self._scheduled.take(vm, name, spec)
        self._due[vm, name] = _Due(spec, uid, next_run(spec.schedule, spec.time_zone, self._now()))
        if (asked := self._asked(vm, name)) is not None:
            await self._thin_out(vm, name, asked[1])

    def _has_come(self, due: _Due) -> bool:
        return due.at is not None and due.at <= self._now()

    async def _thin_out(self, vm: str, name: str, spec: ScheduleSpec) -> None:
        """What fails here does not concern the one that was made, and is tried again after the next."""
        try:
            if old := surplus(await self._taken(vm, name, spec), spec.retention):
                await self._scheduled.drop(vm, old, spec)
        except VclError as error:
            words = f"schedule '{name}': {error}"
            log.warning("vm %s: %s", vm, words)
            self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, vm, "NotPruned", words)

    async def _next(self, vm: str, name: str, record: SpecRecord, spec: ScheduleSpec) -> datetime | None:
        """After the last one; before there is one, after the VM and the schedule were made."""
        taken = await self._taken(vm, name, spec)
        schedule = self._context.views.spec_record(self._scheduled.kind, name)
        made = [record.metadata.creation_timestamp, schedule.metadata.creation_timestamp if schedule else ""]
        since = max(taken.values(), default=None) or min(max(map(_moment, filter(None, made))), self._now())
        return next_run(spec.schedule, spec.time_zone, since)

    async def _taken(self, vm: str, name: str, spec: ScheduleSpec) -> dict[str, datetime]:
        """When those of the schedule were, in its time zone."""
        where = zone(spec.time_zone)
        found = await self._scheduled.taken(vm, name, spec)
        now = self._context.clock.wall()
        times = {each: _moment(at).astimezone(where) for each, at in found.items() if not ahead(at, now)}
        if times:
            self.last[vm, name] = max(times.values())
        return times

    def _now(self) -> datetime:
        wall = self._context.clock.wall()
        self._latest = max(self._latest, wall)
        return _moment(wall)


class ScheduledSnapshots:
    """`Scheduled`, of the VMs that run here: one that is off changes nothing, and its turn comes when it
    runs."""

    kind = Kind.SNAPSHOT_SCHEDULE

    def __init__(self, context: NodeContext, desk: SnapshotDesk) -> None:
        self._context = context
        self._desk = desk

    def covers(self, vm: str) -> bool:
        """See Scheduled."""
        claim = self._context.views.claim(vm)
        return claim is not None and claim.node == self._context.node and claim.phase is ClaimPhase.RUNNING

    async def taken(self, vm: str, schedule: str, spec: Any) -> Mapping[str, str]:
        """See Scheduled."""
        found = (await self._desk.show(vm)).items
        return {each.name: each.taken for each in found if each.schedule == schedule}

    async def take(self, vm: str, schedule: str, spec: Any) -> None:
        """See Scheduled."""
        patience = float(spec.timeout_seconds)
        await self._desk.take(vm, start=f"{schedule[:40]}-", schedule=schedule, patience=patience)

    async def drop(self, vm: str, names: Sequence[str], spec: Any) -> None:
        """See Scheduled."""
        for name in names:
            try:
                await self._desk.drop(vm, name, routine=True)
            except VclError as error:  # a clone is built on it, perhaps: it is tried after the next one
                log.warning("vm %s: snapshot %s stays for now: %s", vm, name, error)

    async def failed(self, vm: str, words: str) -> None:
        """See Scheduled."""
        self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, vm, "SnapshotFailed", words)

    async def none_missed(self, vm: str) -> None:
        """See Scheduled. No record has the failure."""


def _moment(timestamp: str) -> datetime:
    return datetime.fromisoformat(timestamp)
