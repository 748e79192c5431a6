"""What docs/nodes.md tells people to do brings a cluster back."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.resources import keys
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.people.hosts.technicians import Technicians
from reconciler.sim.site.ports import SiteFencer
from reconciler.sim.world import Agenda, World
from reconciler.testing.confirming import manual_fencer
from tests.sim.site.site import NODES, Site

pytestmark = pytest.mark.slow


def test_of_two_new_machines_the_one_that_ceph_lets_in_passes_for_the_old_one() -> None:
    with World(seed=3) as world:
        site = Site(world, fencers=lambda ceph, ports: (SiteFencer(ceph, ports.name), manual_fencer(ports)))
        for _ in range(2):
            world.power_on()
            world.run_for(30.0)
            fenced = site.started().owner()
            world.node(fenced).power_off()
            assert site.failed_over_from(fenced)
        assert fenced < site.owner(), "the first by name is the wrong one"
        for name in (site.owner(), fenced):
            world.node(name).power_off()
            site.cluster.replace(name)
            world.node(name).power_on()
        world.run_for(30.0)
        assert site.master() == ""
        Technicians(site.cluster, seed=3).begin(Agenda(0.0), pace=1.0)
        world.run_until(lambda: all(map(site.cluster.loops, NODES)), 120.0, "all are in")


def test_a_new_machine_that_ceph_shuts_out_is_let_in_by_hand_when_the_majority_needs_it() -> None:
    with World(seed=3) as world:
        site = Site(world, fencers=lambda ceph, ports: (SiteFencer(ceph, ports.name), manual_fencer(ports)))
        world.power_on()
        world.run_for(30.0)
        fenced = site.started().owner()
        world.node(fenced).power_off()
        assert site.failed_over_from(fenced)
        site.cluster.replace(fenced)
        world.node(fenced).power_on()
        world.node(site.owner()).stop()
        world.run_for(10.0)
        assert (site.master(), site.ceph.bars(fenced)) == ("", True)
        Technicians(site.cluster, seed=3).begin(Agenda(0.0), pace=1.0)
        world.run_until(lambda: site.master() and site.record(fenced) is None, 60.0, "it is in")


def test_names_that_no_host_has_are_deleted_also_when_they_have_taken_the_majority() -> None:
    with World(seed=3) as world:
        site = Site(world, fencers=lambda ceph, ports: (SiteFencer(ceph, ports.name), manual_fencer(ports)))
        members = world.storage.cluster.list(keys.MEMBERS).items
        puts = tuple(Put(key=f"{each.key}x", value=each.value) for each in members)
        world.storage.cluster.apply(Txn(id="as an older store has them", puts=puts))
        for name in NODES:
            site.cluster.nodes[f"{name}x"] = name
        world.power_on()
        world.run_for(30.0)
        assert site.master() == ""
        Technicians(site.cluster, seed=3).begin(Agenda(0.0), pace=1.0)
        world.run_until(site.master, 60.0, "there is a master")


def test_a_host_that_ran_last_under_a_name_that_the_store_has_not_is_rebooted_as_its_daemon_says() -> None:
    with World(seed=3) as world:
        site = Site(world).started()
        fenced = site.owner()
        site.vanish(fenced)
        assert site.failed_over_from(fenced)
        world.node(fenced).kill()
        host = site.cluster.hosts[fenced]
        host.last_run = replace(host.last_run, node=f"{fenced}x")  # as an older store has forgotten
        world.network.heal()
        world.storage.heal(fenced)
        world.node(fenced).start()
        world.run_for(60.0)
        assert site.cluster.loops(fenced) is None
        assert world.log.said("if that is no member, reboot this host")
        Technicians(site.cluster, seed=3).begin(Agenda(0.0), pace=1.0)
        world.run_until(lambda: site.record(fenced) is None, 60.0, "it is in")


def test_a_host_that_was_cut_off_while_it_had_a_wrong_name_is_not_called_down() -> None:
    with World(seed=3) as world:
        site = Site(world, fencers=lambda ceph, ports: (SiteFencer(ceph, ports.name), manual_fencer(ports)))
        host = site.started().owner()
        site.cluster.rename(host, f"{host}x")
        world.node(host).kill()
        world.node(host).start()
        world.run_until(lambda: world.log.said(f"is called {host}x"), 30.0, "it waits like a new machine")
        site.vanish(host)
        Technicians(site.cluster, seed=3).begin(Agenda(0.0), pace=1.0)
        assert site.failed_over_from(host)
        assert site.ceph.bars(host), "by a proof, not on their word"
