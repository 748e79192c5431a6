"""What is left of a claim when its domain is proven gone."""

from __future__ import annotations

from dataclasses import replace

from reconciler.planning.claims import vacated
from reconciler.planning.guests.lifecycle import is_interrupted
from reconciler.planning.guests.view import VmView
from reconciler.resources.domains import ExitReason
from reconciler.resources.records import Claim, ClaimPhase


def is_cut_short(view: VmView, claim: Claim) -> bool:
    """Whether vcl has told this run to end, for a reason that may pass."""
    return claim.cut_short or view.seen.cut_short


def emptied(view: VmView, claim: Claim, exit: str | None, *, told: bool) -> Claim:
    """`exit`: how the last run has ended; `told`: this daemon has told the guest to."""
    ran = claim.phase is ClaimPhase.RUNNING
    # A run that goes on elsewhere, or later, is not over: as it ends here it says nothing about the next.
    over = ran and not (is_cut_short(view, claim) or is_interrupted(view))
    asked = ran and (told or not over or not view.runs_here)
    left = vacated(
        replace(claim, cut_short=is_cut_short(view, claim)),
        None if asked and exit == ExitReason.SHUTDOWN else exit,
    )
    return replace(left, start=claim.start if over else None)
