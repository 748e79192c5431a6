"""A random run that fails is cut down to the accidents that it takes."""

import pytest

from reconciler.adapters.host.schema_files import load_schemas
from reconciler.resources.manifest import parse_manifest
from reconciler.sim.shrinking import shrink
from reconciler.sim.soak import Plan, RunFailed, soak
from reconciler.sim.world import Agenda, World


def shrunk(plan, run):
    with pytest.raises(RunFailed) as raised:
        run(plan)
    return raised.value, list(shrink(raised.value, run))[-1]


def failing(why):
    """Runs of a hundred accidents, which end with what `why` says of them."""

    def run(plan):
        agenda = Agenda(plan.seconds)
        agenda.drawn = set(range(100) if plan.only is None else plan.only)
        if words := why(agenda.drawn, plan.gap):
            cause = ValueError(words)
            raise RunFailed(cause, plan, agenda, World(seed=1)) from cause

    return run


def test_what_it_takes_is_left_with_as_much_time_as_it_takes():
    run = failing(lambda drawn, gap: {3, 50, 51, 99} <= drawn and gap > 20 and f"lost at {len(drawn)} s")
    _, small = shrunk(Plan(seed=1), run)
    assert str(small.plan).endswith(" --gap 30 --only 3 50 51 99")


def test_another_failure_on_the_way_is_not_taken_for_it():
    run = failing(lambda drawn, gap: "vm a runs twice" if {7, 70} <= drawn else "vm a runs nowhere")
    assert shrunk(Plan(seed=1), run)[1].accidents == (7, 70)


def test_a_fault_of_the_product_is_told_in_a_few_lines():
    schemas = load_schemas()

    def stumbles(path, data):
        if b"{cpu: [" in data:
            raise SystemError("a mistake of the parser")
        return parse_manifest(path, data, schemas)

    whole, small = shrunk(Plan(seed=3, seconds=40.0, pace=1.0), lambda plan: soak(plan, stumbles))
    assert len(whole.accidents) > 40
    assert len(small.accidents) == 1
    assert "saved on" in small.story
    assert len(small.story.splitlines()) < 10
