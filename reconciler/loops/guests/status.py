"""What the agent reports of a VM: its phase, why, and what the guest tells of itself."""

from __future__ import annotations

import logging

from reconciler.loops.guests.failures import changes
from reconciler.loops.guests.steps.changes import possible_changes
from reconciler.loops.host.context import NodeContext, VmState
from reconciler.loops.placement.input import cannot_migrate
from reconciler.planning.guests.live_changes import obstacles, under_way
from reconciler.planning.guests.restart import never_taken, pending_fields
from reconciler.planning.guests.view import Decision, VmView
from reconciler.resources import keys
from reconciler.resources.domains import DomainPhase, Observed
from reconciler.resources.errors import InvalidInput
from reconciler.resources.kinds import Kind
from reconciler.resources.records import dump
from reconciler.resources.status import (
    Condition,
    ConditionStatus,
    ConditionType,
    Phase,
    VmNodeStatus,
    merge_conditions,
)
from reconciler.resources.transactions import Committed
from reconciler.resources.virtualmachine import VirtualMachineSpec

log = logging.getLogger(__name__)

SOON = 5.0
"""Seconds of work before which its rate says nothing."""


async def write_status(
    context: NodeContext, view: VmView, state: VmState, decision: Decision, vm: VirtualMachineSpec | None
) -> bool:
    """Tell what has changed; False when the store refused, and it is to be told again. Raises StoreError."""
    name, status = view.name, _build(context, view, state, decision, vm)
    if status is None or view.here.lost or view.here.held:
        return True
    if status == state.written and not _is_written_over(view):
        return True
    if state.written is None or state.written.phase != status.phase:
        before = state.written.phase if state.written is not None else "new"
        log.info("vm %s: %s -> %s%s", name, before, status.phase, because(status.message))
    # Only beside the spec it is about: a status that comes after the deletion's end would stay for ever.
    spec = keys.spec(Kind.VIRTUAL_MACHINE, name)
    revision = context.views.cache.revision_of(spec)
    if not revision:
        return True
    failed = changes(context, name, state, status.uid, view.wanted.intent.reset_failures)
    result = await context.writer.commit(
        puts={keys.node_status(Kind.VIRTUAL_MACHINE, name): dump(status), **failed.puts},
        deletes=failed.deletes,
        compares={spec: revision},
        guards=(keys.SCHEMA, keys.session(context.node)),
        wait=False,
    )
    if isinstance(result, Committed):
        state.written = status
    return isinstance(result, Committed)


def _build(
    context: NodeContext, view: VmView, state: VmState, decision: Decision, vm: VirtualMachineSpec | None
) -> VmNodeStatus | None:
    """The status to report now, or None when this node has nothing to say about the VM."""
    phase = decision.phase
    if phase is None and state.failures.count and _concerns(view):
        phase = Phase.FAILED
    if phase is None:
        return None
    running = phase in (Phase.RUNNING, Phase.PAUSED, Phase.MIGRATING)
    previous = state.written
    claim, domain = view.claim, view.seen.observed
    pending, notes = _differences(context, view, vm, state, phase) if running else ((), ())
    message = _message(state, decision, phase, notes)
    conditions = _conditions(view, state, phase, message, pending)
    if running and vm is not None:
        why_not = cannot_migrate(context.views, view.name, vm, context.migrates)
        conditions = (*conditions, _movable(why_not, view.wanted.generation))
    old = previous.conditions if previous is not None else ()
    return VmNodeStatus(
        uid=view.wanted.uid or (claim.uid if claim is not None else ""),
        node=context.node,
        phase=phase,
        message=message,
        observed_generation=view.wanted.generation,
        running_generation=claim.generation if claim is not None and running else 0,
        start_time=state.start_time if running else None,
        restarts=state.restarts,
        ip_addresses=state.guest.ip_addresses if running else (),
        vnc=state.guest.vnc if running else None,
        virtualization=domain.virtualization or None if isinstance(domain, Observed) else None,
        last_exit=state.last_exit,
        progress=_progress(state, context.clock.monotonic()),
        disks=state.disks if running else (),
        failures=state.failures,
        conditions=merge_conditions(old, conditions, context.clock.wall()),
    )


def _progress(state: VmState, now: float) -> str | None:
    if state.progress is None:
        return None
    return progress_words(state.progress, now - state.making_since if state.making_since is not None else 0.0)


def progress_words(share: float, seconds: float) -> str:
    """How much is made after so many seconds, and how long the rest takes, once the rate tells."""
    left = f", {seconds * (1 - share) / share:.0f} s left" if 0 < share < 1 and seconds >= SOON else ""
    return f"{share:.0%}{left}"


def _is_written_over(view: VmView) -> bool:
    """Whether another node has had the last word, which is the owner's, or else the bound node's."""
    owner = view.claim.node if view.claim is not None else ""
    speaker = owner or (view.binding.node if view.binding is not None else "")
    return speaker == view.here.node and view.reported_by not in ("", speaker)


def _concerns(view: VmView) -> bool:
    bound = view.binding is not None and view.binding.node == view.here.node
    return bound or (view.claim is not None and view.claim.node == view.here.node)


def _message(state: VmState, decision: Decision, phase: Phase, notes: tuple[str, ...]) -> str:
    if phase is Phase.FAILED and not decision.message:
        failures = state.failures
        times = f" ({failures.count} times)" if failures.count > 1 else ""
        return f"{failures.message}{times}; tried again at {failures.retry_time}"
    if phase is Phase.RUNNING:
        return "; ".join((*state.notes, *notes))
    return "; ".join((decision.message, *notes)) if phase is Phase.PAUSED else decision.message


def _differences(
    context: NodeContext, view: VmView, vm: VirtualMachineSpec | None, state: VmState, phase: Phase
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Of the spec that it was started with and the wanted one: the fields that wait for a restart, and in
    words what waits, why, and what never comes."""
    try:
        started = context.views.started_with(view.name, view.wanted.uid)
    except InvalidInput as error:
        return (f"spec (what it was started with cannot be read: {error.message})",), ()
    if vm is None or started is None or view.claim is None:
        return (), ()
    possible = possible_changes(context, view.name, view.claim, vm)
    coming, hindered = under_way(possible, state.tries), obstacles(possible, state.tries)
    different = pending_fields(started, vm)
    pending = tuple(field for field in different if field not in coming)
    waiting = [field for field in pending if field not in hindered]
    later = [field for field in different if field in coming] if phase is Phase.PAUSED else []
    notes = [f"{', '.join(later)} changed: comes when the guest goes on"] if later else []
    notes += [f"{', '.join(waiting)} changed: takes effect at the next restart"] if waiting else []
    notes += [f"{field} {hindered[field]}" for field in sorted(hindered) if _shown(field, pending, view)]
    return pending, (*notes, *never_taken(started, vm))


def _shown(field: str, pending: tuple[str, ...], view: VmView) -> bool:
    """A disk that is being taken away while it is wanted again differs from nothing."""
    return field in pending or (view.claim is not None and view.claim.plugging is not None)


def _conditions(
    view: VmView, state: VmState, phase: Phase, message: str, pending: tuple[str, ...]
) -> tuple[Condition, ...]:
    found = [_ready(view, phase, message)]
    agent = state.guest.agent_connected
    if phase is Phase.RUNNING and agent is not None:
        found.append(
            Condition(
                type=ConditionType.AGENT_CONNECTED,
                status=ConditionStatus.TRUE if agent else ConditionStatus.FALSE,
                reason="AgentAnswers" if agent else "NoAgent",
                message="" if agent else "no guest agent answers; is qemu-guest-agent installed?",
                observed_generation=view.wanted.generation,
            )
        )
    if pending:
        found.append(
            Condition(
                type=ConditionType.RESTART_REQUIRED,
                status=ConditionStatus.TRUE,
                reason="SpecChanged",
                message=", ".join(pending),
                observed_generation=view.wanted.generation,
            )
        )
    if state.failures.count:
        found.append(
            Condition(
                type=ConditionType.FAILED_ON_NODE,
                status=ConditionStatus.TRUE,
                reason=state.failures.reason,
                message=f"{state.failures.message} ({state.failures.count} in a row)",
                observed_generation=view.wanted.generation,
            )
        )
    if state.failures.reason == "ImageInUse" and phase not in (Phase.RUNNING, Phase.PAUSED, Phase.MIGRATING):
        found.append(
            Condition(
                type=ConditionType.IMAGE_IN_USE,
                status=ConditionStatus.TRUE,
                reason="ImageInUse",
                message=state.failures.message,
                observed_generation=view.wanted.generation,
            )
        )
    return tuple(found)


def _movable(why_not: str, generation: int) -> Condition:
    """LiveMigratable: whether it could be moved while it runs, as far as its own records say."""
    return Condition(
        type=ConditionType.LIVE_MIGRATABLE,
        status=ConditionStatus.FALSE if why_not else ConditionStatus.TRUE,
        reason="CannotMigrate" if why_not else "CanMigrate",
        message=why_not,
        observed_generation=generation,
    )


def _ready(view: VmView, phase: Phase, message: str) -> Condition:
    """Ready: the guest's CPUs run. Whether its services answer is the user's own check."""
    runs = isinstance(view.seen.observed, Observed) and view.seen.observed.phase is DomainPhase.RUNNING
    ready = phase in (Phase.RUNNING, Phase.MIGRATING) and runs
    status = ConditionStatus.TRUE if ready else ConditionStatus.FALSE
    if phase is Phase.UNKNOWN:
        status = ConditionStatus.UNKNOWN
    return Condition(
        type=ConditionType.READY,
        status=status,
        reason=phase.value,
        message="" if ready else message,
        observed_generation=view.wanted.generation,
    )


def because(message: str) -> str:
    """The end of a line of the log."""
    return f": {message}" if message else ""
