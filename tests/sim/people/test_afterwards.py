"""What people have stopped or closed they open again, also when an older store brings it back later."""

from __future__ import annotations

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults
from reconciler.sim.people.caretakers import Caretakers
from reconciler.sim.people.keeping.keepers import Keepers
from reconciler.sim.scenarios.expect import running, stored
from reconciler.sim.scenarios.verbs import ask_of_node, ask_of_vm
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import Agenda, World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_a_stop_and_a_cordon_that_turn_up_after_the_last_fault_are_taken_back() -> None:
    with World(seed=3) as world:
        cluster, agenda = Site(world).started().cluster, Agenda(1.0)
        cluster.save("r1", "a.yaml", virtual_machine("a", disk="1Gi"))
        Keepers(cluster, 3).begin(agenda, 1e9)
        Caretakers(cluster, 3).begin(agenda, 1e9)
        world.run_for(10.0)
        ask_of_vm(cluster, "r1", Verb.STOP, "a")
        ask_of_node(cluster, "r1", NodeVerb.CORDON, "r2")
        world.run_for(20.0)
        assert world.log.said("vcl start a")
        assert running(cluster, "a")
        assert world.log.said("vcl cordon r2")
        assert stored(cluster, keys.intent(Kind.NODE, "r2")) is None


def test_a_node_that_is_being_drained_at_the_end_is_brought_back_only_when_it_is_empty() -> None:
    stays = virtual_machine("web", disk="1Gi") + b"  evictionStrategy: None\n"
    with World(seed=3) as world:
        site = Site(world, vm=stays).started()
        home, caretakers = site.owner(), Caretakers(site.cluster, 3)
        ask_of_node(site.cluster, "r1", NodeVerb.DRAIN, home)
        caretakers.begin(Agenda(1.0), 1e9)
        world.run_for(30.0)
        assert caretakers.at_work.startswith(f"{home} is still being drained; web: its evictionStrategy")
        ask_of_vm(site.cluster, "r1", Verb.STOP, "web")
        world.run_for(10.0)
        assert not caretakers.at_work
        assert stored(site.cluster, keys.intent(Kind.NODE, home)) is None


def test_a_drain_does_not_wait_for_an_hour_for_a_vm_that_the_other_nodes_have_given_up() -> None:
    with World(seed=3) as world:
        site = Site(world, faults=Faults(guests={ALL: GuestFaults(start_failures=1_000_000)}))
        world.run_for(60.0)
        for host in site.cluster.hosts.values():
            host.suffer(Faults())
        world.run_until(lambda: running(site.cluster, "web"), 120.0, "it runs")
        world.run_for(5.0)
        home, caretakers = site.owner(), Caretakers(site.cluster, 3)
        ask_of_node(site.cluster, "r1", NodeVerb.DRAIN, home)
        caretakers.begin(Agenda(1.0), 1e9)
        world.run_for(30.0)
        assert world.log.said("vcl retry web")
        assert (caretakers.at_work, site.owner() == home) == ("", False)
