"""What stays of a claim, whoever empties it: its node, a fencing or a migration."""

from __future__ import annotations

from reconciler.resources.domains import ExitReason
from reconciler.resources.images import is_network_client
from reconciler.resources.records import Claim, ClaimPhase

MAY_GO_ON = frozenset({ExitReason.MIGRATED, ExitReason.VANISHED})
"""How a run ends on a host while the guest runs on another, or may."""


def vacated(claim: Claim, exit: str | None) -> Claim:
    """Nobody's, and with a start that was asked for still to be honoured. `exit`: how its run has ended."""
    return Claim(
        uid=claim.uid,
        former_clients=lingering(claim),
        former_disks=claim.disks if exit in MAY_GO_ON else (),
        cut_short=exit in MAY_GO_ON and claim.cut_short,
        generation=claim.generation,
        restart=claim.restart,
        reset=claim.reset,
        resume=claim.resume,
        current=claim.phase is ClaimPhase.RUNNING,
        exit=exit,
        purged=claim.purged,
    )


def lingering(claim: Claim) -> tuple[str, ...]:
    """A local process is proven gone with its domain; a network client may linger (SAFETY rule 8)."""
    return tuple(sorted({c for c in (*claim.former_clients, *claim.clients) if is_network_client(c)}))
