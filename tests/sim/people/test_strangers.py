"""Programs that open images beside vcl."""

from random import Random

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.sim.people.answers import Answers
from reconciler.sim.people.strangers import Strangers
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.verbs import ask_of_vm
from reconciler.sim.world import Agenda, World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_one_that_has_died_with_its_lock_keeps_a_vm_off_until_people_do_what_the_status_says():
    with World(seed=3) as world:
        site, agenda = Site(world).started(), Agenda(120.0)
        ask_of_vm(site.cluster, "r1", Verb.STOP, "web")
        world.run_until(lambda: not site.owner(), 30.0, "web is stopped")
        Strangers(site.ceph, 3).begin(agenda, 0.3)
        agenda.play(world.schedule)
        world.run_for(agenda.ends)
        ask_of_vm(site.cluster, "r1", Verb.START, "web")
        world.run_for(120.0)
        assert not running(site.cluster, "web")
        Answers(site.cluster, Random(0), lambda *_: None, choose=False).give("web")
        world.run_until(lambda: running(site.cluster, "web"), 10.0, "web runs")
