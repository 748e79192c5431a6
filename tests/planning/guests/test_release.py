"""What an emptied claim remembers of its run."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.planning.guests.release import emptied
from reconciler.resources.domains import ExitReason
from reconciler.resources.records import ClaimPhase
from tests.planning.guests.test_lifecycle import MINE, STOP, view

STARTED = replace(MINE, start="s1", disks=("image",), clients=("pid:1:1", "10.0.0.1:0/7"))
OFF = ExitReason.SHUTDOWN


@pytest.mark.parametrize(
    ("seen", "told", "start", "exit"),
    [
        pytest.param({}, False, "s1", OFF, id="by itself"),
        pytest.param({}, True, "s1", None, id="for a restart"),
        pytest.param({"desired": STOP}, False, "s1", None, id="stopped by an earlier daemon"),
        pytest.param({"desired": replace(STOP, passing=True)}, False, None, None, id="for a while"),
        pytest.param({"cut_short": True}, False, None, None, id="by a shutdown that is over"),
    ],
)
def test_a_guest_has_powered_itself_off_only_if_nobody_asked(seen, told, start, exit) -> None:
    after = emptied(view(claim=STARTED, **seen), STARTED, OFF, told=told)
    assert (after.node, after.start, after.exit) == ("", start, exit)


def test_what_never_ran_uses_up_no_start() -> None:
    claim = replace(STARTED, phase=ClaimPhase.STARTING)
    assert emptied(view(claim=claim), claim, None, told=False).start is None


def test_it_keeps_what_may_still_write_and_the_disks_of_a_guest_that_may_go_on() -> None:
    moved, crashed = (
        emptied(view(claim=STARTED), STARTED, exit, told=False)
        for exit in (ExitReason.MIGRATED, ExitReason.CRASHED)
    )
    assert moved.former_clients == crashed.former_clients == ("10.0.0.1:0/7",)
    assert (moved.former_disks, crashed.former_disks) == (("image",), ())
