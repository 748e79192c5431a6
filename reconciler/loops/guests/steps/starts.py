"""The steps of a start, from the look at its disks to the paused domain whose clients are recorded.

The order is the safety: a claim is committed before anything is created, and clients before the guest runs.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.access.guest_keys import GuestKeys
from reconciler.loops.disks.preparing import DiskWork
from reconciler.loops.disks.purge import Purge
from reconciler.loops.guests.steps.claims import Job, commit_claim, disk_claims, free
from reconciler.loops.guests.steps.taking_over import holdings
from reconciler.loops.guests.steps.tpms import Tpms
from reconciler.loops.host.context import NodeContext
from reconciler.planning.guests.lifecycle import never_ran
from reconciler.planning.guests.view import Prepared
from reconciler.planning.migration.cpus import chosen
from reconciler.resources import keys
from reconciler.resources.devices import images_in
from reconciler.resources.domains import Observed
from reconciler.resources.errors import (
    ConflictError,
    ControllerUnavailable,
    DiskError,
    StartFailed,
    VclError,
)
from reconciler.resources.kinds import Kind
from reconciler.resources.records import (
    Binding,
    Claim,
    ClaimPhase,
    EventType,
    Pin,
    dump,
)

WATCH_OVER = 35.0
"""Seconds until Ceph has dropped the watch of a dead client: its `osd_client_watch_timeout`, and some."""


class Starts:
    """Each step raises VclError; ConflictError means: look again."""

    def __init__(
        self,
        context: NodeContext,
        disks: DiskWork,
        clients: NetworkClients,
        guest_keys: GuestKeys,
        tpms: Tpms,
        requeue: Callable[[str], None],
    ) -> None:
        self._context = context
        self._tpms = tpms
        self._disks = disks
        self._clients = clients
        self._keys = guest_keys
        self._requeue = requeue
        self._purge_of = Purge(context)

    async def prepare(self, job: Job) -> None:
        """Look at the disks; nothing is held or changed."""
        assert job.record is not None
        assert job.vm is not None
        look = await self._disks.look(job.record, job.vm)
        former = job.view.claim.former_clients if job.view.claim is not None else ()
        await self._clients.refuse_held(look.prepared.identities, {*former, *self._clients.departed()})
        job.state.notes = look.notes
        job.state.definition = look.definition
        job.state.memory = replace(job.state.memory, prepared=look.prepared)

    async def claim(self, job: Job) -> None:
        """Become the owner (rules 4 and 6): no other owner, no fence, power On, this very binding."""
        assert job.record is not None
        assert job.vm is not None
        view, context = job.view, self._context
        asked, cache = view.wanted, context.views.cache
        prepared = job.state.memory.prepared
        purging = prepared is None
        held = await self._purge_of.keys(job.record, job.vm) if prepared is None else prepared.identities
        former = view.claim.former_clients if view.claim is not None else ()
        binding = keys.binding(job.name)
        claim = Claim(
            node=context.node,
            machine=context.machine_id,
            uid=asked.uid,
            boot_id=context.boot_id,
            session=context.session,
            binding_revision=cache.revision_of(binding),
            phase=self._first_phase(prepared),
            disks=held,
            former_clients=former,
            generation=asked.generation,
            start=asked.intent.start,
            restart=asked.intent.restart,
            reset=asked.intent.reset,
            resume=asked.intent.resume,
            controller=job.vm.controller,
            claimed=context.clock.wall(),
        )
        self._require_binding(job)
        await commit_claim(
            self._context,
            job,
            claim,
            compares={
                binding: cache.revision_of(binding),
                keys.spec(Kind.VIRTUAL_MACHINE, job.name): cache.revision_of(
                    keys.spec(Kind.VIRTUAL_MACHINE, job.name)
                ),
                keys.fence(context.node): 0,
                **free(held),
                **({} if purging else {keys.POWER_INTENT: 0}),
            },
            puts=disk_claims(self._context, job, held),
        )

    def _require_binding(self, job: Job) -> None:
        current = self._context.views.record(keys.binding(job.name), Binding)
        if current != job.view.binding:
            raise ConflictError(f"the binding of {job.name} changed while it was worked on")

    @staticmethod
    def _first_phase(prepared: Prepared | None) -> ClaimPhase:
        ready = prepared is not None and not prepared.missing
        return ClaimPhase.STARTING if ready else ClaimPhase.PROVISIONING

    def provision(self, job: Job) -> None:
        """Begin to make the disks; the task's end wakes the VM again."""
        state = job.state
        if state.task is not None and not state.task.done():
            return
        state.progress, state.making_since = 0.0, self._context.clock.monotonic()
        state.memory = replace(state.memory, provisioning=True)
        self._context.event(
            EventType.NORMAL, Kind.VIRTUAL_MACHINE, job.name, "Provisioning", "making its disks"
        )
        state.task = asyncio.create_task(self._make_disks(job), name=f"provision {job.name}")

    async def _make_disks(self, job: Job) -> None:
        assert job.record is not None
        assert job.vm is not None
        state = job.state

        def progress(share: float) -> None:
            state.progress = share

        claim = job.view.claim
        assert claim is not None
        try:
            # A run that did not end in order has left locks: under them no image is grown or reverted.
            await self._clients.clear(claim.disks, claim.former_clients)
            await self._disks.make(job.record, job.vm, progress)
        finally:
            state.progress = state.making_since = None
            state.memory = replace(state.memory, provisioning=False, prepared=None)
            self._requeue(job.name)

    async def cancel(self, job: Job) -> None:
        """Give up making the disks, and see the work end before anything else happens to the VM."""
        task = job.state.task
        if task is None:
            job.state.memory = replace(job.state.memory, provisioning=False)
            return
        task.cancel()
        done, _ = await asyncio.wait({task}, timeout=self._context.deadlines.act)
        if not done:
            raise ControllerUnavailable(f"making the disks of {job.name} does not end")

    async def extend(self, job: Job) -> None:
        """Add the identities of images that exist now; drop what only their making needed."""
        claim, prepared = job.view.claim, job.state.memory.prepared
        assert claim is not None
        assert prepared is not None
        assert job.record is not None
        assert job.vm is not None
        volumes = await self._disks.record_volumes(job.record, job.vm)
        new = tuple(sorted(set(prepared.identities) - set(claim.disks)))
        dropped = sorted(set(claim.disks) - set(prepared.identities))
        extended = replace(claim, phase=ClaimPhase.STARTING, disks=prepared.identities)
        await commit_claim(
            self._context,
            job,
            replace(extended, generation=job.view.wanted.generation),
            compares=free(new),
            puts={**disk_claims(self._context, job, new), **volumes},
            deletes=tuple(keys.disk(identity) for identity in dropped),
        )

    async def create(self, job: Job) -> None:
        """Make the domain, paused."""
        state, definition = job.state, job.state.definition
        if definition is None:
            state.memory = replace(state.memory, prepared=None)
            return
        await self._ready_disks(job)
        await self._tpms.give(job)
        try:
            observed = await job.controller.create(definition, timeout=self._context.deadlines.create)
        except ControllerUnavailable:
            state.memory = replace(state.memory, create_unknown=True)
            raise
        except StartFailed:
            state.memory = replace(state.memory, prepared=None)
            await self._outlast_watches(job)
            raise
        except VclError:
            state.memory = replace(state.memory, prepared=None)
            raise
        state.memory = replace(state.memory, create_unknown=False)
        state.last = observed

    async def _outlast_watches(self, job: Job) -> None:
        """A QEMU that fails closes no image. Nothing proves its watches its own, so they are not cut off; and
        a try before they are over would put them in the place of the cause."""
        assert job.view.claim is not None
        try:
            await self._clients.refuse_held(job.view.claim.disks)
        except DiskError:
            over = self._context.clock.monotonic() + WATCH_OVER
            job.state.memory = replace(job.state.memory, retry_at=over)

    async def _ready_disks(self, job: Job) -> None:
        """Before a domain is made: nobody else has its images, and the hypervisor has the keys to them."""
        claim, vm = job.view.claim, job.vm
        assert claim is not None
        await self._clients.clear(claim.disks, claim.former_clients)
        if vm is not None:
            controller = self._context.controllers[vm.controller]
            await self._keys.give(controller, self._disks.pools_of(job.name, vm))

    async def commit(self, job: Job) -> None:
        """Record the clients, the pins and the images of a paused domain, before it may run (rule 5); of one
        that runs, the clients that it got meanwhile."""
        claim, domain = job.view.claim, job.view.seen.observed
        assert claim is not None
        assert isinstance(domain, Observed)
        fresh = never_ran(domain)
        also = () if fresh or not claim.by_former_names else await self._renamed(job, claim)
        running = replace(
            claim,
            phase=ClaimPhase.RUNNING,
            machine=self._context.machine_id,
            disks=(*claim.disks, *also),
            clients=domain.clients,
            # Before it was made, those that still held an image were cut off, and nobody held one.
            former_clients=() if fresh else claim.former_clients,
            session=self._context.session,
            boot_id=self._context.boot_id,
            generation=domain.generation or claim.generation,
            paused=claim.paused and not fresh,
            plugging=None if fresh else claim.plugging,
        )
        puts: dict[str, bytes] = {}
        if fresh and job.record is not None and job.vm is not None:
            puts.update(await self._disks.record_volumes(job.record, job.vm))
            puts.update(self._disks.records.left_behind(job.record, job.vm))
            processor = job.state.definition.processor if job.state.definition is not None else ""
            pin = Pin(
                uid=claim.uid,
                machine=domain.machine,
                domain_uuid=domain.uid,
                spec=job.record.spec,
                processor=processor,
                cpu=None if chosen(job.vm, processor) else domain.processor,
            )
            puts[keys.pin(job.name)] = dump(pin)
        unheld = {keys.disk(image): 0 for image in also}
        puts |= disk_claims(self._context, job, also)
        before = self._context.views.record(keys.pin(job.name), Pin)
        await commit_claim(self._context, job, running, compares=unheld, puts=puts)
        if fresh and before is not None and before.uid == claim.uid and before.machine != domain.machine:
            words = f"its machine is {domain.machine} instead of {before.machine}"
            self._context.event(EventType.NORMAL, Kind.VIRTUAL_MACHINE, job.name, "MachineChanged", words)
        job.state.memory = replace(job.state.memory, committed=domain.incarnation)

    async def _renamed(self, job: Job, claim: Claim) -> tuple[str, ...]:
        """What a guest writes to that was started under a store of schema 2, by the names of today."""
        context, name = self._context, job.name
        vm, record = context.views.started_with(name, claim.uid) or job.vm, job.record
        if vm is None or record is None:
            raise ConflictError(f"the record of {name} cannot be read")
        look = await self._disks.look(record, vm, runs=True)
        found = images_in(await holdings(context, job, look))
        return tuple(sorted(set(found) - set(claim.disks)))
