"""Backs VMs up: a snapshot of all disks, of which another process reads what has changed.

Invariants: a backup is of a snapshot, so all disks are of one moment, and the guest waits no longer than for
that; in a pool that can tell what has changed since, the snapshot of the last backup stays until the next one
is complete.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from reconciler.loops.disks.templates import require_backing_of
from reconciler.loops.host.context import NodeContext
from reconciler.loops.snapshots.desk import SnapshotDesk
from reconciler.loops.snapshots.works import Work, Works
from reconciler.planning.snapshots.gathering import VmSnapshot
from reconciler.ports.backup_runner import BackupRunner
from reconciler.resources import keys
from reconciler.resources.backups import (
    BackupDisk,
    BackupJob,
    BackupMade,
    BackupRecord,
    BackupTargetSpec,
    Booted,
    BootJob,
)
from reconciler.resources.errors import (
    ConflictError,
    DoesNotBoot,
    ImageMissing,
    InvalidInput,
    NotFound,
    VclError,
)
from reconciler.resources.images import RBD
from reconciler.resources.kinds import Kind
from reconciler.resources.quantity import human_bytes
from reconciler.resources.records import EventType, dump
from reconciler.resources.status import NodeStatus

log = logging.getLogger(__name__)


class BackupDesk:
    """Of the VMs of the cluster, as far as this node has them."""

    def __init__(self, context: NodeContext, snapshots: SnapshotDesk, runner: BackupRunner) -> None:
        self._context = context
        self._snapshots = snapshots
        self._works = Works("`vcl backup list {vm}` shows how far it is; `vcl backup cancel {vm}` ends it")
        self.runner = runner

    def target(self, name: str) -> tuple[str, BackupTargetSpec]:
        """The BackupTarget of that name, or the only one. Raises NotFound, InvalidInput."""
        found: dict[str, BackupTargetSpec] = self._context.views.specs(Kind.BACKUP_TARGET)
        if not found:
            cure = "apply a manifest of kind BackupTarget, such as in docs/backups.md"
            raise NotFound("there is no BackupTarget", cure=cure)
        if name and name not in found:
            raise NotFound(f"there is no BackupTarget '{name}'", cure=f"there is {', '.join(sorted(found))}")
        if not name and len(found) > 1:
            raise InvalidInput(
                "there are several BackupTargets", cure=f"name one of {', '.join(sorted(found))}"
            )
        name = name or min(found)
        return name, found[name]

    def home(self, vm: str) -> str:
        """The node that alone can back the VM up; empty: any can. Raises NotFound."""
        return self._snapshots.home(vm)

    def elsewhere(self, vm: str) -> str:
        """The other node that has to be asked about the VM; empty: this one will do. Raises NotFound."""
        return self._snapshots.elsewhere(vm)

    def work(self, vm: str) -> Work | None:
        """What is done for it, or was last."""
        return self._works.of(vm)

    def cancel(self, vm: str) -> Work:
        """Give up the backup that is under way. Raises ConflictError when there is none."""
        found = self._works.cancel(vm)
        if found is None:
            raise ConflictError(f"no backup of virtualmachine '{vm}' is under way here")
        return found

    async def back_up(
        self, vm: str, target: str = "", *, schedule: str = "", full: bool = False
    ) -> BackupMade:
        """Make one. `full`: read everything, whatever is said to have changed. Raises VclError."""
        name, spec = self.target(target)
        if elsewhere := self.elsewhere(vm):
            raise ConflictError(f"virtualmachine '{vm}' is on node {elsewhere}", cure="ask that node")

        async def work(tell: Callable[..., None]) -> BackupMade:
            await self.runner.listed(spec, vm)  # before the guest has to stand still
            snapshot = await self._snapshots.take(vm, start=f"backup-{name[:36]}-", schedule=_mark(name))
            made = None
            try:
                job = await self._job(vm, spec, snapshot, schedule=schedule, full=full)
                made = await self.runner.back_up(job, tell)
                last = {"id": made.id, "taken": job.taken, "target": name, "schedule": schedule}
                await self.remember(vm, failure="", **last)
                return made
            finally:
                await self._tidy(vm, name, snapshot, done=made is not None)

        def failed(words: str) -> None:
            if not schedule:  # schedules tell of theirs, and when it is tried again
                told = f"to '{name}': {words}"
                self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, vm, "BackupFailed", told)

        made = await self._works.do(vm, "backing up to", name, work, failed)
        words = f"{made.id} to '{name}': {human_bytes(made.read)} read, {human_bytes(made.stored)} stored"
        remark = f"; everything was read: {made.remark}" if made.remark else ""
        self._context.event(EventType.NORMAL, Kind.VIRTUAL_MACHINE, vm, "BackedUp", words + remark)
        return made

    async def boot(self, vm: str, target: str = "", *, line: str = "login:", id: str = "") -> Booted:
        """Start a VM from a backup, the last one by default, to see whether it comes up. Raises
        DoesNotBoot."""
        name, spec = self.target(target)
        if elsewhere := self.elsewhere(vm):
            raise ConflictError(f"virtualmachine '{vm}' is on node {elsewhere}", cure="ask that node")
        if not id:
            listed = await self.runner.listed(spec, vm)
            if not listed:
                raise NotFound(f"virtualmachine '{vm}' has no backup in '{name}'")
            id = listed[-1].id
        own = self._context.views.record(keys.node_status(Kind.NODE, self._context.node), NodeStatus)
        job = BootJob(
            target=spec,
            id=id,
            virtualization=own.virtualization if own is not None and own.virtualization else "qemu",
            line=line,
        )

        async def work(tell: Callable[..., None]) -> Booted:
            return await self.runner.boot(job)

        try:
            booted = await self._works.do(vm, "starting a test from", job.id, work)
        except DoesNotBoot as error:
            words = f"{job.id} does not come up: {error}"
            self._context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, vm, "BackupDoesNotBoot", words)
            await self.remember(vm, booted=self._context.clock.wall(), boot_failure=words)
            raise
        words = f"{job.id} came up as a test after {booted.seconds:.0f} s: {booted.sign}"
        self._context.event(EventType.NORMAL, Kind.VIRTUAL_MACHINE, vm, "BackupBoots", words)
        await self.remember(vm, booted=self._context.clock.wall(), boot_failure="")
        return booted

    def last(self, vm: str) -> BackupRecord | None:
        """What the cluster remembers of the VM's backups."""
        record = self._context.views.spec_record(Kind.VIRTUAL_MACHINE, vm)
        found = self._context.views.record(keys.backup(vm), BackupRecord)
        uid = record.metadata.uid if record is not None else None
        return found if found is not None and found.uid == uid else None

    async def remember(self, vm: str, **last: Any) -> None:
        """What `vcl describe vm` tells: fields of BackupRecord."""
        key, record = keys.backup(vm), self._context.views.spec_record(Kind.VIRTUAL_MACHINE, vm)
        if record is None:
            return
        before = self.last(vm) or BackupRecord(uid=record.metadata.uid)
        found = replace(before, **last)
        if last.get("schedule"):
            found = replace(found, schedules={**before.schedules, found.schedule: found.taken})
        if not before.changed or before.well() is not found.well():
            found = replace(found, changed=self._context.clock.wall())
        if found == before:
            return
        try:
            await self._context.writer.commit(puts={key: dump(found)})
        except VclError as error:  # the backup itself stands in the target
            log.warning("vm %s: the cluster does not know of its last backup: %s", vm, error)

    async def _job(
        self, vm: str, target: BackupTargetSpec, snapshot: VmSnapshot, *, schedule: str, full: bool
    ) -> BackupJob:
        record = self._context.views.spec_record(Kind.VIRTUAL_MACHINE, vm)
        if record is None:
            raise NotFound(f"virtualmachine '{vm}' was deleted meanwhile")
        pools, specs, disks = self._context.pools.all(), self._context.pools.specs(), []
        for disk in snapshot.disks:
            pool, _, image = disk.image.partition("/")
            info = await pools[pool].inspect(image, timeout=self._context.deadlines.disk)
            if info is None:
                raise ImageMissing(f"the image {disk.image} is gone")
            require_backing_of(self._context, record.metadata.uid, disk.name, info)
            disks.append(
                BackupDisk(
                    name=disk.name,
                    path=disk.path,
                    format=info.format,
                    image=info.identity,
                    rbd=specs[pool].rbd if disk.path.startswith(RBD) else None,
                )
            )
        meta = {"name": vm, "labels": dict(record.metadata.labels)}
        manifest = {"apiVersion": "vcl/v1", "kind": record.kind, "metadata": meta, "spec": record.spec}
        return BackupJob(
            target=target,
            vm=vm,
            uid=record.metadata.uid,
            manifest=json.dumps(manifest, ensure_ascii=False),
            taken=snapshot.taken,
            level=snapshot.level,
            reason=snapshot.reason,
            schedule=schedule,
            full=full,
            disks=tuple(disks),
        )

    async def _tidy(self, vm: str, target: str, snapshot: VmSnapshot, *, done: bool) -> None:
        """Of the snapshots for this target only that of the last backup that was `done` stays, where the next
        one can build on it."""
        tells = all(disk.path.startswith(RBD) for disk in snapshot.disks)
        try:
            for each in (await self._snapshots.show(vm)).items:
                base = tells and (each.name == snapshot.name) is done
                if each.schedule == _mark(target) and not base:
                    await self._snapshots.drop(vm, each.name, quietly=True, routine=True)
        except VclError as error:
            log.warning("vm %s: snapshots of earlier backups stay for now: %s", vm, error)


def _mark(target: str) -> str:
    """Who wants a snapshot that is taken for a backup. No schedule can be called so, and no name of a
    person's snapshot is taken for it."""
    return f"backup to {target}"
