"""Where people and schedules ask for snapshots of VMs: one piece of work at a time for each VM, which goes on
when nobody waits for it any more."""

from __future__ import annotations

import asyncio
import itertools
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from reconciler.loops.guests.steps.turns import Turns
from reconciler.loops.host.context import NodeContext
from reconciler.loops.snapshots.images import SnapshotImages, without_idle
from reconciler.loops.snapshots.reverting import Reverting
from reconciler.loops.snapshots.taking import PATIENCE, Taking, Wanted
from reconciler.loops.snapshots.works import Work, Works
from reconciler.planning.snapshots.gathering import VmSnapshot
from reconciler.resources.errors import ConflictError, HasClones, InvalidInput, NotFound
from reconciler.resources.kinds import Kind
from reconciler.resources.records import EventType
from reconciler.resources.snapshots import NAME

log = logging.getLogger(__name__)

SWEEP_SECONDS = 15.0
ROLLING = "rolling back to"


@dataclass(frozen=True, slots=True, kw_only=True)
class Shown:
    """`elsewhere`: the node that has to be asked, and nothing else then. `reverting`: the snapshot that the
    disks are to become again, and may be in part: they will when the VM starts, or is rolled back again."""

    elsewhere: str = ""
    items: tuple[VmSnapshot, ...] = ()
    reverting: str = ""
    work: Work | None = None


class SnapshotDesk:
    """Of the VMs of the cluster, as far as this node has them."""

    def __init__(self, context: NodeContext, turns: Turns) -> None:
        self._context = context
        self._images = SnapshotImages(context)
        self._taking = Taking(context, turns, self._images)
        self._reverting = Reverting(context, self._images, self._taking)
        self._works = Works("`vcl snapshot list {vm}` shows how far it is")

    async def run(self) -> None:
        """For ever: let go of what work that was broken off has left."""
        while True:
            if not self._context.frozen():
                await self._taking.sweep()
                await self._reverting.sweep()
            await asyncio.sleep(SWEEP_SECONDS)

    def home(self, vm: str) -> str:
        """The node that alone can work on the VM's images; empty: any can. Raises NotFound."""
        return self._images.home(vm)

    def elsewhere(self, vm: str) -> str:
        """The other node that has to be asked about the VM; empty: this one will do. Raises NotFound."""
        return self._images.elsewhere(vm)

    def work(self, vm: str) -> Work | None:
        """What is done about them, or was last."""
        return self._works.of(vm)

    async def show(self, vm: str) -> Shown:
        """A VM's snapshots, the oldest first, and what is done about them. Raises NotFound, DiskError."""
        if elsewhere := self.elsewhere(vm):
            return Shown(elsewhere=elsewhere)
        spec, images = self._images.spec(vm), await self._images.of(vm)
        found = await self._images.gathered(images)
        return Shown(
            items=tuple(without_idle(spec, each) for each in found.whole),
            reverting=await self._images.reverting(images),
            work=self._works.of(vm),
        )

    async def take(
        self,
        vm: str,
        name: str = "",
        *,
        start: str = "",
        schedule: str = "",
        patience: float = PATIENCE,
    ) -> VmSnapshot:
        """Take one; without a name it is called by the time, after `start`. One for a `schedule` waits for
        its turn. Raises VclError."""
        name = name or await self._free(vm, start)
        if not NAME.fullmatch(name):
            cure = "use letters, digits, '-' and '.', 63 characters at most"
            raise InvalidInput(f"'{name}' cannot name a snapshot", cure=cure)
        wanted = Wanted(vm=vm, name=name, schedule=schedule, patience=patience)

        async def work(progress: Callable[[float], None]) -> VmSnapshot:
            await self._taking.take(wanted, progress)
            return await self._find(vm, name)

        # Schedules and backups tell of theirs.
        taken = await self._do(
            vm, "taking", name, work, "" if schedule else "SnapshotFailed", in_turn=bool(schedule)
        )
        self._event(vm, "SnapshotTaken", f"snapshot '{name}': {taken.level}")
        return taken

    async def drop(self, vm: str, name: str, *, quietly: bool = False, routine: bool = False) -> None:
        """Delete one, unless a clone is still to be made of it. `routine`: no person asks, so that is no
        error, and it waits for its turn. Raises NotFound, ConflictError, HasClones, DiskError."""
        own = {(disk.image.partition("/")[2], name) for disk in (await self._find(vm, name)).disks}
        for other, source in self._context.views.awaited():
            if source.clone and (source.clone.image, source.clone.snapshot) in own:
                if routine:
                    return
                raise HasClones(
                    f"virtualmachine '{other}' is still to get a disk from snapshot '{name}'",
                    cure=f"`vcl start {other}` makes that disk; or delete that VM first",
                )

        async def drop(progress: Callable[[float], None]) -> None:
            images = await self._images.of(vm)
            if await self._images.reverting(images) == name:
                raise ConflictError(
                    f"the disks of '{vm}' are half of it yet", cure="start the VM: it finishes that"
                )
            for kept in images:
                await kept.pool.drop(kept.image.image, name, timeout=self._context.deadlines.disk)

        await self._do(vm, "deleting", name, drop, in_turn=routine)
        if not quietly:
            self._event(vm, "SnapshotDeleted", f"snapshot '{name}' was deleted")

    async def roll_back(self, vm: str, name: str) -> str:
        """Make the disks of a VM that is off what they were; the name of the snapshot of how they are now,
        empty when that is half of something. Raises VclError."""
        snapshot, half = await self._find(vm, name), (await self.show(vm)).reverting
        safety = "" if half else await self._free(vm, "before-rollback-")

        async def work(progress: Callable[[float], None]) -> dict[str, str]:
            await self._reverting.revert(vm, snapshot, safety, progress)
            return {"safety": safety}

        await self._do(vm, ROLLING, name, work, "RollbackFailed")
        before = f"; how they were before is '{safety}'" if safety else ""
        self._event(vm, "RolledBack", f"its disks are as they were at snapshot '{name}'{before}")
        return safety

    async def _free(self, vm: str, start: str) -> str:
        """A name by the time that no snapshot of the VM has."""
        now = start + self._context.clock.wall()[:19].replace("T", "-").replace(":", "")
        taken = {each.name for each in (await self.show(vm)).items}
        names = itertools.chain([now], (f"{now}-{number}" for number in itertools.count(2)))
        return next(name for name in names if name not in taken)

    async def _find(self, vm: str, name: str) -> VmSnapshot:
        shown = await self.show(vm)
        found = next((each for each in shown.items if each.name == name), None)
        if found is None:
            raise NotFound(
                f"virtualmachine '{vm}' has no snapshot '{name}'", cure=f"`vcl snapshot list {vm}` shows them"
            )
        return found

    async def _do[T](
        self,
        vm: str,
        verb: str,
        name: str,
        work: Callable[[Callable[[float], None]], Awaitable[T]],
        reason: str = "",
        *,
        in_turn: bool = False,
    ) -> T:
        """`reason`: of the event when it fails; empty for none."""

        def failed(words: str) -> None:
            if reason:
                self._event(vm, reason, f"snapshot '{name}': {words}", EventType.WARNING)

        if elsewhere := self.elsewhere(vm):
            raise ConflictError(f"virtualmachine '{vm}' is on node {elsewhere}", cure="ask that node")
        return await self._works.do(vm, verb, f"snapshot {name}", work, failed, in_turn=in_turn)

    def _event(self, vm: str, reason: str, message: str, type: EventType = EventType.NORMAL) -> None:
        self._context.event(type, Kind.VIRTUAL_MACHINE, vm, reason, message)
