"""A host is cut off just as something with a file is recorded for it, and never learns that from the store.
Its word that nothing is left on it counts all the same, and it comes back without a person."""

from __future__ import annotations

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_migrate, ask_where_it_is
from reconciler.sim.world import World
from tests.sim.site.site import NODES, Site
from tests.sim.site.test_two_storages import FILES, VM, fencers

pytestmark = pytest.mark.slow
restarts = pytest.mark.parametrize("restarted", [False, True])


@pytest.fixture
def site():
    with World(seed=3) as world:
        site = Site(world, fencers=fencers, vm=VM, others=(FILES,)).started()
        if site.owner() == site.master():
            away = next(node for node in NODES if node != site.master())
            ask_to_migrate(site.cluster, site.master(), "web", away)
            world.run_until(lambda: site.owner() == away and not site.claim().paused, 30.0, "it has moved")
            world.run_for(5.0)
        yield site


def third(site):
    return next(node for node in NODES if node not in (site.owner(), site.master()))


def cut_off(site, host):
    site.world.network.isolate(host)
    site.world.storage.cut(host)


def fenced_and_heard_again(site, host, *, restarted=False):
    world = site.world
    world.run_until(lambda: site.record(host) is not None and site.record(host).missing, 30.0, "files wait")
    world.run_until(lambda: site.ceph.bars(host), 30.0, "it is shut out")
    if restarted:
        world.node(host).kill()
        world.node(host).start()
    world.network.heal()
    world.storage.heal(host)


def all_goes_on(site, host):
    world = site.world
    world.run_until(lambda: site.record(host) is None, 60.0, "the host is back")
    world.run_until(lambda: site.claim().migration is None, 30.0, "no migration is open")
    ask_of_vm(site.cluster, site.master(), Verb.START, "web")
    counted = site.counter()
    world.run_until(lambda: site.counter() > counted + 5, 60.0, "the guest counts on")
    return [node for node in NODES if site.alive_on(node)] == [site.owner()]


def stopped(site):
    ask_of_vm(site.cluster, site.master(), Verb.STOP, "web")
    site.world.run_until(lambda: not site.owner(), 90.0, "it is off")
    site.world.run_for(3.0)


@restarts
@pytest.mark.parametrize("end", ["source", "target"])
def test_a_host_that_missed_the_beginning_of_a_migration(site, end, restarted):
    target = third(site)
    host = target if end == "target" else site.owner()
    cut_off(site, host)
    ask_to_migrate(site.cluster, site.master(), "web", target)
    site.world.run_until(lambda: site.claim().migration is not None, 1.0, "the claim names both")
    fenced_and_heard_again(site, host, restarted=restarted)
    assert all_goes_on(site, host)


@restarts
def test_a_host_that_never_heard_that_its_claim_was_written(site, restarted):
    stopped(site)
    ask_of_vm(site.cluster, site.master(), Verb.START, "web")
    site.world.run_until(lambda: any("files" in disk for disk in site.claim().disks), 30.0, "a claim")
    host = site.owner()
    cut_off(site, host)
    fenced_and_heard_again(site, host, restarted=restarted)
    assert all_goes_on(site, host)


@restarts
def test_a_host_at_work_on_a_file_keeps_it_until_that_has_ended(site, restarted):
    host, world, files = site.owner(), site.world, site.cluster.files
    files.shares, files.copy_seconds = False, 3600.0 if restarted else 45.0
    stopped(site)
    ask_where_it_is(site.cluster, host, "web", "snapshot", lambda loops: loops.snapshots.take("web"))
    world.run_for(2.0)
    cut_off(site, host)
    fenced_and_heard_again(site, host)
    world.run_for(30.0)
    assert world.storage.cluster.list(keys.DISKS).items, "it may still write to the file"
    if restarted:
        world.node(host).kill()
        world.node(host).start()
    assert all_goes_on(site, host)
