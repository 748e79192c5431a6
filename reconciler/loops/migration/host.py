"""One host's part in live migrations: it looks, lets guests in, makes the call once, and says what it sees.

What is to be done follows from the record (planning/migration/sides.py). Invariants (SAFETY rules 5 and
17): everything said is committed against the very record that it was seen under; the call comes after its
`called`; a copy is ended only on the word of the record as the store has it now; nobody is let in once the
source is done. The agent leaves both copies alone meanwhile, so a guest that this node had paused for want of
contact is resumed here, before any call is made.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass, field, replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.access.guest_keys import GuestKeys
from reconciler.loops.disks.preparing import DiskWork
from reconciler.loops.disks.templates import require_backings
from reconciler.loops.host.context import NodeContext
from reconciler.loops.host.workqueue import WorkQueue
from reconciler.loops.migration.copies import Copies, Here, OpenImages, Sight
from reconciler.loops.migration.resuming import GuestClocks, still_ours
from reconciler.loops.store.whereabouts import of_older_store
from reconciler.loops.store.writer import conflicts
from reconciler.planning.guests.lifecycle import migrates_here
from reconciler.planning.migration.sides import (
    BRIEFLY,
    Duty,
    displaced,
    downtime,
    duty,
    goes_on,
    saying,
    spared,
)
from reconciler.planning.migration.steps import longest
from reconciler.ports.migrator import Guest, HandOver, Migrator
from reconciler.resources import keys
from reconciler.resources.errors import (
    ConflictError,
    ControllerUnavailable,
    DiskError,
    ImageInvalid,
    MigrationFailed,
    MigrationRefused,
    NotFound,
    OutcomeUnknown,
    StartFailed,
    StoreError,
    VclError,
)
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import (
    ENDED,
    CallResult,
    MigrationPhase,
    MigrationRecord,
    MigrationSide,
    Progress,
)
from reconciler.resources.records import EventType, dump, load

log = logging.getLogger(__name__)

WORKERS = 4
LOOK = 1.0
"""Seconds between looks while nothing is heard."""
SETTLING = 0.25
"""The same while both hosts are looked at, and the guest is held."""
GRACE = 60.0
"""Seconds that a call may take beyond what the master allows: it has the job ended before."""


@dataclass(slots=True)
class _Kept:
    """What this run of the daemon remembers of one; nothing of it is needed for safety after a crash."""

    offer: str = ""
    door: str | None = None
    opened: Here | None = None
    call: asyncio.Task[None] | None = None
    called: bool = False
    result: CallResult = CallResult.NONE
    obstacle: str = ""
    images: OpenImages = field(default_factory=OpenImages)


def _patience(record: MigrationRecord) -> float:
    """Seconds that the call may take, when nobody has the job ended before."""
    return longest(replace(record, hold=record.may_hold)) + GRACE


class MigrationHost:
    """All migrations that this node is a host of. `run()` is its life."""

    def __init__(
        self, context: NodeContext, disks: DiskWork, clients: NetworkClients, guest_keys: GuestKeys
    ) -> None:
        self._context = context
        self._disks = disks
        self._copies = Copies(context, clients)
        self._keys = guest_keys
        self._clocks = GuestClocks(context)
        self._queue = WorkQueue(context.clock)
        self._kept: dict[str, _Kept] = {}

    @property
    def calling(self) -> bool:
        """Whether a call of this daemon has not returned."""
        return any(kept.call is not None for kept in self._kept.values())

    async def run(self) -> None:
        """Until cancelled; what the hypervisor has begun goes on."""
        cache = self._context.views.cache
        unsubscribe = cache.subscribe(self._changed)
        self.look_again()
        try:
            async with asyncio.TaskGroup() as group:
                for _ in range(WORKERS):
                    group.create_task(self._work())
        finally:
            unsubscribe()
            for kept in self._kept.values():
                if kept.call is not None:
                    kept.call.cancel()

    def look_again(self) -> None:
        """Look at every migration now."""
        found = self._context.views.cache.prefix(keys.MIGRATIONS)
        self._changed(frozenset(item.key for item in found))

    def _changed(self, changed: frozenset[str]) -> None:
        for key in sorted(changed):
            if key.startswith(keys.MIGRATIONS):
                self._queue.add(key.removeprefix(keys.MIGRATIONS))
            elif key.startswith(keys.MIGRATING):
                name, _, node = key.removeprefix(keys.MIGRATING).partition("/")
                if node != self._context.node:
                    self._queue.add(name)

    async def _work(self) -> None:
        while True:
            name = await self._queue.get()
            try:
                again = await self._look_after(name)
            finally:
                self._queue.done(name)
            if again is not None:
                self._queue.add_at(name, self._context.clock.monotonic() + again)

    async def _look_after(self, name: str) -> float | None:
        """One step; seconds until the next, None: when something changes."""
        try:
            return await self.step(name)
        except ConflictError as error:
            log.debug("migration %s: %s; looking again", name, error.message)
            return 0.05
        except (OutcomeUnknown, StoreError, VclError) as error:
            log.warning("migration %s: %s; looking again", name, error)
            return LOOK
        except Exception:
            # A bug in one VM's handling must not end the others': it is logged whole and tried again.
            log.exception("migration %s: unexpected error", name)
            return LOOK

    async def step(self, name: str) -> float | None:
        """Do what the record asks of this host. Raises VclError."""
        context, views = self._context, self._context.views
        record = views.record(keys.migration(name), MigrationRecord)
        if record is None or record.phase in ENDED:
            await self._forget(name)
            return None
        if context.node not in (record.source, record.target) or record.phase is MigrationPhase.PENDING:
            return None
        if context.frozen() or context.held() or views.session_over(context.node, context.session):
            return LOOK
        unlearnt = context.whereabouts is not None and context.whereabouts.waits()
        if unlearnt or of_older_store(views, keys.migration(name)):
            return LOOK  # the master withdraws its orders first
        here = self._here(name, record)
        if here is None:
            return LOOK
        busy, progress = await self._busy(here)
        if not busy:
            await self._let_go_on(here)
        match duty(record, context.node, here.said, busy=busy):
            case Duty.NOTHING:
                return None
            case Duty.DESTROY:
                await self._destroy(here)
            case Duty.ABORT:
                await here.migrator.abort(here.guest, timeout=context.deadlines.act)
            case Duty.FOLLOW:
                allowed = downtime(record, progress)
                if allowed > BRIEFLY:
                    await here.migrator.allow_downtime(here.guest, allowed, timeout=context.deadlines.act)
            case Duty.CALL if here.said is not None and here.said.session == context.session:
                await self._call(here, here.said)
                return LOOK
            case _:
                pass
        await self._say(here, busy, progress)
        return SETTLING if record.phase is MigrationPhase.RESOLVING else LOOK

    def _here(self, name: str, record: MigrationRecord) -> Here | None:
        """None while the claim is not of this migration, or this node has nobody who can do it."""
        views, cache, node = self._context.views, self._context.views.cache, self._context.node
        claim = views.claim(record.vm)
        if claim is None or claim.migration is None or claim.migration.id != name:
            return None
        controller = self._context.controllers.get(claim.controller)
        if not migrates_here(claim, node) or controller is None:
            return None
        migrator = controller.lifecycle
        if not isinstance(migrator, Migrator):
            return None
        side = keys.migrating(name, node)
        said = views.record(side, MigrationSide)
        said = said if said is not None and said.id == name else None
        offer = said.offer if said is not None else ""
        return Here(
            record=record,
            revision=cache.revision_of(keys.migration(name)),
            said=said,
            told=cache.revision_of(side),
            claim=claim,
            guest=Guest(name=record.vm, uid=claim.uid, migration=name, offer=offer),
            controller=controller,
            migrator=migrator,
        )

    def _memory(self, name: str) -> _Kept:
        return self._kept.setdefault(name, _Kept())

    async def _busy(self, here: Here) -> tuple[bool, Progress | None]:
        """Whether the call has not returned, or the hypervisor has a job; and how far it is."""
        begun = here.record.phase not in (MigrationPhase.PENDING, MigrationPhase.OPEN)
        if self._context.node != here.record.source or not begun:
            return False, None
        progress = await here.migrator.job(here.guest, timeout=self._context.deadlines.observe)
        calling = self._memory(here.record.id).call is not None
        return calling or progress is not None, progress

    async def _let_go_on(self, here: Here) -> None:
        """Contact is back: end this node's own pause, once the store itself shows that the claim stands."""
        context, guest = self._context, here.guest
        if context.views.intent(guest.name).paused or context.shut_down(guest.name):
            return
        try:
            seen = await self._copies.observe(here)
        except ControllerUnavailable:
            return  # what is here is told all the same, as unknown
        if not goes_on(here.record, context.node, seen):
            return
        claim = keys.claim(guest.name)
        if context.views.claim(guest.name) != here.claim:
            raise ConflictError(f"the claim of {guest.name} changed while it was worked on")
        await still_ours(context, guest.name, context.views.cache.revision_of(claim))
        await here.controller.lifecycle.set_paused(guest.name, False, timeout=context.deadlines.act)
        words = "contact is back and the claim still stands: the guest goes on"
        context.event(EventType.NORMAL, Kind.VIRTUAL_MACHINE, guest.name, "Resumed", words)
        self._clocks.set(guest.name, here.claim.controller)

    async def _destroy(self, here: Here) -> None:
        """After the store itself has said so, last of all: an order of a migration that has ended is none
        (rule 9)."""
        guest, lifecycle, deadlines = here.guest, here.controller.lifecycle, self._context.deadlines
        source = self._context.views.record(keys.migrating(here.record.id, here.record.source), MigrationSide)
        # Not `observe`: that fails at a copy which its hypervisor has forgotten, and only this ends one.
        for seen in await lifecycle.inventory(timeout=deadlines.observe):
            if seen.uid == guest.uid and spared(here.record, here.claim, seen, source):
                return
            if seen.name == guest.name and seen.uid != guest.uid:
                look = await here.migrator.look(guest, timeout=deadlines.observe)
                if displaced(here.record, look, seen):
                    return
        key = keys.migration(here.record.id)
        found = (await self._context.views.cache.read([key])).get(key)
        record = load(MigrationRecord, found.value) if found is not None else None
        if record is None or record.phase in ENDED or self._context.node not in record.ends:
            raise ConflictError(f"the migration of {guest.name} changed while it was worked on")
        log.warning("vm %s: the copy here is ended, as its migration says", guest.name)
        await lifecycle.destroy(guest.name, uid=guest.uid, timeout=deadlines.act)

    # -- the call --------------------------------------------------------------------------------------

    async def _call(self, here: Here, said: MigrationSide) -> None:
        """First say that it is made, then make it; whoever dies in between has it resolved as if it was."""
        other = self._context.views.record(keys.migrating(here.record.id, here.record.target), MigrationSide)
        if other is None or other.id != here.record.id or not other.door:
            raise ConflictError(f"node {here.record.target} has not said how {here.guest.name} comes in")
        called = replace(said, called=True, busy=True, phase=here.record.phase)
        await self._commit(here, called)
        order = HandOver(guest=here.guest, door=other.door, downtime=BRIEFLY, bandwidth=here.record.bandwidth)
        log.info("vm %s: it is handed over to %s", here.guest.name, here.record.target)
        kept = self._memory(here.record.id)
        kept.called = True
        kept.call = asyncio.create_task(self._hand_over(here, order, kept), name=f"migrate {here.guest.name}")

    async def _hand_over(self, here: Here, order: HandOver, kept: _Kept) -> None:
        try:
            await here.migrator.hand_over(order, timeout=_patience(here.record))
            kept.result = CallResult.SUCCEEDED
        except (MigrationFailed, MigrationRefused, NotFound) as error:
            log.warning("vm %s: its migration failed: %s", order.guest.name, error)
            kept.result, kept.obstacle = CallResult.FAILED, str(error)
        except VclError as error:
            log.warning("vm %s: how its migration ended is not known: %s", order.guest.name, error)
            kept.obstacle = error.message
        except Exception:
            # A bug in the controller: nobody heard how it ended, and both hosts are looked at.
            log.exception("vm %s: its migration ended by an unexpected error", order.guest.name)
            kept.obstacle = "the controller failed; the log of the node says how"
        finally:
            kept.call = None
            self._queue.add(here.record.id)

    # -- what it says ----------------------------------------------------------------------------------

    async def _say(self, here: Here, busy: bool, progress: Progress | None) -> None:
        record, node, kept = here.record, self._context.node, self._memory(here.record.id)
        running = record.phase is MigrationPhase.RUNNING
        if node == record.target and running and kept.images.told and not record.abort:
            return  # there is no more to tell until the call is over; then it is to be looked at once
        ready = False
        try:
            if node == record.target:
                opened = await self._door(here, kept)
                ready = opened and record.phase is MigrationPhase.OPEN and not record.abort
            elif record.phase is MigrationPhase.OPEN:
                await self._offer(here, kept)
        except (ControllerUnavailable, DiskError, NotFound) as error:
            if record.phase is MigrationPhase.RESOLVING:
                raise  # as long as somebody may still be let in, absence says nothing
            log.info("migration %s: %s; trying again", record.id, error)
        sight, doubt = Sight(clients=self._copies.known(here)), ""
        try:
            # The source is asked for nothing but whether its call is over: the guest stands still when it is.
            if node == record.target or not running:
                sight = await self._copies.look(here, sight.clients, kept.images)
        except (ControllerUnavailable, DiskError, NotFound) as error:
            log.info("vm %s: what is here of it is not known: %s", here.guest.name, error)
            doubt = str(error) if record.phase is MigrationPhase.RESOLVING else ""
        now = MigrationSide(
            id=record.id,
            node=node,
            session=self._context.session,
            boot_id=self._context.boot_id,
            machine=self._context.machine_id,
            phase=record.phase,
            look=sight.look,
            ready=ready,
            called=kept.called,
            busy=busy,
            clients=sight.clients,
            progress=progress,
            offer=kept.offer,
            door=kept.door or "",
            obstacle=kept.obstacle,
            doubt=doubt,
            displaced=sight.displaced,
            exit=sight.exit,
        )
        new = saying(record, here.said, now, kept.result)
        if new != here.said or of_older_store(self._context.views, keys.migrating(record.id, node)):
            await self._commit(here, new)
        kept.images.told = kept.images.open

    async def _offer(self, here: Here, kept: _Kept) -> None:
        if kept.offer or kept.obstacle:
            return
        try:
            await self._copies.refuse_unlike_its_claim(here)
            kept.offer = await here.migrator.offer(here.guest, timeout=self._context.deadlines.act)
        except MigrationRefused as error:
            kept.obstacle = str(error)

    async def _door(self, here: Here, kept: _Kept) -> bool:
        """Open it, or shut it, as the record says; whether it is open."""
        record, timeout = here.record, self._context.deadlines.act
        wanted = record.phase in (MigrationPhase.OPEN, MigrationPhase.RUNNING) and not record.abort
        if not wanted:
            await here.migrator.shut(here.guest, timeout=timeout)
            kept.opened = None
            return False
        other = self._context.views.record(keys.migrating(record.id, record.source), MigrationSide)
        if kept.obstacle or other is None or other.id != record.id or not other.offer:
            return False
        if kept.door is None:
            vm = self._context.views.vm(record.vm)
            try:
                if vm is not None:
                    await self._keys.give(here.controller, self._disks.pools_of(record.vm, vm))
                await require_backings(self._context, record.uid)
                kept.opened = here
                kept.door = await here.migrator.let_in(here.guest, other.offer, timeout=timeout)
            except (MigrationRefused, StartFailed, ImageInvalid) as error:
                kept.obstacle = str(error)
                return False
        return True

    async def _commit(self, here: Here, side: MigrationSide) -> None:
        key = keys.migrating(here.record.id, self._context.node)
        result = await self._context.writer.commit(
            compares={keys.migration(here.record.id): here.revision, key: here.told},
            puts={key: dump(side)},
            guards=(keys.SCHEMA, keys.session(self._context.node)),
        )
        if lost := conflicts(result):
            raise ConflictError(f"decided on an old state ({', '.join(lost)})")

    async def _forget(self, name: str) -> None:
        """It has ended: nobody is let in any more."""
        kept = self._kept.get(name)
        if kept is None or kept.call is not None:
            return
        if kept.opened is not None:
            timeout = self._context.deadlines.act
            await kept.opened.migrator.shut(kept.opened.guest, timeout=timeout)
        self._kept.pop(name)
