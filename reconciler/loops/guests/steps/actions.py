"""Carries out one decided step for one VM: each is short, and leaves a state that `decide` can go on from.

A claim is emptied only after the decision has seen proof that the domain is gone.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.access.guest_keys import GuestKeys
from reconciler.loops.disks.preparing import DiskWork
from reconciler.loops.disks.purge import Purge
from reconciler.loops.guests.steps.changes import Changes
from reconciler.loops.guests.steps.claims import Job, claim_revision, commit_claim
from reconciler.loops.guests.steps.starts import Starts
from reconciler.loops.guests.steps.taking_over import take_over
from reconciler.loops.guests.steps.tpms import Tpms
from reconciler.loops.host.context import NodeContext
from reconciler.loops.migration.resuming import GuestClocks, positively_foreign, still_ours
from reconciler.planning.guests.lifecycle import never_ran
from reconciler.planning.guests.release import emptied, is_cut_short
from reconciler.planning.guests.view import Decision, Step
from reconciler.ports.controller import GuestFreezer, Resetter
from reconciler.resources import keys
from reconciler.resources.domains import DomainPhase, Gone, Observed, PauseReason
from reconciler.resources.errors import ControllerUnavailable
from reconciler.resources.kinds import Kind
from reconciler.resources.records import ClaimPhase, EventType

THAW_AGAIN = 5.0
"""Seconds between two tries to let a guest's file systems go on."""
_TAKING = (Step.CLAIM, Step.PROVISION, Step.EXTEND, Step.CREATE)
"""What holds, changes or opens the images that were found for a start."""


class Actions:
    """The steps of lifecycle.Step that do something."""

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
        self._requeue = requeue
        self._purge_of = Purge(context)
        self._clocks = GuestClocks(context)
        self._starts = Starts(context, disks, clients, guest_keys, tpms, requeue)
        self._changes = Changes(context, disks, clients, guest_keys, requeue)

    async def run(self, job: Job, decision: Decision) -> None:
        """Do the step. Raises VclError; ConflictError means: look again."""
        prepared = job.state.memory.prepared
        if decision.step in _TAKING and prepared is not None:
            # Not with the look at its disks: a start waits after that for nodes to say what runs on them.
            await self._disks.refuse_start(job.name, job.vm, prepared)
        match decision.step:
            case Step.PREPARE:
                await self._starts.prepare(job)
            case Step.CLAIM:
                await self._starts.claim(job)
            case Step.PROVISION:
                self._starts.provision(job)
            case Step.CANCEL:
                await self._starts.cancel(job)
            case Step.EXTEND:
                await self._starts.extend(job)
            case Step.CREATE:
                await self._starts.create(job)
            case Step.COMMIT:
                await self._starts.commit(job)
            case Step.RESUME:
                await self._resume(job)
            case Step.PAUSE:
                await self._pause(job)
            case Step.CUT_SHORT:
                await self._note_cut_short(job)
            case Step.RESET:
                await self._reset(job)
            case Step.CHANGE:
                await self._changes.bring(job)
            case Step.THAW:
                await self._thaw(job)
            case Step.SHUTDOWN:
                await self._shutdown(job)
            case Step.DESTROY:
                await self._destroy(job, decision.message)
            case Step.DESTROY_FOREIGN:
                await self._destroy_foreign(job, decision.message)
            case Step.CUT_OFF:
                await self._cut_off(job, decision.message)
            case Step.PURGE:
                await self._purge(job)
            case Step.RELEASE:
                await self._release(job)
            case Step.ADOPT:
                await take_over(self._context, self._disks, self._clients, job)
            case Step.WAIT:
                return

    def _event(self, job: Job, reason: str, message: str, type: EventType = EventType.NORMAL) -> None:
        self._context.event(type, Kind.VIRTUAL_MACHINE, job.name, reason, message)

    async def _resume(self, job: Job) -> None:
        state, domain = job.state, job.view.seen.observed
        assert isinstance(domain, Observed)
        ours = domain.pause_reason is PauseReason.ISOLATED
        if ours or domain.pause_reason is PauseReason.IO_ERROR:
            await still_ours(self._context, job.name, claim_revision(self._context, job))
        retry = self._context.clock.monotonic() + 10.0
        first = state.memory.resumed != domain.incarnation and domain.phase is DomainPhase.PAUSED
        state.memory = replace(state.memory, resumed=domain.incarnation, io_retry_at=retry)
        await job.controller.set_paused(job.name, False, timeout=self._context.deadlines.act)
        honoured = await self._honour_resume(job, domain)
        if not honoured and first and state.memory.committed == domain.incarnation:
            state.killed = False
            self._event(job, "Started", f"running on {self._context.node}")
        if job.state.memory.stilled:
            job.state.memory = replace(job.state.memory, stilled=False)
        elif ours:
            why = "the claim still stands" if self._is_claimed(job) else "no node has claimed it"
            self._event(job, "Resumed", f"contact is back and {why}: the guest goes on")
            self._clocks.set(job.name, job.controller_name)

    def _is_claimed(self, job: Job) -> bool:
        return job.view.claim is not None and job.view.claim.node == self._context.node

    async def _honour_resume(self, job: Job, domain: Observed) -> bool:
        """Write down that vcl's own pause is over, and the word to end any; whether there was one of them."""
        claim, intent = job.view.claim, job.view.wanted.intent
        if claim is None or not self._is_claimed(job) or intent.paused or never_ran(domain):
            return False
        after = replace(claim, paused=False, resume=intent.resume)
        if after == claim:
            return False
        await commit_claim(self._context, job, after)
        theirs = domain.phase is DomainPhase.PAUSED and domain.pause_reason is not PauseReason.ISOLATED
        if claim.paused or theirs:
            self._event(job, "Resumed", "the guest goes on")
        return True

    async def _pause(self, job: Job) -> None:
        """Mark the pause as ours first: only those are resumed by vcl (SAFETY rule 17)."""
        claim = job.view.claim
        assert claim is not None
        if not claim.paused:
            await commit_claim(self._context, job, replace(claim, paused=True))
        await job.controller.set_paused(job.name, True, timeout=self._context.deadlines.act)
        self._event(job, "Paused", "suspended by `vcl pause`")

    async def _note_cut_short(self, job: Job) -> None:
        claim = job.view.claim
        assert claim is not None
        await commit_claim(self._context, job, replace(claim, cut_short=True))

    async def _thaw(self, job: Job) -> None:
        """After a snapshot, also one that an earlier vcld had begun."""
        claim, domain, context = job.view.claim, job.view.seen.observed, self._context
        assert claim is not None
        assert isinstance(domain, Observed)
        controller = context.controllers.get(claim.controller)
        guest = controller.guest if controller is not None else None
        try:
            if guest is not None and isinstance(guest, GuestFreezer):
                await guest.thaw(job.name, timeout=context.deadlines.guest)
        except ControllerUnavailable as error:
            if not job.state.memory.thaw_at:
                words = f"its file systems may stand still since a snapshot: {error.message}; tried again"
                self._event(job, "StandsStill", words, EventType.WARNING)
            again = context.clock.monotonic() + THAW_AGAIN
            job.state.memory = replace(job.state.memory, thaw_at=again)
            asyncio.get_running_loop().call_later(THAW_AGAIN, self._requeue, job.name)
            return
        job.state.memory = replace(job.state.memory, thaw_at=0.0, thawed=domain.incarnation)
        if claim.stilled:
            await commit_claim(context, job, replace(claim, stilled=False))

    async def _reset(self, job: Job) -> None:
        """First the reset, then the word that it was: a new daemon in between does it once more."""
        claim, asked = job.view.claim, job.view.wanted.intent.reset
        assert claim is not None
        able = isinstance(job.controller, Resetter)
        if isinstance(job.controller, Resetter) and job.state.memory.reset != asked:
            await job.controller.reset(job.name, timeout=self._context.deadlines.act)
            job.state.memory = replace(job.state.memory, reset=asked)
        await commit_claim(self._context, job, replace(claim, reset=asked))
        if able:
            self._event(job, "Reset", "reset by `vcl reset`, without asking the guest")
        else:
            words = f"controller '{claim.controller}' cannot; `vcl restart --force {job.name}` does alike"
            self._event(job, "ResetRefused", words, EventType.WARNING)

    async def _shutdown(self, job: Job) -> None:
        now, memory = self._context.clock.monotonic(), job.state.memory
        first = memory.stop_since is None
        job.state.memory = replace(memory, stop_since=now if first else memory.stop_since, stop_asked=now)
        job.state.killed = True
        await job.controller.shutdown(job.name, timeout=self._context.deadlines.act)
        if first:
            self._event(job, "Stopping", "asked the guest to power off")

    async def _destroy(self, job: Job, why: str) -> None:
        domain, claim = job.view.seen.observed, job.view.claim
        assert isinstance(domain, Observed)
        ours = claim is not None and claim.node == self._context.node and not job.view.here.lost
        if claim is not None and ours and claim.phase is ClaimPhase.RUNNING and never_ran(domain):
            # What never ran is no run: the `start` that asked for it stays to be honoured.
            await commit_claim(self._context, job, replace(claim, phase=ClaimPhase.STARTING))
        hung = bool(job.view.seen.hung) and why == job.view.seen.hung
        job.state.killed = domain.phase is not DomainPhase.CRASHED and not hung
        if not job.state.killed:
            panicked = ("GuestPanicked", "the guest's kernel panicked; it was ended")
            job.state.ending = ("GuestHung", f"{why}; it was ended") if hung else panicked
        job.state.memory = replace(job.state.memory, destroyed=self._context.clock.monotonic())
        self._event(job, "Killing", why, EventType.WARNING)
        await job.controller.destroy(job.name, uid=domain.uid, timeout=self._context.deadlines.act)
        job.state.memory = replace(job.state.memory, create_unknown=False)

    async def _destroy_foreign(self, job: Job, why: str) -> None:
        """End a copy that the record gives to somebody else, after a fresh read says so again (rule 9)."""
        domain = job.view.seen.observed
        assert isinstance(domain, Observed)
        await positively_foreign(self._context, job.name, lost=job.view.here.lost)
        await self._destroy(job, why)

    async def _cut_off(self, job: Job, what: str) -> None:
        """Its process is gone, its clients are not: the storage shuts them out (rules 7 and 8)."""
        self._event(job, "CuttingOff", f"its process is gone, {what} that it left behind", EventType.WARNING)
        await self._clients.cut_off(job.state.lingering)

    async def _purge(self, job: Job) -> None:
        claim = job.view.claim
        assert claim is not None
        assert job.record is not None
        assert job.vm is not None
        purged = await self._purge_of.run(job.record, job.vm, claim)
        await commit_claim(self._context, job, replace(claim, purged=True), puts=purged.puts)
        self._event(job, "Purged", str(purged))

    async def _release(self, job: Job) -> None:
        """Empty the claim: the decision has seen that the domain is gone."""
        claim, gone = job.view.claim, job.view.seen.observed
        assert claim is not None
        assert isinstance(gone, Gone)
        ran = claim.phase is ClaimPhase.RUNNING
        exit = str(gone.exit) if ran else claim.exit
        after = emptied(job.view, claim, exit, told=job.state.killed)
        job.state.killed = job.state.killed or is_cut_short(job.view, claim)
        freed = tuple(keys.disk(identity) for identity in claim.disks)
        await commit_claim(self._context, job, after, deletes=freed, puts=await self._tpms.left(job))
        job.state.last_exit = exit
        if ran:
            self._event(job, "Stopped", f"the run on {self._context.node} has ended: {exit}")
