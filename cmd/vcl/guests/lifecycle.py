"""What start, stop, restart, reset, pause, resume and retry share: ask for each VM, go on past failures.

Invariant: of VMs of different priority the more important ones are started first and stopped last; with
`--wait` those of one priority are done before the next are asked. When the time is up no more are asked: a
database is not stopped under the one application that hangs.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Annotated, Any

import typer

from reconciler.resources.errors import VclError
from reconciler.resources.kinds import Kind, info_for
from vcl.api.client import Client, is_not_found
from vcl.api.fetching import missing
from vcl.api.session import UsageError, complain, connect
from vcl.api.targets import vm_names
from vcl.printing.durations import parse_duration
from vcl.printing.progress import Progress
from vcl.printing.waiting import Goal, deadline, is_gone, look, phase_is, status_of, wait_for_all

VM = info_for(Kind.VIRTUAL_MACHINE)

Names = Annotated[list[str] | None, typer.Argument(metavar="NAME...")]
Selector = Annotated[str, typer.Option("-l", "--selector", help="Those with labels: a=b,c!=d,e in (f,g),!h")]
Everything = Annotated[bool, typer.Option("--all", help="Every virtual machine")]
Wait = Annotated[bool, typer.Option("--wait", help="Return when it is done")]
Timeout = Annotated[str, typer.Option("--timeout", help="How long to --wait: 30s, 5m; negative: for ever")]
Force = Annotated[bool, typer.Option("--force", help="Pull the plug: do not ask the guest to shut down")]

ANEW = ("restart", "reset")
"""Verbs that a VM's claim shows as honoured, by the id of the request."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Verb:
    """`asked` and `done` are what is printed; `phases` are where the VM ends up. `ends`: it takes VMs away,
    so the least important ones go first."""

    name: str
    asked: str
    done: str
    phases: tuple[str, ...]
    ends: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Which:
    """The VMs that the command line means."""

    words: Sequence[str] | None
    selector: str = ""
    all: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class How:
    """Whether to wait, for how long (a duration as written), and whether to be rude."""

    wait: bool = False
    timeout: str = "2m"
    force: bool | None = None


def perform(ctx: typer.Context, verb: Verb, which: Which, how: How) -> int:
    """Ask the daemon for each VM, then wait for all of them. Returns the exit code."""
    client = connect(ctx)
    until = deadline(parse_duration(how.timeout))
    waves = _waves(client, verb, which)
    total = sum(len(wave) for wave in waves)
    progress = Progress(total)
    failed = False
    for number, wave in enumerate(waves):
        if how.wait and number and time.monotonic() >= until:
            complain(_not_asked(verb, [name for later in waves[number:] for name in later]))
            return 1
        goals: dict[str, Goal] = {}
        for name in wave:
            try:
                goals[name], outcome = _ask(client, verb, name, how)
                progress.clear()
                print(f"{VM.singular}/{name} {outcome}", flush=True)
            except VclError as error:
                progress.end(name)
                complain(missing(VM, name) if is_not_found(error) else error)
                failed = True
        if how.wait and not _awaited(client, verb, goals, until, progress):
            failed = True
    return 1 if failed else 0


def _not_asked(verb: Verb, names: Sequence[str]) -> VclError:
    told = ", ".join(f"{VM.singular}/{name}" for name in names)
    return VclError(
        f"time is up, so these were not asked to {verb.name}: {told}",
        cure=f"see to those before them and run 'vcl {verb.name}' again, or wait longer with --timeout",
    )


def _awaited(client: Client, verb: Verb, goals: Mapping[str, Goal], until: float, progress: Progress) -> bool:
    """Wait for all, and say of each how it ended; whether all did well."""
    well = True
    for name, error in wait_for_all(client, VM, goals, until, progress):
        progress.end(f"{VM.singular}/{name}")
        if error is None:
            print(f"{VM.singular}/{name} {_done(client, verb, name, goals[name])}", flush=True)
        else:
            complain(error)
            well = False
    return well


def _done(client: Client, verb: Verb, name: str, goal: Goal) -> str:
    """What to say of a VM that has reached its goal."""
    if goal is is_gone:
        return "deleted"
    return "stopped" if verb.name == "retry" and phase_is("Stopped")(look(client, VM, name)) else verb.done


def _ask(client: Client, verb: Verb, name: str, how: How) -> tuple[Goal, str]:
    """What to wait for, and what to say of the VM now."""
    anew = verb.name in ANEW
    before = _honoured(look(client, VM, name), verb) if anew else None
    answer = client.verb(name, verb.name, {} if how.force is None else {"force": how.force})
    outcome, reached = _outcome(verb, status_of(answer)), phase_is(*verb.phases)
    if verb.name == "retry" and status_of(answer).get("phase") == "Terminating":
        return is_gone, outcome
    if not anew:
        return reached, outcome

    def done_anew(item: Any) -> bool:
        waits = (status_of(item).get("intent") or {}).get(verb.name)
        return reached(item) and not waits and _honoured(item, verb) != before

    return done_anew, outcome


def _outcome(verb: Verb, status: Mapping[str, Any]) -> str:
    """What was asked is recorded, but nothing starts while the whole cluster is shut down."""
    if verb.ends or status.get("phase") != "Stopped":
        return verb.asked
    return f"stays stopped for now: {status.get('message') or 'nobody says why'}"


def _honoured(item: Any, verb: Verb) -> Any:
    """The request that the VM's run honours already: another one after each restart, or reset."""
    return (status_of(item).get("claim") or {}).get(verb.name)


def _waves(client: Client, verb: Verb, which: Which) -> list[list[str]]:
    """The names by priority, in the order in which they are asked; of one priority as they were given."""
    names, priorities = _chosen(client, verb, which)

    def rank(name: str) -> int:
        return priorities.get(name, 0) * (1 if verb.ends else -1)

    return [list(wave) for _, wave in groupby(sorted(names, key=rank), key=rank)]


def _chosen(client: Client, verb: Verb, which: Which) -> tuple[Sequence[str], Mapping[str, int]]:
    """The names, and the priorities of those that exist."""
    names = vm_names(which.words or (), verb.name)
    given = sum((bool(names), bool(which.selector), which.all))
    if given != 1:
        raise UsageError(
            f"say which virtual machines to {verb.name}"
            if not given
            else "names, -l and --all exclude each other",
            cure=f"write 'vcl {verb.name} NAME...', -l LABEL=VALUE or --all",
        )
    if len(names) == 1:
        return names, {}
    items = client.objects(VM, which.selector).get("items") or []
    priorities = {str(item["metadata"]["name"]): _priority(item) for item in items}
    if not names and not items:
        print("No resources found", file=sys.stderr)
    return names or tuple(priorities), priorities


def _priority(item: Mapping[str, Any]) -> int:
    value = (item.get("spec") or {}).get("priority")
    return value if isinstance(value, int) else 0
