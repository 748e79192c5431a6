"""A guest whose agent falls silent, in a cluster."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults
from reconciler.sim.scenarios.verbs import ask_of_vm
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow

SILENT = GuestFaults(hangs_after=0.0)


@pytest.fixture
def audited() -> bool:
    return True


@pytest.fixture
def site(audited: bool) -> Iterator[Site]:
    """The agent of db has answered."""
    with World(seed=3) as world:
        site = Site(world, audited=audited).started()
        lively = "{initialDelaySeconds: 0, periodSeconds: 2, timeoutSeconds: 1}"
        site.cluster.save("r1", "db.yaml", virtual_machine("db", liveness=lively))
        world.run_for(6.0)
        yield site


def suffer(site: Site, faults: GuestFaults) -> None:
    for host in site.cluster.hosts.values():
        host.suffer(Faults(guests={ALL: faults}))


def runs(site: Site) -> set[str]:
    guests = (guest for host in site.cluster.hosts for guest in site.ceph.living(host))
    return {guest.incarnation for guest in guests if guest.name == "db"}


@pytest.mark.parametrize("seconds", [8.0, 60.0])
@pytest.mark.parametrize("outage", ["store-stall", "store-cut"])
def test_one_that_waits_for_the_same_ceph_as_the_store_goes_on(
    site: Site, outage: str, seconds: float
) -> None:
    (first,) = runs(site)
    site.world.faults.do(outage)
    suffer(site, SILENT)
    site.world.run_for(seconds)
    site.world.faults.do("store-heal")
    suffer(site, GuestFaults())
    site.world.run_for(60.0)
    assert runs(site) == {first}
    assert not site.world.log.said("the guest hangs")


def test_one_that_stays_silent_when_the_store_is_back_is_ended(site: Site) -> None:
    (first,) = runs(site)
    site.world.faults.do("store-stall")
    suffer(site, SILENT)
    site.world.run_for(20.0)
    assert runs(site) == {first}
    site.world.faults.do("store-heal")
    site.world.run_until(lambda: first not in runs(site), 30.0, "it is ended")


def test_one_that_has_recovered_while_its_end_waited_for_the_store_goes_on(site: Site) -> None:
    (first,) = runs(site)
    suffer(site, SILENT)
    site.world.run_until(lambda: bool(site.world.log.said("(3 in a row)")), 10.0, "it counts as hung")
    site.world.faults.do("store-cut")
    suffer(site, GuestFaults())
    site.world.run_for(30.0)
    site.world.faults.do("store-heal")
    site.world.run_for(60.0)
    assert runs(site) == {first}


def test_one_that_boots_slowly_after_a_reset_goes_on(site: Site) -> None:
    (first,) = runs(site)
    suffer(site, GuestFaults(boot_delay=20.0))
    ask_of_vm(site.cluster, "r1", Verb.RESET, "db")
    site.world.run_for(30.0)
    assert site.claim("db").reset
    assert runs(site) == {first}


@pytest.mark.parametrize("audited", [False], ids=["with a store that is put back"])
def test_one_that_may_not_be_ended_yet_is_not_looked_at_without_rest(site: Site) -> None:
    """Virtual time would stand still."""
    (first,), home, world = runs(site), site.claim("db").node, site.world
    backup = world.storage.cluster.backup()
    site.cluster.save("r1", "later.yaml", virtual_machine("later"))
    world.run_for(2.0)
    for name, host in site.cluster.hosts.items():
        world.node(name).stop()
        host.accepts = True
    world.run_for(3.0)
    world.storage.put_back(backup)
    world.node(home).start()
    world.run_for(2.0)
    suffer(site, SILENT)
    world.run_for(20.0)
    assert world.log.said("(3 in a row)")
    assert runs(site) == {first}
    for name in site.cluster.hosts:
        world.node(name).start()
    world.run_until(lambda: first not in runs(site), 30.0, "it is ended")
