"""The backups that BackupSchedules ask for."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from datetime import timedelta

from reconciler.loops.backups.desk import BackupDesk
from reconciler.loops.host.context import NodeContext
from reconciler.planning.wall import ahead, between
from reconciler.resources.errors import DoesNotBoot, VclError
from reconciler.resources.kinds import Kind
from reconciler.resources.records import EventType
from reconciler.resources.schedules import BackupScheduleSpec, Period
from reconciler.resources.status import ConditionType

_DAYS = {Period.DAILY: 1, Period.WEEKLY: 7, Period.MONTHLY: 30}
_SLACK = timedelta(hours=6)


class ScheduledBackups:
    """`Scheduled`, of the VMs that this node has, and as master of those that are off and nobody's. One that
    is off is backed up once after its last run."""

    kind = Kind.BACKUP_SCHEDULE

    def __init__(self, context: NodeContext, desk: BackupDesk) -> None:
        self._context = context
        self._desk = desk

    def covers(self, vm: str) -> bool:
        """See Scheduled."""
        views, node = self._context.views, self._context.node
        if views.claim(vm) is None:
            return False
        home = self._desk.home(vm)
        return home == node if home else views.leads(node)

    async def taken(self, vm: str, schedule: str, spec: BackupScheduleSpec) -> Mapping[str, str]:
        """See Scheduled."""
        _, target = self._desk.target(spec.target)
        found = await self._desk.runner.listed(target, vm)
        return {each.id: each.taken for each in found if each.schedule == schedule}

    async def take(self, vm: str, schedule: str, spec: BackupScheduleSpec) -> None:
        """See Scheduled."""
        if not await self._has_run_since(vm, schedule, spec):
            return
        made = await self._desk.back_up(vm, spec.target, schedule=schedule)
        if spec.verify_boot is not None and self._is_due(vm, timedelta(days=_DAYS[spec.verify_boot])):
            await self._test(vm, spec, made.id)

    async def _test(self, vm: str, spec: BackupScheduleSpec, id: str) -> None:
        """What comes of it does not concern the backup, which is there. One that could not be made is made up
        for after the next backup."""
        try:
            await self._desk.boot(vm, spec.target, line=spec.boot_line, id=id)
        except DoesNotBoot:
            pass  # the desk has told of it
        except VclError as error:
            self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, vm, "BackupNotTested", str(error))

    def _is_due(self, vm: str, period: timedelta) -> bool:
        """Whether the last test is that long ago, but for the minutes that a backup takes."""
        last = self._desk.last(vm)
        ago = between(last.booted if last else None, self._context.clock.wall(), otherwise=math.inf)
        return abs(ago) > (period - _SLACK).total_seconds()

    async def _has_run_since(self, vm: str, schedule: str, spec: BackupScheduleSpec) -> bool:
        """Whether it runs, or did after the schedule's last backup."""
        claim, status = self._context.views.claim(vm), self._context.views.node_status(vm)
        if claim is not None and claim.node:
            return True
        ready = (
            next((c for c in status.conditions if c.type is ConditionType.READY), None) if status else None
        )
        times, now = (await self.taken(vm, schedule, spec)).values(), self._context.clock.wall()
        taken = max((each for each in times if not ahead(each, now)), default="")
        return ready is None or ready.last_transition_time > taken

    async def drop(self, vm: str, names: Sequence[str], spec: BackupScheduleSpec) -> None:
        """See Scheduled."""
        wanted = {source.backup.id for _, source in self._context.views.awaited() if source.backup}
        if old := [name for name in names if name not in wanted]:
            await self._desk.runner.prune(self._desk.target(spec.target)[1], old)

    async def failed(self, vm: str, words: str) -> None:
        """See Scheduled."""
        self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, vm, "BackupFailed", words)
        await self._desk.remember(vm, failure=words)

    async def none_missed(self, vm: str) -> None:
        """See Scheduled. A VM that has no backup yet is not called backed up."""
        if (last := self._desk.last(vm)) is not None and last.id:
            await self._desk.remember(vm, failure="")
