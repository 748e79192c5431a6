"""What is left of a claim when its domain is proven gone."""

from __future__ import annotations

from reconciler.planning.guests.lifecycle import is_interrupted
from reconciler.planning.guests.view import VmView
from reconciler.planning.guests.whereabouts import MAY_GO_ON
from reconciler.resources.domains import ExitReason
from reconciler.resources.images import is_network_client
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
    # A local process is proven gone with its domain; a network client may linger (SAFETY rule 8).
    lingering = {c for c in (*claim.former_clients, *claim.clients) if is_network_client(c)}
    current = ran and exit in MAY_GO_ON
    return Claim(
        uid=claim.uid,
        former_clients=tuple(sorted(lingering)),
        former_disks=claim.disks if exit in MAY_GO_ON else (),
        cut_short=exit in MAY_GO_ON and is_cut_short(view, claim),
        generation=claim.generation,
        start=claim.start if over else None,
        restart=claim.restart,
        reset=claim.reset if current else None,
        resume=claim.resume if current else None,
        current=current,
        exit=None if asked and exit == ExitReason.SHUTDOWN else exit,
        purged=claim.purged,
    )
