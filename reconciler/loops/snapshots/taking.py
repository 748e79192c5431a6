"""Takes a snapshot of a VM: all of its disks at one moment.

A guest that runs stands still meanwhile, its file systems in order if its agent can do that, otherwise
suspended. Whatever happens here, the agent lets it go on: at once when this returns, or the next vcld does
(the claim's `stilled`; vcl's own pause). A VM that is off is held as by one that runs it.
Invariant: a note is written only after every disk had its snapshot in time; without one it is none.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from reconciler.loops.disks.operations import ImageOperations
from reconciler.loops.guests.steps.claims import Job, commit_claim
from reconciler.loops.guests.steps.turns import Turns
from reconciler.loops.host.context import NodeContext
from reconciler.loops.snapshots.images import Kept, SnapshotImages
from reconciler.ports.controller import DiskCopier, GuestFreezer, Isolator
from reconciler.ports.snapshots import CopiedPool
from reconciler.resources.domains import AttachedDisk, DomainPhase, ExitReason, Observed
from reconciler.resources.errors import ConflictError, DiskError, PoolUnavailable, VclError
from reconciler.resources.kinds import Kind
from reconciler.resources.places import where
from reconciler.resources.records import Claim, ClaimPhase, dump
from reconciler.resources.snapshots import Level, SnapshotNote

log = logging.getLogger(__name__)

COPY_LOOK = 0.5
PATIENCE = 15.0
"""Seconds for a guest to have its file systems in order, and for the storage while the guest stands still."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """`name`: of the snapshot; `schedule`: who wants it, if no person; `patience`: see PATIENCE."""

    vm: str
    name: str
    schedule: str = ""
    patience: float = PATIENCE


@dataclass(frozen=True, slots=True)
class _Still:
    """How well the guest stood still, and the calls to the pools; `copied`: what the hypervisor copies
    yet."""

    level: Level
    reason: str
    calls: Sequence[asyncio.Task[None]]
    late: bool = False
    copied: tuple[Kept, ...] = ()


class Taking:
    """On one node. `progress`: the done share of copies, where a snapshot is one."""

    def __init__(self, context: NodeContext, turns: Turns, images: SnapshotImages) -> None:
        self._context = context
        self._turns = turns
        self._images = images
        self._operations = ImageOperations(context, "snapshot")

    async def sweep(self) -> None:
        """Let go of images that an earlier run of this daemon held."""
        await self._operations.sweep()

    async def take(self, wanted: Wanted, progress: Callable[[float], None]) -> None:
        """Raises DiskError, ConflictError, ControllerError, StoreError; then there is none."""
        images, claim = await self._images.of(wanted.vm), self._context.views.claim(wanted.vm)
        if not images:
            raise DiskError(f"virtualmachine '{wanted.vm}' has no disk that it writes to")

        async def running(job: Job) -> _Still:
            return await self._running(job, wanted, images, progress)

        if claim is not None and claim.node:
            await self._tidy(images, wanted.name)
            await self._finish(wanted, images, await self._turns.take(wanted.vm, running), progress)
            return
        identities = await self._images.identities(wanted.vm, images, whole=True)
        async with self._operations.holding(wanted.vm, identities):
            await self._images.require_off(wanted.vm, images, identities)
            await self.take_held(wanted, images, progress)

    async def take_held(
        self, wanted: Wanted, images: tuple[Kept, ...], progress: Callable[[float], None]
    ) -> None:
        """Of a VM that is off, whose images the caller holds."""
        if half := await self._images.reverting(images):
            raise ConflictError(
                f"the disks of '{wanted.vm}' are half of snapshot '{half}' yet",
                cure="start the VM, which finishes that, or roll it back again",
            )
        await self._tidy(images, wanted.name)
        level, reason = _of_last_run(self._context.views.claim(wanted.vm))
        still = _Still(level, reason, self._begin(images, wanted.name, progress))
        await self._finish(wanted, images, still, progress)

    async def _tidy(self, images: tuple[Kept, ...], name: str) -> None:
        """What was broken off before makes room."""
        found = await self._images.gathered(images)
        if any(each.name == name for each in found.whole):
            raise ConflictError(f"there is a snapshot '{name}' already", cure="choose another name")
        for broken in found.broken:
            await self._drop(images, broken)

    async def _running(
        self, job: Job, wanted: Wanted, images: tuple[Kept, ...], progress: Callable[[float], None]
    ) -> _Still:
        """In the VM's turn: it stands still until this returns."""
        domain, claim = _require_at_rest(job, self._context.node)
        slow = [kept for kept in images if kept.files and not await self._at_once(kept)]
        copied = tuple(kept for kept in slow if not kept.variables)  # those are small: the guest waits
        taken = [kept for kept in images if kept not in copied]
        places = await self._places(job, copied, wanted.name)
        level, reason = Level.CRASH, "it was suspended"
        if domain.phase is DomainPhase.RUNNING:
            level, reason = await self._freeze(job, domain, claim, wanted.patience)
            moments = len(taken) + bool(copied)
            if any(kept.files for kept in taken) or (level is Level.CRASH and moments > 1):
                await self._suspend(job)
        if copied:
            await _copier(job).copy_disks(job.name, places, timeout=self._context.deadlines.act)
        calls = self._begin(tuple(taken), wanted.name, progress)
        pending = (await asyncio.wait(calls, timeout=wanted.patience))[1] if calls else ()
        return _Still(level, reason, calls, late=bool(pending), copied=copied)

    async def _places(self, job: Job, copied: tuple[Kept, ...], name: str) -> list[AttachedDisk]:
        """Where the hypervisor makes copies of these. Raises DiskError."""
        found = []
        for kept in copied:
            if not isinstance(kept.pool, CopiedPool) or not isinstance(job.controller, DiskCopier):
                raise DiskError(
                    f"a snapshot of disk '{kept.image.disk}' is a full copy, which its controller cannot "
                    "make while it runs",
                    cure=f"stop the VM first (`vcl stop {job.name}`), or keep its pool on XFS or btrfs",
                )
            timeout = self._context.deadlines.disk
            info = await kept.pool.begin(kept.image.image, name, timeout=timeout)
            found.append(AttachedDisk(name=kept.image.disk, path=info.path, format=info.format))
        return found

    async def _at_once(self, kept: Kept) -> bool:
        return await kept.pool.at_once(kept.image.image, timeout=self._context.deadlines.disk)

    async def _freeze(self, job: Job, domain: Observed, claim: Claim, patience: float) -> tuple[Level, str]:
        """Its file systems in order and still; otherwise why not."""
        controller = self._context.controllers.get(claim.controller)
        guest = controller.guest if controller is not None else None
        if guest is None or not isinstance(guest, GuestFreezer):
            return Level.CRASH, f"controller '{claim.controller}' cannot have file systems stand still"
        if not domain.agent_connected:
            has = "has no guest agent" if domain.agent_connected is None else "runs no guest agent"
            return Level.CRASH, f"it {has}, which could have its file systems stand still"
        # Before it is told: whoever finds this mark tells it to go on.
        await commit_claim(self._context, job, replace(claim, stilled=True))
        try:
            count = await guest.freeze(job.name, timeout=patience)
        except VclError as error:
            return Level.CRASH, error.message
        return (Level.FILESYSTEM, "") if count else (Level.CRASH, "the guest has no file system to freeze")

    async def _suspend(self, job: Job) -> None:
        if not isinstance(job.controller, Isolator):
            raise DiskError("its controller cannot suspend it for a snapshot", cure="stop the VM first")
        job.state.memory = replace(job.state.memory, stilled=True)
        await job.controller.isolate(job.name, timeout=self._context.deadlines.act)

    def _begin(
        self, images: tuple[Kept, ...], name: str, progress: Callable[[float], None]
    ) -> list[asyncio.Task[None]]:
        shares = dict.fromkeys(range(len(images)), 0.0)

        def share(index: int, done: float) -> None:
            shares[index] = done
            progress(sum(shares.values()) / len(shares))

        return [
            asyncio.create_task(kept.pool.take(kept.image.image, name, partial(share, index)))
            for index, kept in enumerate(images)
        ]

    async def _finish(
        self, wanted: Wanted, images: tuple[Kept, ...], still: _Still, progress: Callable[[float], None]
    ) -> None:
        """Write what it is, if all went well; else leave nothing of it."""
        try:
            done = await asyncio.gather(*still.calls, return_exceptions=True)
            failed = next((each for each in done if isinstance(each, BaseException)), None)
            if failed is not None:
                raise failed
            if still.late:
                words = f"the storage took longer than {wanted.patience:g} s: the guest went on"
                raise PoolUnavailable(words)
            await self._copy(wanted, still.copied, progress)
        except asyncio.CancelledError:
            for call in still.calls:
                call.cancel()
            raise
        except VclError:
            await self._drop(images, wanted.name)
            raise
        record = self._context.views.spec_record(Kind.VIRTUAL_MACHINE, wanted.vm)
        claim = self._context.views.claim(wanted.vm)
        note = SnapshotNote(
            vm=wanted.vm,
            uid=record.metadata.uid if record is not None else "",
            taken=self._context.clock.wall(),
            level=still.level,
            reason=still.reason,
            schedule=wanted.schedule,
            node=claim.node if claim is not None else "",
            disks={kept.image.disk: where(kept.image.pool, kept.image.image) for kept in images},
        )
        for kept in images:
            timeout = self._context.deadlines.disk
            await kept.pool.note(kept.image.image, wanted.name, dump(note).decode(), timeout=timeout)

    async def _copy(
        self, wanted: Wanted, copied: tuple[Kept, ...], progress: Callable[[float], None]
    ) -> None:
        """Until the hypervisor has copied these."""
        claim = self._context.views.claim(wanted.vm)
        controller = self._context.controllers.get(claim.controller if claim is not None else "")
        while copied:
            if controller is None or not isinstance(controller.lifecycle, DiskCopier):
                raise DiskError("the VM has ended, or gone to another node, before its disks were copied")
            share = await controller.lifecycle.copied(wanted.vm, timeout=self._context.deadlines.observe)
            progress(share)
            if share >= 1.0:
                break
            await asyncio.sleep(COPY_LOOK)
        for kept in copied:
            assert isinstance(kept.pool, CopiedPool)
            await kept.pool.finish(kept.image.image, wanted.name)

    async def _drop(self, images: tuple[Kept, ...], name: str) -> None:
        for kept in images:
            try:
                await kept.pool.drop(kept.image.image, name, timeout=self._context.deadlines.disk)
            except DiskError as error:
                log.warning("what is left of snapshot %s of %s stays: %s", name, kept.image.image, error)


def _copier(job: Job) -> DiskCopier:
    assert isinstance(job.controller, DiskCopier)
    return job.controller


def _require_at_rest(job: Job, node: str) -> tuple[Observed, Claim]:
    """Raises ConflictError unless the guest just runs, or is suspended, on this node."""
    claim, domain = job.view.claim, job.view.seen.observed
    if claim is None or claim.node != node or not isinstance(domain, Observed):
        raise ConflictError(f"virtualmachine '{job.name}' does not run here", cure="ask again")
    if domain.uid != claim.uid:
        raise ConflictError(
            f"another guest runs on {node} under the name of virtualmachine '{job.name}'",
            cure=f"end it there (`virsh shutdown {job.name}`), and ask again",
        )
    if claim.phase is not ClaimPhase.RUNNING or domain.phase not in (DomainPhase.RUNNING, DomainPhase.PAUSED):
        raise ConflictError(f"virtualmachine '{job.name}' is starting or ending", cure="ask again")
    if claim.migration is not None or claim.plugging is not None:
        what = "is being migrated" if claim.migration is not None else "gets or loses a disk"
        raise ConflictError(f"virtualmachine '{job.name}' {what}", cure="ask again when that is done")
    if job.view.here.held or job.view.here.frozen:
        raise ConflictError(job.view.here.held or job.view.here.frozen)
    return domain, claim


def _of_last_run(claim: Claim | None) -> tuple[Level, str]:
    """What the disks of a VM that is off are worth."""
    if claim is None or claim.exit in (None, ExitReason.SHUTDOWN):
        return Level.FILESYSTEM, ""
    return Level.CRASH, f"its last run did not end in order: {claim.exit}"
