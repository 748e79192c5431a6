"""Starts and migrations fail while a wall clock is far from the others, or from what it said before."""

from collections.abc import Iterator

import pytest

from reconciler.loops.migration import master
from reconciler.planning.placement import failures
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults
from reconciler.sim.guests.wire import Stage
from reconciler.sim.world import World
from tests.loops.power.test_drains import Site, manifest, migrations

DAY = 86400.0


@pytest.fixture
def site() -> Iterator[Site]:
    """Only r3 takes VMs; r1 is the master."""
    with World(seed=1) as world:
        site = Site(world)
        for node in ("r1", "r2"):
            site.ask("r1", NodeVerb.CORDON, node)
        yield site


def fail_on_r3(site, reason, *, off_by, new_master):
    site.world.node("r3").jump(off_by)
    fails = GuestFaults(start_failures=1000, failure_reason=reason)
    site.cluster.hosts["r3"].suffer(Faults(guests={ALL: fails}))
    site.cluster.save("r2", "web.yaml", manifest("web"))
    site.world.run_until(lambda: len(site.world.log.said("tried again in")) >= 4, 30.0, "it keeps failing")
    if new_master:
        restart(site)
    site.ask("r1", NodeVerb.UNCORDON, "r2")


def restart(site):
    """Daemons that have seen no failure come."""
    for node in ("r2", "r1"):
        site.world.node(node).stop()
        site.world.run_for(1.0)
        site.world.node(node).start()
        site.world.run_for(2.0)


@pytest.mark.parametrize("new_master", [False, True])
def test_a_node_that_is_behind_is_drained_of_a_vm_that_does_not_start(site, new_master):
    fail_on_r3(site, "InvalidDomainXML", off_by=-DAY, new_master=new_master)
    site.ask("r2", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: site.drain("r3").get("phase") == "Drained", 30.0, "it is empty")


@pytest.mark.parametrize("new_master", [False, True])
def test_a_vm_leaves_a_node_that_is_behind_and_has_given_it_up(site, new_master):
    fail_on_r3(site, "QemuCrashed", off_by=-DAY, new_master=new_master)
    site.world.run_until(lambda: site.owner("web") == "r2", 30.0, "another node has it")


@pytest.mark.parametrize("new_master", [False, True])
def test_a_node_that_is_ahead_is_tried_again_in_time(site, monkeypatch, new_master):
    monkeypatch.setattr(failures, "FORGET_AFTER", 60.0)
    fail_on_r3(site, "QemuCrashed", off_by=DAY, new_master=False)
    site.world.run_until(lambda: site.owner("web") == "r2", 30.0, "another node has it")
    site.cluster.hosts["r3"].suffer(Faults())
    if new_master:
        restart(site)
    site.ask("r1", NodeVerb.DRAIN, "r2")
    site.world.run_for(20.0)
    assert site.owner("web") == "r2"
    site.world.run_until(lambda: site.owner("web") == "r3", 90.0, "its failures are forgotten")


@pytest.mark.parametrize("kept", [1, 50])
def test_a_migration_that_is_dated_ahead_hides_no_failure_of_a_later_one(site, monkeypatch, kept):
    monkeypatch.setattr(master, "KEPT", kept)
    site.run("web")
    site.world.node("r1").jump(DAY)
    site.ask("r1", NodeVerb.UNCORDON, "r2")
    site.ask("r1", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: site.drain("r3").get("phase") == "Drained", 30.0, "it has migrated")
    site.world.node("r1").jump(-DAY)
    site.cluster.wire.breaks["web"] = Stage.HOLD
    site.ask("r1", NodeVerb.UNCORDON, "r3")
    site.ask("r1", NodeVerb.DRAIN, "r2")
    site.world.run_until(lambda: site.owner("web") == "r3", 30.0, "it is restarted instead")
    assert [each.phase for each in migrations(site) if each.source == "r2"] == ["Failed"]
