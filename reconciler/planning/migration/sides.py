"""What a host of a live migration is to do, from the record and what it has said itself so far.

Invariants (SAFETY rule 17): the call is made once, by a source that has committed `called` against the very
record that told it to; a copy is destroyed only when the record orders it; the target lets the guest in only
with an open record; only the source's copy goes on before the end, and only from a pause of this node's own.
"""

from __future__ import annotations

import math
from dataclasses import replace
from enum import StrEnum

from reconciler.planning.migration.resolving import look_of
from reconciler.resources.domains import DomainPhase, Gone, Observed, PauseReason
from reconciler.resources.migrations import (
    ENDED,
    CallResult,
    Look,
    MigrationPhase,
    MigrationRecord,
    MigrationSide,
    Progress,
)
from reconciler.resources.records import Claim

BRIEFLY = 0.05
"""Seconds that a guest may stand still at first."""
USUALLY = 0.3
"""The same for one that keeps changing its memory: what QEMU allows by itself."""
QUIET_PASSES = 5
"""How often the memory of a quiet guest is gone through at most, with a first pass of all of it."""
NOT_HERE = (Look.ABSENT, Look.LEFT)


class Duty(StrEnum):
    """Look: say what is there. LetIn: look, and say that the guest may come. Call: commit `called`, comparing
    the record, and only then call. Follow: let the guest stand still at its end for as long as `downtime`
    says. Abort: end the hypervisor's job. Destroy: end the copy that is here."""

    NOTHING = "Nothing"
    LOOK = "Look"
    LET_IN = "LetIn"
    CALL = "Call"
    FOLLOW = "Follow"
    ABORT = "Abort"
    DESTROY = "Destroy"


def duty(record: MigrationRecord, node: str, said: MigrationSide | None, *, busy: bool) -> Duty:
    """`said`: this node's side as the store has it, of an earlier session too. `busy`: its call has not
    returned, or the hypervisor has a job of it."""
    if record.phase in ENDED or record.phase is MigrationPhase.PENDING:
        return Duty.NOTHING
    if node in record.ends:
        return Duty.DESTROY
    if node == record.target:
        return Duty.LET_IN if record.phase is MigrationPhase.OPEN and not record.abort else Duty.LOOK
    if record.abort:  # in whatever phase: an older store need not know that the call was made
        return Duty.ABORT if busy else Duty.LOOK
    if record.phase is not MigrationPhase.RUNNING:
        return Duty.LOOK
    fresh = said is not None and said.id == record.id and not said.called
    if fresh and not record.hold:
        return Duty.CALL
    return Duty.FOLLOW if busy else Duty.LOOK


def downtime(record: MigrationRecord, progress: Progress | None) -> float:
    """Seconds that the guest may stand still while the last of its memory is copied. A quiet one soon needs
    no more than BRIEFLY, and one that is given more takes it: the hypervisor ends the copying as soon as the
    rest fits."""
    if record.hold:
        return math.inf
    return USUALLY if progress is not None and progress.passes > QUIET_PASSES else BRIEFLY


def goes_on(record: MigrationRecord, node: str, seen: Observed | Gone) -> bool:
    """Whether the guest here, which has no job, is resumed before the migration has ended: this node had
    paused it for want of contact. What the hypervisor suspended waits until both hosts were looked at."""
    if node != record.source or node in record.ends or isinstance(seen, Gone) or seen.uid != record.uid:
        return False
    return seen.phase is DomainPhase.PAUSED and seen.pause_reason is PauseReason.ISOLATED


def spared(record: MigrationRecord, claim: Claim, seen: Observed, source: MigrationSide | None) -> bool:
    """Whether the target's copy stays although the record orders its end: a person has let it run since, and
    the master decides anew when it is told."""
    if seen.phase is not DomainPhase.RUNNING or record.source in record.ends or claim.migration is None:
        return False
    return look_of(claim.migration, record.source, source) is not Look.RUNNING


def displaced(record: MigrationRecord, look: Look, seen: Observed | Gone) -> bool:
    """Whether another domain has the guest's name here: one of another UUID, or one with the guest's that has
    no mark and did not arrive, so was started by hand. It is left alone (rule 9), and no copy is beside it.
    `look`: the controller's."""
    return isinstance(seen, Observed) and seen.uid != record.uid and look in (*NOT_HERE, Look.RUNNING)


def counts_as(record: MigrationRecord, node: str, look: Look, seen: Observed | Gone) -> Look:
    """What the controller's look counts as, by what has the guest's name here just after it."""
    if displaced(record, look, seen):
        # On the source it may have the guest's disks: the claim stays there, and the agent tells.
        return Look.RUNNING if node == record.source else Look.ABSENT
    return look if isinstance(seen, Gone) == (look in NOT_HERE) else Look.UNKNOWN


def saying(
    record: MigrationRecord, said: MigrationSide | None, now: MigrationSide, result: CallResult
) -> MigrationSide:
    """What the node says next: `now` is what it sees, `result` what it heard of its call in this session.
    What it said once of the call stays, also when another session said it; so do the texts. Of a call whose
    end nobody heard, since vcld was restarted meanwhile, the hypervisor's own record does. In an
    outdated migration only a call of this session counts: what waits here may be of a later one."""
    left = now.look is Look.LEFT
    now = replace(now, look=Look.ABSENT) if left else now
    if said is None or said.id != record.id:
        return replace(now, result=result)
    if record.outdated:
        said = replace(said, called=now.called, result=CallResult.NONE, logged=False)
    known = result if result is not CallResult.NONE else said.result
    logged = said.logged or (known is CallResult.NONE and said.called and left)
    return replace(
        now,
        called=now.called or said.called,
        result=CallResult.SUCCEEDED if logged else known,
        logged=logged,
        offer=now.offer or said.offer,
        door=now.door or said.door,
        obstacle=now.obstacle or said.obstacle,
    )
