"""A host that is fenced under one name, and is a member under another."""

from functools import partial

import pytest

from reconciler.resources import keys
from reconciler.sim.fencer import SimPowerFencer
from reconciler.sim.people.hosts.technicians import confirm_down
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.confirming import manual_fencer
from tests.loops.people import ROOT, People, vm

pytestmark = pytest.mark.slow

FILE = "/files/db.root.raw"


@pytest.fixture
def people():
    """With fence agents; `switched` has the nodes that one was asked to switch off."""
    switched = []

    def fencers(ports):
        return SimPowerFencer(switched.append), manual_fencer(ports)

    with World(seed=2) as world:
        people = People(world, partial(SimCluster, fencers=fencers))
        people.switched = switched
        yield people


def runs_on(people, node):
    people.save("db", vm("db", ROOT, nodeSelector=f"{{node: {node}}}"))
    people.runs("db", FILE)
    people.save("db", vm("db", ROOT))


def test_no_agent_switches_it_off_for_a_boot_that_is_over(people):
    world, r3 = people.world, people.world.node("r3")

    def boot_as(name):
        r3.power_off()
        people.cluster.rename("r3", name)
        r3.power_on()
        world.run_for(30.0)

    boot_as("new")
    runs_on(people, "new")
    boot_as("r3")
    assert people.stored(keys.fence("new"))
    assert not people.switched
    confirm_down(people.cluster, "r1", "new")
    people.runs("db", FILE)
    assert not people.switched


def test_a_host_is_switched_off_though_another_one_has_its_machine_id(people):
    for name, host in people.cluster.hosts.items():
        people.world.node(name).power_off()
        host.machine_id = "cloned"
    people.world.power_on()
    people.world.run_for(30.0)
    runs_on(people, "r3")
    people.world.node("r3").power_off()
    people.runs("db", FILE)
    assert people.switched == ["r3"]
