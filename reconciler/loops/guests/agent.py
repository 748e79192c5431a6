"""The agent: drives the VMs of this node until reality is what was asked.

Each VM is looked at when something about it changes (store, hypervisor, a deadline) and at every resync. A
look is: read, `decide` (planning/guests/lifecycle.py), do one step, and again until there is nothing to do.
One worker holds a VM at a time. Killing the daemon at any instant is safe: the next one looks and goes on.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.access.guest_keys import GuestKeys
from reconciler.loops.disks.preparing import DiskWork
from reconciler.loops.guests.failures import (
    explained,
    note_exit,
    note_failure,
    note_reboot,
    note_spec,
    note_stable,
    note_task,
    restore,
    take_over,
)
from reconciler.loops.guests.hangs import Pings
from reconciler.loops.guests.observing import domain_of, with_clients
from reconciler.loops.guests.readings import GUEST_EAGER, GUEST_FRESH, Readings
from reconciler.loops.guests.status import because, write_status
from reconciler.loops.guests.steps.actions import Actions
from reconciler.loops.guests.steps.changes import due_change
from reconciler.loops.guests.steps.claims import Job
from reconciler.loops.guests.steps.tpms import Tpms
from reconciler.loops.guests.steps.turns import Turns
from reconciler.loops.host.context import NodeContext, VmState
from reconciler.loops.host.workqueue import WorkQueue
from reconciler.loops.migration.host import MigrationHost
from reconciler.loops.placement.input import outgrown
from reconciler.loops.store.whereabouts import of_older_store
from reconciler.planning.backoff import FIRST, delay
from reconciler.planning.guests.hangs import interrupted
from reconciler.planning.guests.lifecycle import decide, leaves
from reconciler.planning.guests.view import Decision, Here, Seen, Step, VmView, Wanted
from reconciler.planning.migration.steps import hosts_of
from reconciler.planning.placement.desired import Wish, desired, purges
from reconciler.ports.controller import Controller
from reconciler.resources import keys
from reconciler.resources.domains import Gone, Observed, PauseReason
from reconciler.resources.errors import (
    ConflictError,
    ControllerUnavailable,
    NotFound,
    StoreError,
    VclError,
)
from reconciler.resources.inventories import LEARNT
from reconciler.resources.kinds import Kind
from reconciler.resources.records import ClaimPhase
from reconciler.resources.status import ForeignDomain, Phase, VmNodeStatus
from reconciler.resources.virtualmachine import VirtualMachineSpec

log = logging.getLogger(__name__)

RESYNC = 30.0
WORKERS = 8
STEPS_PER_LOOK = 16
CATCH_UP = 0.05
"""Seconds that the store's copy gets after a conflict, and so many more after each further one."""

_PREFIXES = (
    keys.CLAIMS,
    keys.BINDINGS,
    f"{keys.SPECS}{Kind.VIRTUAL_MACHINE}/",
    f"{keys.INTENTS}{Kind.VIRTUAL_MACHINE}/",
)
_EVERYTHING = (
    keys.POWER_INTENT,
    f"{keys.SPECS}{Kind.CLUSTER}/",
    f"{keys.SPECS}{Kind.STORAGE_POOL}/",
    f"{keys.SPECS}{Kind.IMAGE}/",
    keys.FENCES,
    keys.SESSIONS,
    keys.SCHEMA,
    LEARNT,
)


class Agent:
    """All VMs of one node. `run()` is its life; `foreign` are the domains that vcl did not make."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._queue = WorkQueue(context.clock)
        self._states: dict[str, VmState] = {}
        self._disks, self._clients = DiskWork(context), NetworkClients(context)
        self._keys = GuestKeys(context)
        self._readings, self._pings = Readings(context, self._disks), Pings(context)
        self.migrations = MigrationHost(context, self._disks, self._clients, self._keys)
        self._tpms = Tpms(context)
        self._actions = Actions(context, self._disks, self._clients, self._keys, self._tpms, self._queue.add)
        self._inventory: dict[str, dict[str, Observed]] = {}
        self._acting: set[str] = set()
        """VMs to which something is being done. A look does nothing, and may wait long for the storage."""
        self._looked: dict[str, tuple[object, ...]] = {}
        self.turns = Turns(self._queue.add)
        self.foreign: tuple[ForeignDomain, ...] = ()
        self.left: tuple[str, ...] = ()
        """The guests that `empty` found at its last look."""
        self.controller_errors: dict[str, str] = {}

    @property
    def queued(self) -> int:
        """How many VMs wait to be looked at."""
        return len(self._queue)

    async def run(self) -> None:
        """Work until cancelled; guests are left running."""
        unsubscribe = self._context.views.cache.subscribe(self.changed)
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._resync_forever())
                group.create_task(self._keys.run())
                group.create_task(self.migrations.run())
                group.create_task(self._tpms.run())
                for controller in self._context.controllers.values():
                    group.create_task(self._listen(controller))
                for _ in range(WORKERS):
                    group.create_task(self._work())
        finally:
            unsubscribe()
            for state in self._states.values():
                if state.task is not None:
                    state.task.cancel()

    def changed(self, changed: frozenset[str]) -> None:
        """The store's copy has changed at these keys."""
        if any(key.startswith(_EVERYTHING) for key in changed):
            for name in self._known():
                self._queue.add(name)
            return
        whereabouts = self._context.whereabouts
        for key in sorted(changed):
            if key.startswith(keys.INVENTORIES) and whereabouts is not None:
                for name in whereabouts.concerned(key):
                    self._queue.add(name)
            for prefix in _PREFIXES:
                if key.startswith(prefix):
                    self._queue.add(key.removeprefix(prefix))

    def _known(self) -> list[str]:
        views = self._context.views
        claimed = [item.key.removeprefix(keys.CLAIMS) for item in views.cache.prefix(keys.CLAIMS)]
        return sorted({*views.names(Kind.VIRTUAL_MACHINE), *claimed})

    def look_again(self) -> None:
        """Look at every VM, whatever was found at the last look."""
        self._looked.clear()
        for name in sorted({*self._known(), *self._states}):
            self._queue.add(name)
        self.migrations.look_again()

    async def _listen(self, controller: Controller) -> None:
        async for event in controller.lifecycle.events():
            if event.name:
                self._looked.pop(event.name, None)
                self._queue.add(event.name)
            else:
                self._keys.wake()
                await self.resync()

    async def _resync_forever(self) -> None:
        while True:
            await self.resync()
            await asyncio.sleep(RESYNC * (0.9 + 0.2 * self._context.ids.jitter()))

    async def empty(self) -> bool:
        """Whether it is certain that nothing of this cluster runs here, nor is about to: every controller was
        asked, each VM that this node may have run is proven gone, and no call is under way."""
        context = self._context
        timeout, calm = context.deadlines.observe, self._is_calm()
        try:
            self.left = ()
            for controller in context.controllers.values():
                domains = await controller.lifecycle.inventory(timeout=timeout)
                self.left += tuple(d.name for d in domains if self._is_ours(d))
            if self.left:
                return False
            for name in self._known():
                claim = context.views.claim(name)
                controller_name = context.host_of(name, context.views.vm(name), self._inventory)
                mine = (claim is not None and context.node in hosts_of(claim)) or name in self._states
                found = context.controllers.get(controller_name or "")
                if mine and found is not None:
                    # Not Gone while a creation that was not answered may still arrive.
                    seen = await found.lifecycle.observe(
                        name, uid=claim.uid if claim else "", timeout=timeout
                    )
                    if not isinstance(seen, Gone) and self._is_ours(seen):
                        return False
        except ControllerUnavailable as error:
            log.info("not known to be empty: %s", error)
            return False
        return calm and self._is_calm()

    def _is_ours(self, domain: Observed) -> bool:
        return domain.cluster_uid == self._context.cluster_uid or self._context.owns(domain)

    def _is_calm(self) -> bool:
        """Whether nothing is under way that could make a guest, or write to an image."""
        states = self._states.values()
        busy = self._acting or self.turns.under_way or self.migrations.calling or self._context.operations
        return not busy and not any(s.task is not None for s in states)

    async def resync(self) -> None:
        """Look at the whole node: every VM whose domain or records changed, or that is not at rest."""
        for name, controller in sorted(self._context.controllers.items()):
            try:
                domains = await controller.lifecycle.inventory(timeout=self._context.deadlines.observe)
            except ControllerUnavailable as error:
                self.controller_errors[name] = error.message
                log.warning("controller %s: %s", name, error)
                for vm in self._known():
                    self._looked.pop(vm, None)
                    self._queue.add(vm)
                continue
            self.controller_errors.pop(name, None)
            self._inventory[name] = {domain.name: domain for domain in domains}
        ours = self._context.cluster_uid
        everything = [d for domains in self._inventory.values() for d in domains.values()]
        self.foreign = tuple(
            ForeignDomain(name=d.name, phase=str(d.phase), vcpus=d.vcpus, memory=d.memory)
            for d in sorted(everything, key=lambda d: d.name)
            if d.cluster_uid != ours
        )
        held = (d.name for d in everything if d.pause_reason is PauseReason.ISOLATED and self._is_ours(d))
        for vm in sorted({*self._known(), *held, *(d.name for d in everything if d.cluster_uid == ours)}):
            if self._looked.get(vm) != self._fingerprint(vm) or self._guest_is_due(vm):
                self._queue.add(vm)

    def _fingerprint(self, name: str) -> tuple[object, ...]:
        """What a look at rest depended on: while it is the same, another look would find the same."""
        cache = self._context.views.cache
        seen = tuple(sorted((c, d[name]) for c, d in self._inventory.items() if name in d))
        return (
            seen,
            cache.revision_of(keys.claim(name)),
            cache.revision_of(keys.binding(name)),
            cache.revision_of(keys.spec(Kind.VIRTUAL_MACHINE, name)),
            cache.revision_of(keys.intent(Kind.VIRTUAL_MACHINE, name)),
        )

    def _guest_is_due(self, name: str) -> bool:
        state = self._states.get(name)
        if state is None or state.running_since is None:
            return False
        return self._context.clock.monotonic() - state.guest_read_at >= GUEST_FRESH

    async def _work(self) -> None:
        while True:
            name = await self._queue.get()
            try:
                await self._reconcile(name)
            finally:
                self._queue.done(name)

    async def _reconcile(self, name: str) -> None:
        """Look and act until there is nothing to do; every error ends in a later look."""
        state = self._states.setdefault(name, VmState())
        now = self._context.clock.monotonic()
        try:
            await self.turns.give(name, lambda: self._look(name, state))
            await self._settle(name, state)
            state.unknown_count = state.conflicts = 0
        except (ConflictError, NotFound) as error:  # its record has changed, or its guest has ended meanwhile
            state.conflicts += 1
            log.info("vm %s: %s; looking again", name, error.message)
            self._queue.add_at(name, now + min(state.conflicts * CATCH_UP, FIRST))
        except (StoreError, ControllerUnavailable) as error:
            state.watch = interrupted(state.watch)  # by the next look the guest may answer again
            state.unknown_count += 1
            wait = delay(state.unknown_count, self._context.ids.jitter())
            log.warning("vm %s: %s; looking again in %.1f s", name, error, wait)
            self._queue.add_at(name, now + wait)
        except Exception:
            # A bug in one VM's handling must not end the others': it is logged whole and tried again.
            state.unknown_count += 1
            log.exception("vm %s: unexpected error", name)
            self._queue.add_at(name, now + delay(state.unknown_count, self._context.ids.jitter()))

    async def _settle(self, name: str, state: VmState) -> None:
        for _ in range(STEPS_PER_LOOK):
            note_task(self._context, name, state)
            job = await self._look(name, state)
            if job is None:
                return
            decision = decide(replace(job.view, memory=state.memory))
            if decision.step is not Step.WAIT:
                self._acting.add(name)
                try:
                    # A guest that stands still does not wait for the telling, unless that takes longer.
                    if decision.step is not Step.RESUME or state.unknown_count:
                        await self._report(job, decision)
                    await self._act(job, decision)
                finally:
                    self._acting.remove(name)
                continue
            await self._rest(job, decision)
            return
        self._queue.add(name)

    async def _act(self, job: Job, decision: Decision) -> None:
        log.debug("vm %s: %s%s", job.name, decision.step, because(decision.message))
        before = job.view.claim
        try:
            await self._actions.run(job, decision)
        except StoreError, ConflictError, ControllerUnavailable, NotFound:
            raise
        except VclError as error:
            note_failure(self._context, job.name, job.state, error, decision.step)
        if decision.step is Step.RELEASE and before is not None and before.phase is ClaimPhase.RUNNING:
            gone = job.view.seen.observed
            wish = job.view.wanted.desired.wish if job.view.wanted.desired is not None else None
            wanted = wish is Wish.RUN and not leaves(job.view)
            if before.boot_id != self._context.boot_id:
                note_reboot(job.name, job.state, wanted)
            else:
                note_exit(
                    self._context, job.name, job.state, gone if isinstance(gone, Gone) else None, wanted
                )
        if decision.step is Step.RELEASE:
            job.state.definition = None
            job.state.memory = replace(job.state.memory, prepared=None, stop_since=None, resumed="")

    async def _rest(self, job: Job, decision: Decision) -> None:
        """Nothing to do now: tell the state, and when to look again."""
        state, now = job.state, self._context.clock.monotonic()
        observed = job.view.seen.observed
        running = isinstance(observed, Observed) and decision.phase in (Phase.RUNNING, Phase.PAUSED)
        if running:
            note_stable(self._context, job.name, state)
            self._tpms.runs(job)
            await self._readings.read(job)
            ask_at = await self._pings.look(job)
            if ask_at is not None:
                self._queue.add_at(job.name, ask_at)
        else:
            state.running_since, state.watch = None, interrupted(state.watch)
        await self._report(job, decision)
        if decision.wake is not None:
            self._queue.add_at(job.name, decision.wake)
        elif observed is None:
            state.unknown_count += 1
            self._queue.add_at(job.name, now + delay(state.unknown_count, self._context.ids.jitter()))
        elif running and self._readings.eager(state, now):
            self._queue.add_at(job.name, now + GUEST_EAGER)
        else:
            self._looked[job.name] = self._fingerprint(job.name)

    async def _look(self, name: str, state: VmState) -> Job | None:
        """Read everything the decision depends on; None when the VM is nobody's and nowhere."""
        views, context = self._context.views, self._context
        record, vm = views.spec_record(Kind.VIRTUAL_MACHINE, name), views.vm(name)
        claim, binding, intent = views.claim(name), views.binding(name), views.intent(name)
        if claim is None and views.exists(keys.claim(name)):
            log.error("vm %s: its claim cannot be read; nothing is done", name)
            return None
        restore(context, name, state, intent)
        take_over(context, name, state, claim)
        if record is not None:
            note_spec(state, record.metadata)
        host = context.host_of(name, vm, self._inventory)
        if record is None and claim is None and host is None:
            self._drop(name)
            return None
        wish = None
        if record is not None and vm is not None:
            wish = desired(record, vm, intent, claim, power_on=views.power_on())
        controller = context.controllers.get(host or "")
        uid = record.metadata.uid if record is not None else ""
        if claim is not None and (context.node in hosts_of(claim) or not uid):
            # What must be proven gone is what was claimed, also when the spec is another VM's by now.
            uid = claim.uid
        mine = claim if claim is not None and claim.node == context.node else None
        domain = await domain_of(context, name, uid, host)
        domain = replace(domain, observed=explained(context, domain.observed, claim))
        domain = await with_clients(self._clients, domain, mine, state)
        observed, age = domain.observed, 0.0
        if isinstance(observed, Observed):
            state.last, age = observed, state.age(observed, context.clock.monotonic())
        lost = views.session_over(context.node, context.session)
        state.change, change_at = due_change(context, record, vm, observed, state)
        departs = context.departs(name)
        present = isinstance(observed, Observed)
        whereabouts, prepared = context.whereabouts, state.memory.prepared
        view = VmView(
            name=name,
            here=Here(
                node=context.node,
                machine=context.machine_id,
                cluster_uid=context.cluster_uid,
                session=context.session,
                fenced=views.exists(keys.fence(context.node)) or lost,
                lost=lost,
                frozen=context.frozen(),
                held=context.held(),
                unlearnt=whereabouts.waits() if whereabouts else "",
            ),
            wanted=Wanted(
                uid=record.metadata.uid if record is not None else "",
                controller=vm.controller if vm is not None else "",
                generation=record.metadata.generation if record is not None else 0,
                desired=wish,
                intent=intent,
                dated=of_older_store(views, keys.intent(Kind.VIRTUAL_MACHINE, name)),
                purge=record is not None and vm is not None and purges(record, vm),
                grace=departs.grace(vm),
                shut_down=context.shut_down(name),
                leaving=departs.reason,
                outgrown=outgrown(views, name),
            ),
            seen=Seen(
                observed=observed,
                unknown=domain.unknown,
                lingering=tuple(sorted({h.client for held in state.lingering for h in held.holders})),
                intruder=state.intruder,
                age=age,
                dated=mine is not None and of_older_store(views, keys.claim(name)),
                takeable=isinstance(observed, Observed) and context.owns(observed),
                cut_short=context.is_cut_short(name, mine, state.last),
                hung=state.watch.hung,
                change=", ".join(state.change.paths) if state.change is not None else "",
                change_at=change_at,
            ),
            binding=binding,
            claim=claim,
            memory=state.memory,
            reported_by=self._reported_by(name),
            failures=state.failures,
            elsewhere=whereabouts.elsewhere(name, here=present) if whereabouts else "",
            unseen=whereabouts.unseen(name, prepared.identities if prepared else ()) if whereabouts else "",
            now=context.clock.monotonic(),
        )
        if controller is None:
            await self._without_controller(view, state, vm, host)
            return None
        return Job(
            name=name,
            view=view,
            state=state,
            record=record,
            vm=vm,
            controller=controller.lifecycle,
            controller_name=host or "",
        )

    def _reported_by(self, name: str) -> str:
        status = self._context.views.record(keys.node_status(Kind.VIRTUAL_MACHINE, name), VmNodeStatus)
        return status.node if status is not None else ""

    async def _without_controller(
        self, view: VmView, state: VmState, vm: VirtualMachineSpec | None, host: str | None
    ) -> None:
        """The VM's controller is not on this node: say so, if the VM concerns this node at all."""
        concerns = view.binding is not None and view.binding.node == view.here.node
        if not concerns:
            return
        have = ", ".join(sorted(self._context.controllers)) or "none"
        message = f"this node has no controller '{host}' (it has: {have})"
        decision = Decision(step=Step.WAIT, phase=Phase.FAILED, message=message)
        await self._write_status(view, state, decision, vm)

    def _drop(self, name: str) -> None:
        """The VM is gone for good."""
        self._states.pop(name, None)
        self._looked.pop(name, None)
        for key in (keys.claim(name), keys.binding(name), keys.spec(Kind.VIRTUAL_MACHINE, name)):
            self._context.views.forget(key)

    async def _report(self, job: Job, decision: Decision) -> None:
        await self._write_status(job.view, job.state, decision, job.vm)

    async def _write_status(
        self, view: VmView, state: VmState, decision: Decision, vm: VirtualMachineSpec | None
    ) -> None:
        if not await write_status(self._context, view, state, decision, vm):
            self._queue.add_at(view.name, self._context.clock.monotonic() + 0.1)
