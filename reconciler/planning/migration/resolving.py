"""How a live migration ends once its source is done: which copy goes on, and whose the claim is.

Invariants (SAFETY rules 5 and 17):
* The target's copy arrives paused, and runs only after the claim is the target's alone. That needs the source
  to be proven gone, and its call to have succeeded: a source that ran on has written what the target's memory
  does not know. So while the source exists it wins, and the target's copy is ended.
* If the source has not called, what is paused on it is another migration's doing, and stays so; unless it
  runs there, a guest that is on the target got there otherwise, and goes on.
* What runs on the target is a person's doing, and has written since the source stood still. It is ended only
  for a source that runs too. A source that is paused is not resumed, also not when that guest has moved on.
* Both hosts are looked at after the source is done: a look counts only if it names the phase Resolving.
* A claim with two nodes is emptied only with proof for both. What is not known is waited for. That neither
  has the guest says nothing of a third host, to which a person may have moved it meanwhile.
"""

from __future__ import annotations

from dataclasses import replace

from reconciler.planning.claims import lingering, vacated
from reconciler.planning.migration.facts import (
    End,
    Facts,
    Settle,
    Step,
    Wait,
)
from reconciler.resources.domains import ExitReason
from reconciler.resources.images import is_network_client
from reconciler.resources.migrations import (
    CallResult,
    ClaimMigration,
    Look,
    MigrationPhase,
    MigrationSide,
)
from reconciler.resources.records import Claim

FOUND_GONE = frozenset({Look.ABSENT, Look.DEAD})
NEVER_RAN = frozenset({Look.INCOMING, Look.READY})


def look_of(moving: ClaimMigration, node: str, side: MigrationSide | None) -> Look:
    """What is known of a host now that the source is done. Looks from before that say nothing."""
    if node in moving.gone:
        return Look.DEAD
    if side is None or side.phase is not MigrationPhase.RESOLVING or side.busy:
        return Look.UNKNOWN
    return side.look


def resolve(
    facts: Facts,
    claim: Claim,
    moving: ClaimMigration,
    source: MigrationSide | None,
    target: MigrationSide | None,
) -> Step:
    """Which copies are to be ended, and then whose the claim is."""
    here, there = look_of(moving, moving.source, source), look_of(moving, moving.target, target)
    if Look.UNKNOWN in (here, there):
        blind = [n for n, look in ((moving.source, here), (moving.target, there)) if look is Look.UNKNOWN]
        why = "".join(f"; {side.node}: {side.doubt}" for side in (source, target) if side and side.doubt)
        return Wait(
            reason=f"waiting for node {' and node '.join(blind)} to say what it has of the guest{why}"
        )
    called = source is not None and source.called
    moved = here is not Look.RUNNING and (there is Look.RUNNING or (source is not None and not called))
    foreign = facts.record.outdated or moved
    left = _left_over(moving, here, there, heard=_heard(facts), foreign=foreign)
    if left:
        ordered = set(left) <= set(facts.record.ends)
        words = f"waiting for the copy on node {' and node '.join(left)} to be ended"
        return Wait(reason=words) if ordered else End(nodes=left)
    went_on = _went_on(facts, target)
    if here not in FOUND_GONE:
        words, lost = _kept_words(facts, source), there is Look.DEAD
        if here is Look.PAUSED and (there is Look.RUNNING or went_on):
            words = (
                f"it was let run on node {moving.target}, so the paused copy is older than its disks: "
                f"end that with `virsh destroy {facts.record.vm}` on {moving.source}"
            )
        ours = called and there in FOUND_GONE and not went_on
        stays = kept(claim, resume=here is Look.PAUSED and ours)
        return Settle(claim=stays, phase=_unsuccessful(facts), message=words, retry=lost)
    if there not in FOUND_GONE and target is not None:
        words = f"it runs on node {moving.target}"
        goes = passed(claim, target, resume=there is Look.READY)
        return Settle(claim=goes, phase=MigrationPhase.SUCCEEDED, message=words)
    exit = ExitReason.MIGRATED if went_on else _gone_on(facts, claim, source)
    then = "another migration has taken it" if exit is ExitReason.MIGRATED else "it is started again"
    words = f"neither node {moving.source} nor node {moving.target} has it any more: {then}"
    return Settle(claim=nobodys(claim, exit, source, target), phase=MigrationPhase.FAILED, message=words)


def _went_on(facts: Facts, target: MigrationSide | None) -> bool:
    """Whether a person has migrated the target's copy on. Without a sign that there was one, what the target
    tells is of an earlier stay."""
    if target is None or target.exit != ExitReason.MIGRATED:
        return False
    return _heard(facts) or bool(target.clients)


def _gone_on(facts: Facts, claim: Claim, source: MigrationSide | None) -> ExitReason | None:
    """How the source's copy has ended, if the guest may go on on a third host. The hypervisor's record does
    not say to which host: without a whole copy on the target, it may be of a person's migration. In an older
    store such a copy was ended, and the migration was likely this one."""
    ends = facts.record.ends
    if source is None or (_heard(facts) and not source.logged) or source.node in ends:
        return None
    if source.exit == ExitReason.MIGRATED:
        return ExitReason.VANISHED if ends and facts.record.outdated else ExitReason.MIGRATED
    return (
        ExitReason.VANISHED if (source.exit, source.boot_id) == (ExitReason.UNKNOWN, claim.boot_id) else None
    )


def _left_over(
    moving: ClaimMigration, here: Look, there: Look, *, heard: bool, foreign: bool
) -> tuple[str, ...]:
    """Whose copies are to be ended before it can be settled. `foreign`: none need be of its making."""
    both = ((moving.source, here), (moving.target, there))
    if Look.BROKEN in (here, there):
        return tuple(node for node, look in both if look not in FOUND_GONE)
    if here in FOUND_GONE and there is Look.READY and heard:
        return ()
    if foreign:
        return tuple(node for node, look in both if look in NEVER_RAN)
    return () if there in FOUND_GONE else (moving.target,)


def _unsuccessful(facts: Facts) -> MigrationPhase:
    return MigrationPhase.CANCELLED if facts.record.abort and facts.leaving else MigrationPhase.FAILED


def _kept_words(facts: Facts, source: MigrationSide | None) -> str:
    if source is not None and source.displaced:
        return f"another domain has taken its place on node {source.node}"
    said = source.obstacle if source is not None else ""
    why = facts.record.abort or said or "the copying failed"
    return f"{why}; it goes on where it was, on node {facts.record.source}"


def kept(claim: Claim, *, resume: bool) -> Claim:
    """The source's alone again. What the migration suspended is resumed: `paused` says that the pause is
    ours, and nobody else's pause is."""
    return replace(claim, migration=None, paused=claim.paused or resume)


def passed(claim: Claim, target: MigrationSide, *, resume: bool) -> Claim:
    """The target's alone. `resume`: its copy is paused by our order; the clients are in before. One that has
    run may have other images: without its process in the claim, its node takes it over with those."""
    return replace(
        claim,
        node=target.node,
        machine=target.machine,
        boot_id=target.boot_id,
        session=target.session,
        clients=tuple(each for each in target.clients if resume or is_network_client(each)),
        former_clients=lingering(claim),
        migration=None,
        paused=resume,
    )


def nobodys(
    claim: Claim, exit: ExitReason | None, source: MigrationSide | None, target: MigrationSide | None
) -> Claim:
    """Emptied with proof for both. `exit`: of one that may go on elsewhere."""
    seen = tuple(client for side in (source, target) if side is not None for client in side.clients)
    left = vacated(replace(claim, clients=claim.clients + seen), str(exit) if exit else None)
    return replace(left, controller=claim.controller)


def _heard(facts: Facts) -> bool:
    """Whether the source heard that its copy had ended with the call: that stays true whatever comes."""
    side = facts.sides.get(facts.record.source)
    return side is not None and side.id == facts.record.id and side.result is CallResult.SUCCEEDED
