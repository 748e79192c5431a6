"""Live migration: every outcome as a table, and what fencing leaves of a claim of two nodes."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any

import pytest

from reconciler.planning.migration.facts import (
    Abort,
    End,
    Facts,
    Go,
    Hitch,
    Hold,
    Open,
    Refuse,
    Settle,
    Step,
    Wait,
)
from reconciler.planning.migration.sides import (
    BRIEFLY,
    QUIET_PASSES,
    USUALLY,
    Duty,
    counts_as,
    downtime,
    duty,
    goes_on,
    saying,
)
from reconciler.planning.migration.steps import (
    Wanted,
    hosts_of,
    limit_of,
    longest,
    next_step,
    opened,
    request_migration,
    withdrawn,
    without,
)
from reconciler.resources.domains import DomainPhase, Gone, Observed, PauseReason
from reconciler.resources.migrations import CallResult, Look, MigrationPhase, MigrationSide, Progress
from reconciler.resources.records import Claim, ClaimPhase, dump, load

HELD = Claim(
    node="r1",
    uid="u",
    boot_id="b1",
    session=3,
    phase=ClaimPhase.RUNNING,
    disks=("f/p//1",),
    clients=("10.0.0.1:0/1",),
    start="s",
)
WANTED = Wanted(vm="web", target="r2", memory=2**30, reason="vcl migrate")
ASKED = request_migration(WANTED, HELD, id="m", requested="2030-01-01T00:00:00Z")
SESSIONS = {"r1": 3, "r2": 7}
FIRST = Facts(record=ASKED, claim=HELD, sides={}, sessions=SESSIONS)
BOTH = opened(FIRST)
U, A, D = Look.UNKNOWN, Look.ABSENT, Look.DEAD
INC, RDY, RUN, PAU, BRK = Look.INCOMING, Look.READY, Look.RUNNING, Look.PAUSED, Look.BROKEN


def side(node: str, look: Look, **more: object) -> MigrationSide:
    base = MigrationSide(
        id="m",
        node=node,
        session=SESSIONS[node],
        boot_id=f"b{node[1]}",
        phase=MigrationPhase.RESOLVING,
        look=look,
        clients=(f"10.0.0.{node[1]}:0/1",),
    )
    return replace(base, **more)  # type: ignore[arg-type]


def seen(node: str, look: Look, **more: object) -> MigrationSide:
    """Said while it was open."""
    return side(node, look, phase=MigrationPhase.OPEN, **more)


def at(phase: MigrationPhase, *sides: MigrationSide, **more: object) -> Facts:
    record = replace(ASKED, phase=phase)
    facts = replace(FIRST, record=record, claim=BOTH, sides={each.node: each for each in sides})
    return replace(facts, **more)  # type: ignore[arg-type]


def resolving(here: Look, there: Look, result: CallResult = CallResult.NONE, called: bool = True) -> Facts:
    claim = BOTH
    for node, look in (("r1", here), ("r2", there)):
        if look is D:
            claim = without(claim, node)
    source = side("r1", here, called=called, result=result)
    return at(MigrationPhase.RESOLVING, source, side("r2", there), claim=claim)


def told(step: Step) -> str:
    """The step in a few words."""
    match step:
        case End():
            return f"end {' '.join(step.nodes)}"
        case Settle():
            paused = " resumed" if step.claim.paused else ""
            return f"{step.claim.node or 'nobody'}{paused} {step.phase}"
        case Wait():
            return "wait"
        case _:
            return type(step).__name__


@pytest.mark.parametrize(
    ("here", "there", "heard", "expected"),
    [
        # Nothing is done while one of the two hosts cannot be looked at.
        (U, U, False, "wait"),
        (U, RUN, False, "wait"),
        (U, RDY, True, "wait"),
        (U, A, False, "wait"),
        (U, D, False, "wait"),
        (RUN, U, False, "wait"),
        (PAU, U, False, "wait"),
        (A, U, True, "wait"),
        (D, U, True, "wait"),
        # While the source exists it wins; the target's copy goes first.
        (RUN, INC, False, "end r2"),
        (RUN, RDY, False, "end r2"),
        (RUN, RUN, False, "end r2"),
        (RUN, RDY, True, "end r2"),
        (PAU, RDY, True, "end r2"),
        (PAU, INC, False, "end r2"),
        (PAU, RDY, False, "end r2"),
        (RUN, A, False, "r1 Failed"),
        (RUN, D, False, "r1 Failed"),
        (PAU, A, False, "r1 resumed Failed"),
        (PAU, D, False, "r1 resumed Failed"),
        # The source is gone: the target's copy runs only if it is the last word of the guest.
        (A, RDY, True, "r2 resumed Succeeded"),
        (D, RDY, True, "r2 resumed Succeeded"),
        (A, RDY, False, "end r2"),
        (D, RDY, False, "end r2"),
        (A, INC, False, "end r2"),
        (D, INC, False, "end r2"),
        # A person has let the target's copy run.
        (A, RUN, False, "r2 Succeeded"),
        (D, RUN, False, "r2 Succeeded"),
        (PAU, RUN, False, "r1 Failed"),
        # Neither has it: it is started again.
        (A, A, True, "nobody Failed"),
        (A, D, True, "nobody Failed"),
        (D, A, False, "nobody Failed"),
        (D, D, False, "nobody Failed"),
        # A post-copy that failed: both are ended.
        (BRK, RUN, False, "end r1 r2"),
        (PAU, BRK, False, "end r1 r2"),
        (A, BRK, False, "end r2"),
        (BRK, D, False, "end r1"),
    ],
)
def test_every_outcome_is_resolved_by_looking_at_both_hosts(
    here: Look, there: Look, heard: bool, expected: str
) -> None:
    result = CallResult.SUCCEEDED if heard else CallResult.NONE
    assert told(next_step(resolving(here, there, result))) == expected


@pytest.mark.parametrize(
    ("here", "there", "own", "expected"),
    [
        (A, RUN, False, "r2 Succeeded"),
        (D, RUN, False, "r2 Succeeded"),
        (RUN, A, False, "r1 Failed"),
        (RUN, RUN, False, "r1 Failed"),
        (A, U, False, "wait"),
        (A, A, False, "nobody Failed"),
        # These may be of a later migration, whichever way it goes.
        (PAU, A, False, "r1 Failed"),
        (A, PAU, False, "r2 Succeeded"),
        (RUN, INC, False, "end r2"),
        (RDY, PAU, False, "end r1"),
        (A, RDY, False, "end r2"),
        # The daemon that tells it has made the call itself.
        (A, RDY, True, "r2 resumed Succeeded"),
        (PAU, A, True, "r1 resumed Failed"),
        (PAU, RDY, True, "end r2"),
        (PAU, RUN, True, "r1 Failed"),
    ],
)
def test_an_outdated_migration_ends_and_resumes_nothing_that_has_run(here, there, own, expected) -> None:
    facts = resolving(here, there, CallResult.SUCCEEDED if own and here is A else CallResult.NONE, called=own)
    assert told(next_step(replace(facts, record=withdrawn(facts.record)))) == expected


@pytest.mark.parametrize(
    ("here", "there", "expected"),
    [
        (PAU, A, "r1 Failed"),
        (PAU, D, "r1 Failed"),
        (PAU, RUN, "r1 Failed"),
        (PAU, RDY, "end r2"),
        (A, RDY, "end r2"),
        (RUN, RUN, "end r2"),
    ],
)
def test_what_is_paused_although_the_source_has_not_called_is_another_migrations(
    here, there, expected
) -> None:
    assert told(next_step(resolving(here, there, called=False))) == expected


@pytest.mark.parametrize(
    ("said", "ends", "exit"),
    [
        ({"exit": "Migrated"}, (), "Migrated"),
        ({"exit": "Migrated", "called": True, "result": CallResult.FAILED}, (), "Migrated"),
        ({"exit": "Migrated", "called": True, "result": CallResult.FAILED}, ("r2",), "Migrated"),
        (
            {"exit": "Migrated", "called": True, "result": CallResult.SUCCEEDED, "logged": True},
            (),
            "Migrated",
        ),
        ({"exit": "Migrated", "called": True, "result": CallResult.SUCCEEDED}, (), None),
        ({"exit": "Unknown"}, (), "Vanished"),
        ({"exit": "Unknown"}, ("r1", "r2"), None),
        ({"exit": "Unknown", "boot_id": "later"}, (), None),
        ({"exit": "Crashed"}, (), None),
        ({}, (), None),
    ],
)
def test_a_guest_that_neither_host_has_may_go_on_on_a_third(said, ends, exit) -> None:
    facts = at(MigrationPhase.RESOLVING, side("r1", A, **said), side("r2", A))
    told = replace(facts.claim, cut_short=True)
    claim = next_step(replace(facts, claim=told, record=replace(facts.record, ends=ends))).claim
    assert (claim.node, claim.exit, claim.former_disks) == ("", exit, HELD.disks if exit else ())
    assert claim.cut_short is bool(exit)


def test_nobody_is_asked_about_the_copy_that_was_ended_for_an_older_store() -> None:
    facts = at(MigrationPhase.RESOLVING, side("r1", A, exit="Migrated"), side("r2", A))
    record = replace(facts.record, ends=("r2",), outdated=True)
    assert next_step(replace(facts, record=record)).claim.exit == "Vanished"


@pytest.mark.parametrize("there", [RUN, PAU])
def test_a_guest_that_was_on_the_target_before_is_not_recorded_as_having_the_claims_images(there) -> None:
    target = side("r2", there, clients=("dummy:web", "10.0.0.2:0/7"))
    step = next_step(at(MigrationPhase.RESOLVING, side("r1", A), target))
    assert (step.claim.node, step.claim.clients, step.claim.paused) == ("r2", ("10.0.0.2:0/7",), False)


def test_looks_from_before_the_end_of_the_call_say_nothing() -> None:
    early = side("r2", A, phase=MigrationPhase.RUNNING)
    assert told(next_step(at(MigrationPhase.RESOLVING, side("r1", RUN), early))) == "wait"


def test_looks_of_an_earlier_session_say_nothing() -> None:
    old = side("r1", A, session=2)
    assert told(next_step(at(MigrationPhase.RESOLVING, old, side("r2", A)))) == "wait"


def test_a_source_with_a_job_is_not_done() -> None:
    busy = side("r1", RUN, busy=True, called=True)
    assert told(next_step(at(MigrationPhase.RESOLVING, busy, side("r2", A)))) == "wait"
    assert told(next_step(at(MigrationPhase.RUNNING, busy, side("r2", INC)))) == "wait"


def test_an_order_to_end_a_copy_is_given_once() -> None:
    facts = resolving(RUN, RDY)
    ordered = replace(facts, record=replace(facts.record, ends=("r2",)))
    assert told(next_step(ordered)) == "wait"


def test_what_passes_to_the_target_is_its_session_and_its_clients() -> None:
    step = next_step(resolving(A, RDY, CallResult.SUCCEEDED))
    assert isinstance(step, Settle)
    claim = step.claim
    assert (claim.node, claim.boot_id, claim.session, claim.migration) == ("r2", "b2", 7, None)
    assert (claim.clients, claim.former_clients) == (("10.0.0.2:0/1",), ("10.0.0.1:0/1",))
    assert (claim.disks, claim.start) == (HELD.disks, "s")


def test_a_claim_that_both_lost_remembers_the_clients_of_both_and_the_run_goes_on() -> None:
    step = next_step(resolving(A, A))
    assert isinstance(step, Settle)
    assert step.claim.former_clients == ("10.0.0.1:0/1", "10.0.0.2:0/1")
    assert (step.claim.start, step.claim.exit, step.claim.disks) == (None, None, ())


def test_fencing_one_host_leaves_the_other() -> None:
    assert hosts_of(HELD) == ("r1",)
    assert hosts_of(BOTH) == ("r1", "r2")
    assert hosts_of(without(BOTH, "r1")) == ("r2",)
    assert hosts_of(without(BOTH, "r2")) == ("r1",)
    assert hosts_of(without(without(BOTH, "r1"), "r2")) == ()
    assert without(BOTH, "r3") == BOTH
    assert without(HELD, "r1") == HELD


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        (FIRST, "Open"),
        (replace(FIRST, turn="two go already"), "wait"),
        (replace(FIRST, obstacle="it has a host device"), "Refuse"),
        (replace(FIRST, leaving="deleted"), "Refuse"),
        (replace(FIRST, claim=None), "Refuse"),
        (replace(FIRST, claim=replace(HELD, node="r3")), "Refuse"),
        (replace(FIRST, claim=replace(HELD, uid="another")), "Refuse"),
        (replace(FIRST, record=replace(ASKED, target="r1")), "Refuse"),
        (replace(FIRST, claim=replace(HELD, phase=ClaimPhase.STARTING)), "Refuse"),
        (replace(FIRST, claim=BOTH), "wait"),
        (replace(FIRST, record=replace(ASKED, phase=MigrationPhase.FAILED)), "wait"),
        (at(MigrationPhase.RUNNING, claim=HELD), "Refuse"),
        (at(MigrationPhase.OPEN), "wait"),
        (at(MigrationPhase.OPEN, seen("r1", RUN)), "wait"),
        (at(MigrationPhase.OPEN, seen("r1", U)), "wait"),
        (at(MigrationPhase.OPEN, seen("r1", A)), "Abort"),
        (at(MigrationPhase.OPEN, seen("r1", RUN), seen("r2", A, ready=True, session=8)), "wait"),
        (at(MigrationPhase.OPEN, leaving="deleted"), "Abort"),
        (at(MigrationPhase.OPEN, claim=without(BOTH, "r2")), "Abort"),
        (at(MigrationPhase.RUNNING, side("r1", RUN, called=True, busy=True), overdue=True), "Abort"),
        (at(MigrationPhase.RUNNING), "wait"),
    ],
)
def test_what_comes_before_the_end(facts: Facts, expected: str) -> None:
    assert told(next_step(facts)) == expected


def test_it_goes_on_from_phase_to_phase() -> None:
    ready = at(MigrationPhase.OPEN, seen("r1", RUN), seen("r2", A, ready=True))
    assert next_step(ready) == Go(phase=MigrationPhase.RUNNING)
    done = at(MigrationPhase.RUNNING, side("r1", A, called=True))
    assert next_step(done) == Go(phase=MigrationPhase.RESOLVING)
    lost = at(MigrationPhase.RUNNING, claim=without(BOTH, "r1"))
    assert next_step(lost) == Go(phase=MigrationPhase.RESOLVING)
    assert next_step(FIRST) == Open()


def test_a_refusal_and_an_abort_say_why() -> None:
    refused = next_step(replace(FIRST, obstacle="its disk 'data' is on node r1 only"))
    assert refused == Refuse(reason="its disk 'data' is on node r1 only", retry=True)
    late = at(MigrationPhase.RUNNING, side("r1", RUN, called=True, busy=True), overdue=True)
    assert next_step(late) == Abort(reason="it took longer than 256 s")


def test_what_mostly_passes_is_waited_for_and_then_refused() -> None:
    away = replace(FIRST, hitch=Hitch(reason="node r2 is degraded"))
    assert next_step(away) == Wait(reason="node r2 is degraded")
    too_long = "node r2 is degraded, for longer than 60 s"
    assert next_step(replace(away, overdue=True)) == Refuse(reason=too_long, retry=True)
    disk = replace(FIRST, hitch=Hitch(reason="its disk 'data' is being detached", retry=False), overdue=True)
    too_long = "its disk 'data' is being detached, for longer than 60 s"
    assert next_step(disk) == Refuse(reason=too_long, retry=False)
    assert next_step(replace(FIRST, overdue=True)) == Open()


def test_a_node_that_never_gets_ready_is_named() -> None:
    late = at(MigrationPhase.OPEN, seen("r1", RUN), overdue=True)
    why = "it waited longer than 60 s for node r2 to be ready for it"
    assert next_step(late) == Abort(reason=why, retry=True)
    late = at(MigrationPhase.OPEN, overdue=True)
    assert next_step(late) == Abort(
        reason=why.replace("r2 to be ready for it", "r1 to say that it runs"), retry=True
    )


@pytest.mark.parametrize("phase", [MigrationPhase.OPEN, MigrationPhase.RUNNING])
def test_only_what_the_target_is_to_blame_for_may_be_tried_again(phase: MigrationPhase) -> None:
    running = seen("r1", RUN, called=phase is MigrationPhase.RUNNING, busy=True)
    goes = at(phase, running, target_ends=True)
    assert next_step(goes) == Abort(reason="node r2 goes down", retry=True)
    lost = at(phase, running, claim=without(BOTH, "r2"))
    assert next_step(lost) == Abort(reason="node r2 was lost", retry=True)
    unfit = seen("r2", A, obstacle="its CPU has no avx2")
    assert next_step(at(MigrationPhase.OPEN, running, unfit)) == Abort(reason=unfit.obstacle, retry=True)
    tied = seen("r1", RUN, obstacle="it has a device of this host")
    assert next_step(at(MigrationPhase.OPEN, tied)) == Abort(reason=tied.obstacle)


def test_a_slow_one_that_may_be_held_is_and_only_then_given_up() -> None:
    slow = at(MigrationPhase.RUNNING, side("r1", RUN, called=True, busy=True), overdue=True)
    may = replace(slow, record=replace(slow.record, may_hold=True))
    assert next_step(may) == Hold()
    held = replace(may.record, hold=True)
    assert longest(held) == 2 * longest(may.record)
    waits = next_step(replace(may, record=held, overdue=False))
    assert waits == Wait(reason="its memory is being copied; it stands still meanwhile")
    assert next_step(replace(may, record=held)) == Abort(reason="it took longer than 512 s")


@pytest.mark.parametrize(
    "changes",
    [
        {"leaving": "deleted"},
        {"claim": without(BOTH, "r2")},
        {"sides": {"r1": side("r1", RUN)}},
        {"sides": {}},
    ],
)
def test_what_is_not_wanted_or_has_not_begun_is_not_held(changes: dict[str, Any]) -> None:
    slow = at(MigrationPhase.RUNNING, side("r1", RUN, called=True, busy=True), overdue=True)
    may = replace(slow, record=replace(slow.record, may_hold=True))
    assert told(next_step(replace(may, **changes))) == "Abort"


def test_a_cancelled_one_ends_as_cancelled_and_the_guest_stays() -> None:
    facts = resolving(RUN, A)
    cancelled = replace(
        facts,
        record=replace(facts.record, abort="`vcl delete migration m`"),
        leaving="`vcl delete migration m`",
    )
    step = next_step(cancelled)
    assert isinstance(step, Settle)
    assert step.phase is MigrationPhase.CANCELLED
    assert step.message == "`vcl delete migration m`; it goes on where it was, on node r1"


def test_the_time_that_it_may_take_grows_with_the_memory() -> None:
    assert limit_of(128 * 2**20, 0) == 60.0
    assert limit_of(64 * 2**30, 0) == 16384.0
    assert limit_of(2**30, 2**20) == 4096.0


def test_a_claim_of_two_nodes_is_read_as_it_was_written() -> None:
    assert load(Claim, dump(BOTH)) == BOTH
    assert load(Claim, dump(HELD)) == HELD


@pytest.mark.parametrize(
    ("node", "phase", "changes", "busy", "expected"),
    [
        ("r1", MigrationPhase.PENDING, {}, False, Duty.NOTHING),
        ("r2", MigrationPhase.SUCCEEDED, {}, False, Duty.NOTHING),
        ("r1", MigrationPhase.OPEN, {}, False, Duty.LOOK),
        ("r2", MigrationPhase.OPEN, {}, False, Duty.LET_IN),
        ("r2", MigrationPhase.OPEN, {"abort": "late"}, False, Duty.LOOK),
        ("r1", MigrationPhase.RUNNING, {}, False, Duty.CALL),
        ("r1", MigrationPhase.RUNNING, {"abort": "late"}, False, Duty.LOOK),
        ("r1", MigrationPhase.RUNNING, {"abort": "late"}, True, Duty.ABORT),
        ("r1", MigrationPhase.RUNNING, {"hold": True}, False, Duty.LOOK),
        ("r1", MigrationPhase.RUNNING, {"hold": True}, True, Duty.FOLLOW),
        ("r2", MigrationPhase.RUNNING, {"hold": True}, True, Duty.LOOK),
        ("r1", MigrationPhase.RUNNING, {"hold": True, "abort": "late"}, True, Duty.ABORT),
        ("r2", MigrationPhase.RUNNING, {}, False, Duty.LOOK),
        ("r1", MigrationPhase.RESOLVING, {}, False, Duty.LOOK),
        ("r2", MigrationPhase.RESOLVING, {"ends": ("r2",)}, False, Duty.DESTROY),
        ("r1", MigrationPhase.RESOLVING, {"ends": ("r2",)}, False, Duty.LOOK),
    ],
)
def test_each_host_has_its_duty(
    node: str, phase: MigrationPhase, changes: dict[str, object], busy: bool, expected: Duty
) -> None:
    record = replace(ASKED, phase=phase, **changes)  # type: ignore[arg-type]
    assert duty(record, node, side(node, RUN), busy=busy) is expected


@pytest.mark.parametrize(
    ("hold", "passes", "expected"),
    [
        (False, None, BRIEFLY),
        (False, QUIET_PASSES, BRIEFLY),
        (False, QUIET_PASSES + 1, USUALLY),
        (True, None, math.inf),
        (True, 1, math.inf),
    ],
)
def test_a_guest_may_stand_still_for_as_long_as_its_memory_needs(
    hold: bool, passes: int | None, expected: float
) -> None:
    progress = None if passes is None else Progress(passes=passes)
    assert downtime(replace(ASKED, hold=hold), progress) == expected


def test_the_call_is_never_made_twice_not_even_by_the_next_session() -> None:
    running = replace(ASKED, phase=MigrationPhase.RUNNING)
    called = side("r1", RUN, called=True, result=CallResult.FAILED)
    again = saying(running, called, side("r1", RUN, session=4), CallResult.NONE)
    assert (again.called, again.result, again.session) == (True, CallResult.FAILED, 4)
    assert duty(running, "r1", again, busy=False) is Duty.LOOK


@pytest.mark.parametrize(
    ("called", "said", "look", "result"),
    [
        (True, CallResult.NONE, Look.LEFT, CallResult.SUCCEEDED),
        (True, CallResult.NONE, Look.ABSENT, CallResult.NONE),
        (True, CallResult.FAILED, Look.LEFT, CallResult.FAILED),
        (False, CallResult.NONE, Look.LEFT, CallResult.NONE),
    ],
)
def test_what_the_hypervisor_has_on_record_stands_in_for_a_call_whose_end_nobody_heard(
    called: bool, said: CallResult, look: Look, result: CallResult
) -> None:
    record = replace(ASKED, phase=MigrationPhase.RESOLVING)
    before = seen("r1", RUN, called=called, result=said)
    now = saying(record, before, side("r1", look, session=4), CallResult.NONE)
    assert (now.look, now.result, now.logged) == (Look.ABSENT, result, result is CallResult.SUCCEEDED)
    assert saying(record, now, side("r1", Look.ABSENT, session=5), CallResult.NONE).logged == now.logged


def test_what_was_said_of_another_migration_does_not_count() -> None:
    earlier = side("r1", RUN, id="before", called=True, result=CallResult.SUCCEEDED)
    now = saying(ASKED, earlier, side("r1", RUN), CallResult.NONE)
    assert (now.called, now.result) == (False, CallResult.NONE)
    running = replace(ASKED, phase=MigrationPhase.RUNNING)
    assert duty(running, "r1", earlier, busy=False) is Duty.LOOK


@pytest.mark.parametrize(
    ("node", "pause", "ends", "expected"),
    [
        ("r1", PauseReason.ISOLATED, (), True),
        ("r1", PauseReason.ISOLATED, ("r1", "r2"), False),
        ("r1", PauseReason.MIGRATION, (), False),
        ("r1", PauseReason.USER, (), False),
        ("r1", PauseReason.NONE, (), False),
        ("r2", PauseReason.ISOLATED, (), False),
    ],
)
def test_only_the_source_goes_on_before_the_end_and_only_from_its_nodes_own_pause(
    node: str, pause: PauseReason, ends: tuple[str, ...], expected: bool
) -> None:
    phase = DomainPhase.RUNNING if pause is PauseReason.NONE else DomainPhase.PAUSED
    record = replace(ASKED, phase=MigrationPhase.RESOLVING, ends=ends)
    guest = Observed(name="web", uid=record.uid, phase=phase, pause_reason=pause)
    assert goes_on(record, node, guest) is expected
    assert not goes_on(record, node, replace(guest, uid="another VM of its name"))
    assert not goes_on(record, node, Gone())


@pytest.mark.parametrize(
    ("look", "mark", "on_source", "on_target"),
    [
        (RUN, "u", RUN, RUN),
        (A, None, A, A),
        (Look.LEFT, None, Look.LEFT, Look.LEFT),
        (RUN, None, U, U),  # it has ended between the two questions
        (A, "u", U, U),  # it has come between them
        (A, "another", RUN, A),
        (RUN, "", RUN, A),  # its UUID, started by hand
        (INC, "", INC, INC),
    ],
)
def test_a_look_counts_by_the_mark_of_what_has_the_guests_name(
    look: Look, mark: str | None, on_source: Look, on_target: Look
) -> None:
    seen = Gone() if mark is None else Observed(name="web", uid=mark, phase=DomainPhase.RUNNING)
    assert [counts_as(ASKED, node, look, seen) for node in ("r1", "r2")] == [on_source, on_target]
