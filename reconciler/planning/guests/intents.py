"""What `vcl start|stop|restart|reset|pause|resume|retry` do to a VM's intent record.

Pure, so that the simulation and the API ask for the same thing. An intent never touches the manifest; a verb
is cleared by its opposite. Asking twice for the same thing changes nothing.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from reconciler.planning.placement.desired import Wish
from reconciler.resources.domains import Observed, PauseReason
from reconciler.resources.errors import ConflictError
from reconciler.resources.records import Claim, Intent
from reconciler.resources.virtualmachine import RunStrategy


class Verb(StrEnum):
    """What a person can ask of a VM."""

    START = "start"
    STOP = "stop"
    RESTART = "restart"
    RESET = "reset"
    PAUSE = "pause"
    RESUME = "resume"
    RETRY = "retry"


@dataclass(frozen=True, slots=True, kw_only=True)
class VerbRequest:
    """`id` is unique and names this request; `now` is wall-clock time; `force`: do not wait for the guest."""

    verb: Verb
    id: str
    now: str
    force: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """The VM as the verb finds it: `wish` and `why` are what `desired()` says before the verb; `kept`: its
    manifest is gone; `in_doubt`: no node has claimed it, and it may run all the same."""

    name: str
    strategy: RunStrategy
    wish: Wish
    why: str = ""
    kept: bool = False
    in_doubt: bool = False


def apply_verb(request: VerbRequest, target: Target, intent: Intent) -> Intent:
    """The intent after the verb; equal to `intent` when there is nothing to change.

    Raises ConflictError when the verb makes no sense now: the message says what does.
    """
    if target.wish is Wish.DELETED and request.verb is not Verb.RETRY:  # a purge may wait for that word
        raise ConflictError(
            f"virtualmachine '{target.name}' is being deleted",
            cure="wait for `vcl get vm` to show that it is gone, then apply its manifest again",
        )
    settles = target.in_doubt and request.verb is Verb.RETRY
    if target.kept and request.verb is not Verb.STOP and not settles:
        raise ConflictError(f"virtualmachine '{target.name}' cannot run: {target.why}")
    changed = _changed(request, target, intent)
    if target.in_doubt and not settles:
        # A new id is a person's word that it runs nowhere: `vcl start --all` does not mean that.
        changed = replace(changed, reset_failures=intent.reset_failures)
    if changed == intent:
        return intent
    return replace(changed, run_strategy=target.strategy.value, requested=request.now)


def is_empty(intent: Intent) -> bool:
    """Whether the record asks for nothing, so that its key can go."""
    return replace(intent, requested="", run_strategy=None) == Intent()


def still_to_do(intent: Intent, claim: Claim | None) -> tuple[Verb, ...]:
    """The requests that are carried out once, and that the guest has not had by its claim."""
    if claim is None or not (claim.node or claim.current):
        return ()
    once = (Verb.RESTART, Verb.RESET, Verb.RESUME)
    return tuple(verb for verb in once if getattr(intent, verb) not in (None, getattr(claim, verb)))


def withdrawn(intent: Intent) -> Intent:
    """Without such requests. The start that comes with a restart stays: the guest may be powering off."""
    return replace(intent, restart=None, reset=None, resume=None)


def overtaken(intent: Intent, domain: Observed, *, older: bool) -> tuple[Verb, ...]:
    """The requests that would hold this guest up, and that a later word may have ended: those of an `older`
    store, and a stop that no verb has written, but a host's list of stopped VMs."""
    stop = intent.run == "Stop" and (older or intent.run_strategy is None)
    pause = intent.paused and older and domain.pause_reason in (PauseReason.NONE, PauseReason.ISOLATED)
    return (Verb.STOP,) * stop + (Verb.PAUSE,) * pause


def going_on(intent: Intent, dropped: tuple[Verb, ...], strategy: RunStrategy, start: VerbRequest) -> Intent:
    """Without these requests, for a guest that is found running. With Manual somebody has started it, though
    the store may not know: `start` stands for that."""
    if Verb.STOP in dropped:
        intent = replace(intent, run=None, force=False)
    if Verb.PAUSE in dropped:
        intent = replace(intent, paused=False)
    asked = intent.run is not None and intent.run_strategy in (None, strategy)
    if strategy is not RunStrategy.MANUAL or asked:
        return intent
    return replace(intent, run="Start", start=start.id, run_strategy=strategy.value, requested=start.now)


def honoured(intent: Intent, former: Claim | None) -> Intent:
    """The requests that a guest which is taken over is done with; `former`: its claim. Where no claim
    tells, all are: a reset too many is worse than one that must be asked again."""
    if former is None or not (former.node or former.current):
        return intent
    # The start that comes with a restart is for the run after this one.
    start = intent.start if intent.restart in (None, former.restart) else None
    return replace(intent, start=start, restart=former.restart, reset=former.reset, resume=former.resume)


def _changed(request: VerbRequest, target: Target, intent: Intent) -> Intent:
    match request.verb:
        case Verb.START:
            return _started(request, target, intent)
        case Verb.STOP:
            force = request.force or (intent.run == "Stop" and intent.force)
            return replace(withdrawn(intent), run="Stop", start=None, paused=False, force=force)
        case Verb.RESTART:
            _require_running(request.verb, target)
            return replace(
                _run(request, target, intent),
                restart=request.id,
                reset=None,
                resume=None,
                paused=False,
                force=request.force,
                reset_failures=request.id,
            )
        case Verb.RESET:
            _require_running(request.verb, target)
            if intent.paused:
                raise ConflictError(
                    f"virtualmachine '{target.name}' is paused by `vcl pause`, so it cannot be reset",
                    cure=f"`vcl resume {target.name}` first, or `vcl restart --force {target.name}`",
                )
            return replace(intent, reset=request.id)
        case Verb.PAUSE:
            _require_running(request.verb, target)
            return replace(intent, paused=True, resume=None)
        case Verb.RESUME:
            # Somebody may have suspended it outside vcl: nobody here can know.
            asked = request.id if target.wish is Wish.RUN else None
            return replace(intent, paused=False, resume=asked)
        case Verb.RETRY:
            return replace(intent, reset_failures=request.id)


def _started(request: VerbRequest, target: Target, intent: Intent) -> Intent:
    """A VM that is to run already is not given a second run for when this one ends; a start always means
    "now", so failures are forgotten."""
    if target.wish is Wish.RUN:
        return replace(intent, reset_failures=request.id)
    return replace(_run(request, target, intent), force=False, reset_failures=request.id)


def _run(request: VerbRequest, target: Target, intent: Intent) -> Intent:
    """One more run: with Always the manifest asks for it, else the intent has to."""
    if target.strategy is RunStrategy.ALWAYS:
        return replace(intent, run=None, start=None)
    return replace(intent, run="Start", start=request.id)


def _require_running(verb: Verb, target: Target) -> None:
    if target.wish is Wish.RUN:
        return
    why = f" ({target.why})" if target.why else ""
    raise ConflictError(
        f"virtualmachine '{target.name}' is not to run{why}, so there is nothing to {verb}",
        cure=f"`vcl start {target.name}` starts it",
    )
