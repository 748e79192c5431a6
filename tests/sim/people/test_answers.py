"""People mend what they have written wrongly."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources import keys
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.records import load
from reconciler.resources.status import NodeMasterStatus
from reconciler.sim.people import by_hand
from reconciler.sim.people.answers import Answers
from reconciler.sim.scenarios.expect import running, stored
from reconciler.sim.scenarios.leftovers import leftovers
from reconciler.sim.scenarios.verbs import ask_of_node, ask_of_vm, ask_to_delete
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import World
from tests.loops.people import People, default_pool, pool, put_back, vm
from tests.sim.site.site import NODES, Site

pytestmark = pytest.mark.slow


def test_a_vm_that_names_the_image_of_another_gets_its_own() -> None:
    with World(seed=3) as world:
        site, saved = Site(world).started(), []
        site.cluster.save("r1", "copy.yaml", virtual_machine("copy", disk="1Gi", image="web.root"))
        world.run_for(10.0)
        answers = Answers(site.cluster, Random(0), lambda *words: saved.append(words), choose=True)
        answers.give("web")
        answers.give("copy")
        assert saved == [("copy", {})]


def test_so_does_one_whose_disk_is_that_image_by_its_record_alone() -> None:
    with World(seed=3) as world:
        site, saved = Site(world).started(), []
        ask_of_vm(site.cluster, "r1", Verb.STOP, "web")
        world.run_until(lambda: not site.owner(), 30.0, "web is stopped")
        disk = {"disk": "1Gi", "called": "data"}
        site.cluster.save("r1", "copy.yaml", virtual_machine("copy", image="web.root", **disk))
        world.run_until(lambda: running(site.cluster, "copy"), 30.0, "copy runs on its image")
        site.cluster.save("r1", "copy.yaml", virtual_machine("copy", **disk))
        for verb, name in ((Verb.STOP, "copy"), (Verb.START, "web"), (Verb.START, "copy")):
            ask_of_vm(site.cluster, "r1", verb, name)
            world.run_for(10.0)
        Answers(site.cluster, Random(0), lambda *words: saved.append(words), choose=True).give("copy")
        assert saved == [("copy", {})]


class TestAPurgeThatWaitsForADiskOfWhichAnOlderStoreHasNoRecord:
    @pytest.fixture
    def people(self):
        with World(seed=3) as world:
            people = People(world)
            people.save("pools", f"{pool('other', '/other')}---\n{default_pool('other')}")
            people.save("maker", vm("maker", "{name: root, size: 1Gi, pool: files, image: data}"))
            people.runs("maker", "/files/data.raw")
            ask_of_vm(people.cluster, "r1", Verb.STOP, "maker")
            people.runs("maker")
            backup = world.storage.cluster.backup()
            people.save("heir", vm("heir", "{name: root, size: 1Gi, pool: files, image: data}"))
            people.runs("heir", "/files/data.raw")
            people.save("heir", vm("heir", "{name: root, size: 1Gi, image: data}"))
            people.put_back(backup)
            ask_to_delete(people.cluster, "r1", Kind.VIRTUAL_MACHINE, "maker")
            people.says("maker", "by VM heir", "stop the other one, or name the image and its pool")
            yield people

    def test_they_restart_the_vm_which_is_told_where_the_image_went(self, people) -> None:
        Answers(people.cluster, Random(0), print, choose=True).see_to_deletions()
        people.says("heir", "its data may be in files/data", "to get it back: mv -n")
        people.world.run_for(5.0)
        assert people.stored(keys.spec(Kind.VIRTUAL_MACHINE, "maker")) is None

    def test_it_spares_the_image_when_the_manifest_names_its_pool(self, people) -> None:
        people.save("heir", vm("heir", "{name: root, size: 1Gi, pool: files, image: data}"), wait=30.0)
        assert "kept files/data: VM 'heir' names it" in people.events("maker")
        assert people.disks("heir") == ("/files/data.raw",)


@pytest.mark.parametrize("same", [False, True])
def test_of_what_runs_twice_they_end_another_vm_of_the_name_and_never_a_copy(same: bool) -> None:
    with World(seed=3) as world:
        site = Site(world, audited=False).started()
        (guest,) = site.cluster.guests(site.owner())
        other = min(set(NODES) - {site.owner()})
        second = replace(guest, node=other, uid=guest.uid if same else "later", writable=())
        site.cluster.put(other, second)
        world.run_until(lambda: world.log.said("Nothing is done to either"), 60.0, "it is told")
        world.run_for(3.0)
        Answers(site.cluster, Random(0), print, choose=True).end_namesakes()
        assert (site.alive_on(site.owner()), site.alive_on(other)) == (True, same)


def test_they_end_another_vm_that_stands_in_the_place_of_one_of_its_name() -> None:
    with World(seed=3) as world:
        site = Site(world, audited=False).started()
        home = site.owner()
        (guest,) = site.cluster.guests(home)
        site.cluster.put(home, replace(guest, uid="later"))
        world.run_until(lambda: world.log.said("until a person ends it"), 60.0, "it is told")
        world.run_for(1.0)
        Answers(site.cluster, Random(0), print, choose=True).end_earlier()
        assert [it for it in site.ceph.living(home) if it.uid == "later"] == []


def test_they_end_an_earlier_vm_for_which_one_of_its_name_waits() -> None:
    with World(seed=3) as world:
        site = Site(world, audited=False).started()
        (guest,) = site.cluster.guests(site.owner())
        other = min(set(NODES) - {site.owner()})
        site.cluster.put(other, replace(guest, node=other, uid="earlier", writable=()))
        world.run_for(10.0)
        by_hand.destroy(site.cluster, "web", site.owner())
        world.run_for(30.0)
        assert not site.owner()
        Answers(site.cluster, Random(0), print, choose=True).end_earlier()
        world.run_until(site.owner, 30.0, "the later one starts")


def test_a_drain_names_a_guest_that_cannot_be_taken_over_and_they_end_it() -> None:
    with World(seed=3) as world:
        site = Site(world, audited=False).started()
        cluster, backup = site.cluster, world.storage.cluster.backup()
        cluster.save("r1", "late.yaml", virtual_machine("late", disk="1Gi"))
        world.run_for(10.0)
        (home,) = running(cluster, "late")
        image = site.ceph.images.find(RbdName(pool="vms", image="late.root"))
        for node in NODES:
            world.node(node).stop()
        world.run_for(3.0)
        for client in site.claim("late").clients:  # as a fence leaves it
            if not client.startswith("pid:"):
                site.ceph.images.block(client)
        image.lock = None
        put_back(cluster, backup)
        ask_of_node(cluster, "r1", NodeVerb.DRAIN, home)
        world.run_for(20.0)

        def drain() -> NodeMasterStatus:
            return load(NodeMasterStatus, stored(cluster, keys.master_status(Kind.NODE, home)))

        left = list(leftovers(cluster, cluster.loops("r1").views))
        assert left == [f"vm late is on {home}, which has not taken it over"]
        (waits,) = drain().waiting
        assert not waits.going, "`vcl drain` would wait for ever"
        assert waits.reason.endswith("is taken over there; see `vcl describe vm late`")
        Answers(cluster, Random(0), print, choose=True).end_what_is_cut_off()
        world.run_until(lambda: drain().finished and running(cluster, "late"), 60.0, "it runs elsewhere")


def test_after_an_unlock_they_do_not_wait_for_the_next_try() -> None:
    with World(seed=3) as world:
        site = Site(world, audited=False).started()
        ask_of_vm(site.cluster, "r1", Verb.STOP, "web")
        world.run_for(10.0)
        site.ceph.images.client("10.0.0.2").write(RbdName(pool="vms", image="web.root"), "by hand")
        ask_of_vm(site.cluster, "r1", Verb.START, "web")
        world.run_until(lambda: world.log.said("(7 times)"), 200.0, "the pauses are long")
        world.run_for(1.0)
        Answers(site.cluster, Random(0), print, choose=True).give("web")
        world.run_until(lambda: running(site.cluster, "web"), 10.0, "it runs")
