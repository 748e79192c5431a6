"""Accidents of a random run are the same ones whichever others are left out."""

from random import Random

import pytest

from reconciler.sim.world import Agenda, RandomFaults, World


def happened(agenda):
    """By time, what each act drew."""
    random, found = Random(1), {}
    with World(seed=1) as world:
        agenda.now_and_then(random, 10.0, lambda: found.update({world.now: random.random()}))
        agenda.play(world.schedule)
        world.run_for(agenda.ends)
    return found


def test_an_act_draws_the_same_without_those_before_it():
    whole = happened(Agenda(300.0))
    some = list(whole)[5::7]
    assert len(set(whole.values())) == len(whole) > 20
    assert happened(Agenda(300.0, only=some)) == {at: whole[at] for at in some}


def test_long_waits_are_cut_and_short_ones_stay():
    whole = happened(Agenda(300.0))
    first, second = list(whole)[15:17]
    agenda = Agenda(300.0, only=(first, second), gap=40.0)
    found = happened(agenda)
    assert list(found.values()) == [whole[first], whole[second]]
    assert [*found, agenda.ends] == pytest.approx([40.0, 40.0 + second - first, 80.0 + second - first])


def test_a_fault_stays_or_goes_together_with_its_end():
    faults, agenda = RandomFaults(seed=1, seconds=300.0), Agenda(300.0)
    whole = faults.schedule("abc", agenda)
    cut = next(fault for fault in whole if fault.verb == "cut")
    left = faults.schedule("abc", Agenda(300.0, only=[cut.at]))
    assert [fault.verb for fault in left] == ["cut", "heal-network", "heal"]
    assert set(left) < set(whole)
