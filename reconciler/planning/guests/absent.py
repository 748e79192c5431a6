"""The agent's decision for a VM that has no domain on this node: how its claim is taken and given up, and
what comes before a start. The invariants are those of lifecycle.py."""

from __future__ import annotations

from reconciler.planning.guests.view import Decision, Prepared, Step, VmView, wait
from reconciler.planning.placement.desired import Wish
from reconciler.resources.errors import ImageInUse
from reconciler.resources.records import Claim, ClaimPhase
from reconciler.resources.status import Phase

LOOK_AGAIN = 2.0
"""Seconds between looks at what depends on who is heard."""


def absent_claimed(view: VmView) -> Decision:
    """The claim is ours and the domain is proven gone."""
    claim, memory = view.claim, view.memory
    assert claim is not None
    if memory.provisioning:
        if view.runs_here:
            return wait(Phase.PROVISIONING, "making its disks", view.now + 5.0)
        # The claim is kept until nothing writes to the new images any more.
        return Decision(step=Step.CANCEL, phase=None, message=view.stop_reason)
    if view.here.lost:
        return wait(None, "this node was fenced; the master, or this node's next session, empties the claim")
    if claim.migration is not None:
        return wait(None)  # this host was proven gone from it, and the target may have the guest
    if view.seen.lingering:
        # A killed QEMU's last write may still be under way: only the storage can say that it never arrives.
        return Decision(
            step=Step.CUT_OFF, phase=None, message=f"cutting off {', '.join(view.seen.lingering)}"
        )
    if claim.phase is ClaimPhase.RUNNING:
        return Decision(step=Step.RELEASE, phase=None, message="the domain is gone")
    if claim.uid != view.wanted.uid or _other_controller(view, claim):
        return Decision(step=Step.RELEASE, phase=None, message="it was claimed for an earlier spec")
    if _purges(view):
        if why := view.elsewhere or view.unseen:
            return Decision(step=Step.RELEASE, phase=None, message=why)
        if _purge_failed(view):
            # Under the claim nobody could unlock its images, and the node could not be drained.
            return Decision(step=Step.RELEASE, phase=None, message="its purge has failed")
        return Decision(step=Step.PURGE, phase=Phase.TERMINATING, message="trashing its images")
    if not view.runs_here:
        return Decision(step=Step.RELEASE, phase=None, message=view.stop_reason)
    if view.wanted.outgrown:
        return Decision(step=Step.RELEASE, phase=None, message=_to_be_judged(view))
    if view.elsewhere:
        return Decision(step=Step.RELEASE, phase=None, message=view.elsewhere)
    if view.now < memory.retry_at:
        return _after_failure(view)
    prepared = _prepared(view)
    if prepared is None:
        return Decision(step=Step.PREPARE, phase=Phase.PROVISIONING, message="looking at its disks")
    if view.unseen:
        return Decision(step=Step.RELEASE, phase=None, message=view.unseen)
    if prepared.missing:
        return Decision(step=Step.PROVISION, phase=Phase.PROVISIONING, message="making its disks")
    if not view.claim_is_for_start or set(prepared.identities) != set(claim.disks):
        return Decision(step=Step.EXTEND, phase=Phase.STARTING, message="claiming its disks")
    return Decision(step=Step.CREATE, phase=Phase.STARTING, message="starting")


def _after_failure(view: VmView) -> Decision:
    """Until the next try of a start the claim stays, since a call to a pool may be carried out after its
    deadline; unless it is in the way."""
    if view.failures.given_up:
        return Decision(step=Step.RELEASE, phase=None, message="it failed here too often")
    if view.failures.reason == ImageInUse.reason:
        # Under the claim nobody could unlock the image, and two VMs could each hold what the other needs.
        return Decision(step=Step.RELEASE, phase=None, message="somebody else has its image")
    return wait(None, "", view.memory.retry_at)


def _purges(view: VmView) -> bool:
    """Whether its images are still to be put aside. A fenced node leaves that to another: its claims may be
    taken at any moment."""
    deleting = view.wanted.desired is not None and view.wanted.desired.wish is Wish.DELETED
    done = view.claim is not None and view.claim.purged
    return deleting and view.wanted.purge and not done and not view.here.fenced


def _purge_failed(view: VmView) -> bool:
    """Whether the next try is not due yet."""
    return view.memory.failed is Step.PURGE and view.now < view.memory.retry_at


def _prepared(view: VmView) -> Prepared | None:
    """What was found for this very spec."""
    found = view.memory.prepared
    same = found is not None and (found.uid, found.generation) == (view.wanted.uid, view.wanted.generation)
    return found if same else None


def _other_controller(view: VmView, claim: Claim) -> bool:
    """Whether the spec names another controller than the one that the claim was made for."""
    return bool(claim.controller and view.wanted.controller) and claim.controller != view.wanted.controller


def absent_unclaimed(view: VmView) -> Decision:
    """Not running here, and not ours: claim it when it is bound to this node."""
    if view.claim is not None and view.claim.node:
        return wait(None)
    desired = view.wanted.desired
    if desired is None or not view.bound_here:
        return wait(_resting_phase(view) if _last_here(view) else None, desired.reason if desired else "")
    if view.elsewhere and (_purges(view) or view.runs_here):
        return wait(Phase.UNKNOWN, view.elsewhere, view.now + LOOK_AGAIN)
    if _purges(view):
        if view.unseen:
            return wait(Phase.UNKNOWN, view.unseen, view.now + LOOK_AGAIN)
        if _purge_failed(view):
            return wait(None, "", view.memory.retry_at)
        return Decision(step=Step.CLAIM, phase=Phase.TERMINATING, message="claiming it to trash its images")
    if desired.wish is Wish.RUN and view.wanted.leaving:
        return wait(Phase.PENDING, view.wanted.leaving)
    if not view.runs_here:
        return wait(_resting_phase(view), desired.reason)
    if view.wanted.outgrown:
        return wait(Phase.PENDING, _to_be_judged(view))
    if view.now < view.memory.retry_at:
        return wait(None, "", view.memory.retry_at)
    if _prepared(view) is None:
        return Decision(step=Step.PREPARE, phase=Phase.PROVISIONING, message="looking at its disks")
    if view.unseen:
        return wait(Phase.UNKNOWN, view.unseen, view.now + LOOK_AGAIN)
    return Decision(step=Step.CLAIM, phase=Phase.PROVISIONING, message="claiming it")


def _to_be_judged(view: VmView) -> str:
    return (
        f"its manifest has changed since it was placed on {view.here.node}: it waits for the master to look "
        "whether it still fits there (`vcl cluster status` tells who is master)"
    )


def _last_here(view: VmView) -> bool:
    """Whether this node was the last to run it, so that its status is this node's to write."""
    emptied = view.claim is not None and not view.claim.node and view.claim.uid == view.wanted.uid
    return emptied and view.reported_by == view.here.node


def _resting_phase(view: VmView) -> Phase | None:
    if view.wanted.desired is None:
        return None
    match view.wanted.desired.wish:
        case Wish.DELETED:
            return Phase.TERMINATING
        case Wish.STOP:
            return Phase.STOPPED
        case Wish.RUN:
            return None
