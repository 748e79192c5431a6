"""The agent's decision for one VM: what it sees, and the one next action that brings it nearer.

Invariants kept here (SAFETY rules 4-9):
* a domain is created only under a committed claim of this node, and resumed only after its clients are in it;
* a claim is emptied only on a proof that the domain is gone, and none of its clients on a network can write
  any more; unknown is never taken for gone;
* a running domain is ended as somebody else's only on a node that was fenced: otherwise the record is old,
  and it is recorded where it runs;
* nothing is started while it may run on another host, and nothing is started or ended before every node has
  said what runs on it, when the store is new, old or rebuilt (whereabouts.py).
* while a live migration of it is open, nothing is done here on either of its hosts (migration/sides.py): only
  a host that was fenced meanwhile ends what it has, and leaves the claim to the master, also when it is back.
Every state can be entered by a daemon that knows nothing but the store and the hypervisor: it may be killed
at any instant, and the next one goes on from here.
"""

from __future__ import annotations

from reconciler.planning.guests.absent import LOOK_AGAIN, absent_claimed, absent_unclaimed
from reconciler.planning.guests.intents import overtaken
from reconciler.planning.guests.view import Decision, Step, VmView, wait
from reconciler.planning.guests.whereabouts import earlier
from reconciler.planning.migration.steps import hosts_of
from reconciler.planning.placement.desired import Wish
from reconciler.resources.domains import DomainPhase, Observed, PauseReason
from reconciler.resources.images import is_network_client
from reconciler.resources.records import Claim, ClaimPhase
from reconciler.resources.status import Phase

STOP_POLL = 1.0
"""Seconds between looks at a guest that was asked to power off."""

DESTROY_AGAIN = 1.0
"""Seconds before a domain that was destroyed and is still there is destroyed again."""

FENCED_AGAIN = 1.0
"""Seconds before a fenced node repeats a step that failed: it cannot come back until it is empty."""

COMES_UP = 60.0
"""Seconds for which a domain that never ran is waited for: until it has opened its images, or shows that
another host sends it. One that stays so is what a start has left, perhaps under a former name of the node."""

STOP_AGAIN = 10.0
"""Seconds after which a guest is asked again: one that still boots hears no power button."""

_RESTART = "restart asked for"
"""The one reason for a stop to which the `--force` of a restart applies."""


def owned_here(observed: Observed, view: VmView) -> bool:
    """Whether vcl made this domain, in this cluster, on this node."""
    here = view.here
    return bool(observed.uid) and observed.is_marked(here.cluster_uid, here.node)


_BEFORE_LEARNT = (Step.WAIT, Step.RELEASE, Step.COMMIT, Step.CANCEL, Step.CUT_SHORT, Step.THAW)
"""What neither starts nor ends a guest."""


def decide(view: VmView) -> Decision:
    """The next action for the VM on this node."""
    decision, memory = _decide(view), view.memory
    again = min(memory.retry_at, memory.failed_at + FENCED_AGAIN) if view.here.fenced else memory.retry_at
    if decision.step is memory.failed and view.now < again:
        return wait(None, "", again)
    if not view.here.unlearnt or view.here.fenced or decision.step in _BEFORE_LEARNT:
        return decision
    seen = view.seen.observed
    phase = _phase_of(seen) if isinstance(seen, Observed) and not never_ran(seen) else Phase.PENDING
    return wait(phase, view.here.unlearnt)


def _phase_of(domain: Observed) -> Phase:
    return Phase.PAUSED if domain.phase is DomainPhase.PAUSED else Phase.RUNNING


def _decide(view: VmView) -> Decision:
    if view.here.frozen:
        return Decision(step=Step.WAIT, phase=None, message=view.here.frozen)
    if view.here.held and not view.here.fenced:
        return Decision(step=Step.WAIT, phase=None, message=view.here.held)
    if _another_machine(view):
        return wait(
            Phase.UNKNOWN,
            f"another machine that was called {view.here.node} owns it, and may run it still; once that one "
            f"is surely off: `vcl node confirm-down {view.here.node}`",
        )
    if view.claim is not None and migrates_here(view.claim, view.here.node) and not view.here.lost:
        return _migrating(view, view.claim)
    if view.seen.observed is None:
        concerned = view.bound_here or (view.claim is not None and view.claim.node == view.here.node)
        return Decision(step=Step.WAIT, phase=Phase.UNKNOWN if concerned else None, message=view.seen.unknown)
    mine, domain = view.claim is not None and view.claim.node == view.here.node, view.seen.observed
    if not isinstance(domain, Observed):
        return absent_claimed(view) if mine else absent_unclaimed(view)
    if not (view.seen.takeable or owned_here(domain, view)):
        return _name_taken(view)
    brought = never_ran(domain) and domain.node != view.here.node and view.seen.age < COMES_UP
    if brought and not view.here.fenced:
        # By its mark it was made for another node: somebody brings the guest here, and it may be there now.
        return wait(None, "", view.now + STOP_POLL)
    return _present(view, domain) if mine else _stray(view, domain)


def _another_machine(view: VmView) -> bool:
    """Whether the claim names this node, and was made on another machine: what is seen here proves nothing
    about that one (SAFETY rule 24)."""
    claim = view.claim
    known = claim is not None and bool(claim.machine and view.here.machine)
    return claim is not None and known and claim.node == view.here.node and claim.machine != view.here.machine


def migrates_here(claim: Claim, node: str) -> bool:
    """Whether the node is one of the two hosts of an open live migration, and not proven gone from it."""
    return claim.migration is not None and node in hosts_of(claim)


def _migrating(view: VmView, claim: Claim) -> Decision:
    """Both hosts do as the migration's record says, and the source reports."""
    assert claim.migration is not None
    if claim.node != view.here.node:
        return wait(None)
    return wait(Phase.MIGRATING, f"it is on its way to node {claim.migration.target}")


def _name_taken(view: VmView) -> Decision:
    concerns_us = (view.claim is not None and view.claim.node == view.here.node) or view.bound_here
    if not concerns_us:
        return wait(None)
    return wait(
        Phase.FAILED,
        f"a domain named '{view.name}' that vcl did not make is on node {view.here.node}; it is left alone: "
        "rename or remove it, or give this VM another name",
        view.now + 30.0,
    )


def _stray(view: VmView, domain: Observed) -> Decision:
    """A domain of vcl's that runs here, while the record does not name this node.

    The record may be old (a store that was put back) or behind (somebody moved the guest by hand): the guest
    is never ended for it. Only what never ran is, and what a fence has left: a copy of that may start
    anywhere.
    """
    claim = view.claim
    if claim is not None and domain.uid == claim.uid and _left_over(view, domain, claim):
        owner = f"node {claim.node}" if claim.node else "nobody"
        return Decision(
            step=Step.DESTROY_FOREIGN,
            phase=None,
            message=f"the record says that {owner} owns this VM; the copy on {view.here.node} is ended",
        )
    if never_ran(domain) and (claim is None or claim.uid != domain.uid):
        note = "the store has no record of its start; it never ran, and is ended"
        return Decision(step=Step.DESTROY, phase=Phase.PENDING if view.wanted.uid else None, message=note)
    if claim is not None and claim.node:
        return wait(None, f"it runs on {view.here.node} as well, and the record names node {claim.node}")
    if view.elsewhere:
        return wait(Phase.UNKNOWN if view.bound_here else None, view.elsewhere, view.now + LOOK_AGAIN)
    adoptable = view.bound_here and domain.uid == view.wanted.uid
    stays_stray = not adoptable or view.memory.failed is Step.ADOPT
    if domain.pause_reason is PauseReason.ISOLATED and stays_stray and not view.here.fenced:
        return Decision(step=Step.RESUME, phase=None, message="contact is back")
    if adoptable and not view.here.fenced:
        if view.now < view.memory.retry_at:
            return wait(None, "", view.memory.retry_at)
        if view.memory.failed is Step.ADOPT:
            return Decision(step=Step.ADOPT, phase=None)  # its status keeps saying what is in the way
        return Decision(step=Step.ADOPT, phase=_phase_of(domain), message="found running without a claim")
    if claim is not None and view.wanted.uid and domain.uid != view.wanted.uid:
        return wait(Phase.UNKNOWN, earlier(view.name, domain.uid, view.here.node))
    return wait(
        Phase.UNKNOWN if view.wanted.uid else None,
        "it runs here, and the store has no record of who owns it: it is left alone "
        f"(`virsh destroy {view.name}` if it should not)",
    )


def _left_over(view: VmView, domain: Observed, claim: Claim) -> bool:
    moving = claim.migration
    return view.here.fenced or never_ran(domain) or (moving is not None and view.here.node in moving.gone)


def _present(view: VmView, domain: Observed) -> Decision:
    claim = view.claim
    assert claim is not None
    dying = view.memory.destroyed + DESTROY_AGAIN
    if view.now < dying:
        return wait(None, "", dying)
    if domain.uid != claim.uid:
        if never_ran(domain):
            return _destroy(
                Phase.STARTING, "it was made for an earlier VM of this name; it never ran, and is ended"
            )
        return wait(
            Phase.UNKNOWN,
            f"the domain on {view.here.node} belongs to another VM of this name ({domain.uid}); "
            "it is left alone until a person ends it",
        )
    if view.here.fenced or claim.migration is not None:
        # Another copy may start at any moment: there is no time to ask the guest.
        return _destroy(Phase.STOPPING, "this node was fenced")
    if domain.phase is DomainPhase.CRASHED:
        return _destroy(Phase.FAILED, "the guest crashed")
    unsure = view.seen.dated and domain.agent_connected and view.memory.thawed != domain.incarnation
    if (claim.stilled or unsure) and domain.phase is DomainPhase.RUNNING and view.now >= view.memory.thaw_at:
        # Before anything is asked of it: with file systems that stand still it cannot even power off.
        return Decision(step=Step.THAW, phase=Phase.RUNNING, message="its file systems go on")
    if view.seen.cut_short and not claim.cut_short and not never_ran(domain):
        return _cut_short("it is told to end")
    if view.wanted.shut_down and domain.pause_reason is PauseReason.ISOLATED:
        note = "contact is back: it goes on, so that it can power off"
        return Decision(step=Step.RESUME, phase=Phase.STOPPING, message=note)
    if view.wanted.shut_down and not never_ran(domain):
        return wait(Phase.STOPPING, view.wanted.shut_down, view.now + STOP_POLL)
    if never_ran(domain) and not owned_here(domain, view):
        return _destroy(Phase.STARTING, "it was made under another store; it never ran, and is ended")
    unmarked = not owned_here(domain, view) and view.memory.adopted != domain.incarnation
    old_word = view.seen.dated and view.wanted.dated and overtaken(view.wanted.intent, domain, older=True)
    unheld = is_of_earlier_run(claim, domain) or unmarked or (old_word and not never_ran(domain))
    if unheld and view.wanted.desired is not None and view.memory.failed is not Step.ADOPT:
        # First it holds what it writes to. If that fails, its claim goes on with the images that it has.
        return Decision(step=Step.ADOPT, phase=_phase_of(domain), message="its record is of an earlier run")
    if not view.runs_here:
        return _stop(view, domain, claim, view.stop_reason)
    if view.wanted.intent.restart and view.wanted.intent.restart != claim.restart and not never_ran(domain):
        return _stop(view, domain, claim, _RESTART)
    if domain.phase is DomainPhase.STOPPING:
        return wait(Phase.STOPPING, "the guest is shutting down", view.now + STOP_POLL)
    if never_ran(domain):
        return _finish_start(view, domain, claim)
    return _keep_running(view, domain, claim)


def _destroy(phase: Phase, message: str) -> Decision:
    return Decision(step=Step.DESTROY, phase=phase, message=message)


def _cut_short(message: str) -> Decision:
    """For whoever sees its end: that may come when the reason is over, or after a new daemon."""
    return Decision(step=Step.CUT_SHORT, phase=Phase.STOPPING, message=message)


def never_ran(domain: Observed) -> bool:
    """Whether it was created and, as far as is known, never told to run."""
    return domain.phase is DomainPhase.PAUSED and domain.pause_reason is PauseReason.STARTING


def _finish_start(view: VmView, domain: Observed, claim: Claim) -> Decision:
    """Created and paused: record its clients, then let it run (SAFETY rule 5)."""
    memory = view.memory
    if memory.create_unknown:
        return _destroy(Phase.STARTING, "its creation was answered too late; it is ended and started again")
    if not view.claim_is_for_start or (claim.phase is ClaimPhase.RUNNING and not is_of_run(claim, domain)):
        # The claim may lack its images, and then their clients would never be recorded.
        return _destroy(Phase.STARTING, "its record is of another start; it never ran, and is ended")
    if view.seen.intruder:
        return _destroy(Phase.STARTING, f"{view.seen.intruder}; it never ran, and is ended")
    if view.now < memory.retry_at:
        # Without its domain it can wait for the next try, or go to another node.
        return _destroy(Phase.STARTING, "its start could not be recorded; it never ran, and is ended")
    if claim.phase is not ClaimPhase.RUNNING or set(domain.clients) - set(claim.clients):
        if (domain.uid, domain.generation) != (view.wanted.uid, view.wanted.generation):
            # With its clients the spec is recorded that it was started with: that must be the one it has.
            why = "its spec has changed since it was made; it never ran, and is ended"
            return _destroy(Phase.STARTING, why)
        return Decision(step=Step.COMMIT, phase=Phase.STARTING, message="recording who may write")
    if memory.committed != domain.incarnation or memory.resumed == domain.incarnation:
        # Another daemon, or this one without an answer, may have told it to run: that is never told twice.
        return _destroy(Phase.STARTING, "whether it was told to run is not known; it is started afresh")
    return Decision(step=Step.RESUME, phase=Phase.STARTING, message="resuming")


def is_of_earlier_run(claim: Claim, domain: Observed) -> bool:
    """Whether the domain goes on since a start that its claim does not know: an older store was put back, or
    somebody let run what vcl was about to start. What the claim says of images and clients is not its."""
    return not (is_of_run(claim, domain) or never_ran(domain))


def is_of_run(claim: Claim, domain: Observed) -> bool:
    """Whether the claim has recorded this very run."""
    processes = {client for client in domain.clients if not is_network_client(client)}
    return claim.phase is ClaimPhase.RUNNING and processes <= set(claim.clients)


def _keep_running(view: VmView, domain: Observed, claim: Claim) -> Decision:
    paused = domain.phase is DomainPhase.PAUSED
    renamed = claim.by_former_names and view.here.machine and view.memory.failed is not Step.COMMIT
    if claim.phase is not ClaimPhase.RUNNING or set(domain.clients) - set(claim.clients) or renamed:
        return Decision(step=Step.COMMIT, phase=_phase_of(domain), message="recording who may write")
    if view.wanted.intent.paused:
        if not paused:
            return Decision(step=Step.PAUSE, phase=Phase.RUNNING, message="pause asked for")
        note = f"paused by `vcl pause`; `vcl resume {view.name}` lets it go on"
        return wait(Phase.PAUSED, note)
    if paused and domain.pause_reason is PauseReason.ISOLATED:
        lost = "isolated: this node had lost contact and paused it; contact is back"
        note = "it stood still for a snapshot" if view.memory.stilled else lost
        return Decision(step=Step.RESUME, phase=Phase.PAUSED, message=note)
    if claim.paused or _resume_asked(view, domain, claim):
        # Also of a guest that runs: a mark that stayed would make a later pause of somebody else's ours, and
        # an old word would end it.
        return Decision(step=Step.RESUME, phase=_phase_of(domain), message="resume asked for")
    if not paused and view.wanted.intent.reset and view.wanted.intent.reset != claim.reset:
        return Decision(step=Step.RESET, phase=Phase.RUNNING, message="reset asked for")
    return _stands_still(view, domain) if paused else _runs(view)


def _resume_asked(view: VmView, domain: Observed, claim: Claim) -> bool:
    """Whether a person wants it to go on, whoever suspended it; each word counts once."""
    asked = view.wanted.intent.resume is not None and view.wanted.intent.resume != claim.resume
    return asked and not _left_by_migration(domain, claim)


def _stands_still(view: VmView, domain: Observed) -> Decision:
    """Paused by none of vcl's doing."""
    if domain.pause_reason is PauseReason.IO_ERROR:
        if view.now >= view.memory.io_retry_at:
            return Decision(step=Step.RESUME, phase=Phase.PAUSED, message="trying again after an I/O error")
        note = "an I/O error on a disk paused the guest; is the storage full or away? It is tried again"
        return wait(Phase.PAUSED, note, view.memory.io_retry_at)
    if domain.pause_reason is PauseReason.MIGRATION:
        if view.elsewhere:
            return wait(Phase.PAUSED, f"a migration left it paused; {view.elsewhere}")
        note = "a migration outside vcl left it paused, and may have left it running elsewhere"
        return wait(Phase.PAUSED, f"{note}; when it runs nowhere, `virsh resume {view.name}` lets it go on")
    return wait(Phase.PAUSED, f"paused outside vcl; `vcl resume {view.name}` lets it go on")


def _runs(view: VmView) -> Decision:
    if view.seen.hung:
        return _destroy(Phase.FAILED, view.seen.hung)
    if view.seen.change:
        return Decision(step=Step.CHANGE, phase=Phase.RUNNING, message=view.seen.change)
    return wait(Phase.RUNNING, "", view.seen.change_at)


def leaves(view: VmView) -> bool:
    """Whether it is to run, and not here: an end of its run here is none of the guest's own."""
    wished = view.wanted.desired is not None and view.wanted.desired.wish is Wish.RUN
    return wished and (bool(view.wanted.leaving) or not view.bound_here)


def is_interrupted(view: VmView) -> bool:
    """Whether its run is to end here, and to go on elsewhere or later."""
    return leaves(view) or (view.wanted.desired is not None and view.wanted.desired.passing)


def _left_by_migration(domain: Observed, claim: Claim) -> bool:
    """Whether the hypervisor suspended it for a migration that is none of vcl's, or that vcl has not settled:
    the guest may run elsewhere, so it is never resumed here (SAFETY rule 17)."""
    return domain.pause_reason is PauseReason.MIGRATION and not claim.paused


def _stop(view: VmView, domain: Observed, claim: Claim, why: str) -> Decision:
    """Ask the guest, then, after its grace period, end it."""
    if view.wanted.desired is None:
        # A record that cannot be read says nothing: the guest goes on.
        return wait(Phase.UNKNOWN, "its record in the store cannot be read; the guest is left running")
    memory = view.memory
    force = view.wanted.desired.force or (view.wanted.intent.force and why == _RESTART)
    deleting = view.wanted.desired.wish is Wish.DELETED
    phase = Phase.TERMINATING if deleting else Phase.STOPPING
    at_once = force or view.wanted.grace <= 0
    # An end by force is not taken for a poweroff, and no run follows a deletion: neither waits for the store.
    mistakable = is_interrupted(view) or not (at_once or deleting)
    if mistakable and not (claim.cut_short or never_ran(domain) or view.here.unlearnt):
        return _cut_short(why)
    if at_once or never_ran(domain):
        return _destroy(phase, why)
    if _left_by_migration(domain, claim):
        return _destroy(phase, f"{why}; a migration outside vcl left the guest paused, so it cannot be asked")
    if memory.stop_since is None:
        if domain.phase is DomainPhase.PAUSED and domain.pause_reason is not PauseReason.IO_ERROR:
            return Decision(step=Step.RESUME, phase=phase, message="resumed so that it can power off")
        return Decision(step=Step.SHUTDOWN, phase=phase, message=why)
    left = memory.stop_since + view.wanted.grace - view.now
    if left <= 0:
        return _destroy(phase, f"the guest did not power off within {view.wanted.grace:.0f} s")
    if view.now - memory.stop_asked >= STOP_AGAIN and domain.phase is DomainPhase.RUNNING:
        return Decision(step=Step.SHUTDOWN, phase=phase, message=why)
    note = f"{why}; waiting for the guest to power off, {left:.0f} s left"
    return wait(phase, note, view.now + min(left, STOP_POLL))
