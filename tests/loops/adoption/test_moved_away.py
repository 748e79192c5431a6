"""A person has moved a guest with `virsh migrate`, and no node has it: its VM is neither called stopped, nor
started, nor forgotten."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from reconciler.loops.manifests.apply import Manifests
from reconciler.loops.status.objects import Objects
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.domains import ExitReason
from reconciler.resources.inventories import Inventory
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, dump, load
from reconciler.sim.guests.guests import Faults
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_migrate
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, vm

pytestmark = pytest.mark.slow

VM, FILE = Kind.VIRTUAL_MACHINE, "/files/web.root.raw"


class Watchers(People):
    """They also look at what `vcl get` shows on the first node."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self.objects = Objects(self.cluster.loops("r1").cache)

    def shown(self) -> tuple[str, str]:
        status = self.objects.get(VM, "web").object["status"]
        return status["phase"], status["message"]

    def say(self, verb: Verb) -> None:
        ask_of_vm(self.cluster, "r1", verb, "web")
        self.world.run_for(30.0)

    def move_unheard(self) -> str:
        """To the node that is returned, whose daemon is off."""
        silent = min({"r2", "r3"} - {self.home("web")})
        self.world.node(silent).stop()
        self.world.run_for(10.0)
        self.move(silent)
        return silent

    def move(self, to: str = "") -> None:
        by_hand.migrate(self.cluster, "web", to)
        self.world.run_for(30.0)

    def ask_to_delete(self) -> None:
        manifests = Manifests(self.cluster.loops("r1").manifests)
        self.world.call("r1", lambda _: manifests.delete(VM, "web", purge=False))

    def is_gone(self) -> None:
        self.world.run_until(lambda: not self.stored(keys.spec(VM, "web")), 60.0, "it is gone")


@pytest.fixture
def people() -> Iterator[Watchers]:
    with World(seed=3) as world:
        people = Watchers(world)
        people.save("web", vm("web", ROOT))
        people.runs("web", FILE)
        yield people


@pytest.mark.parametrize("then", ["db", "web"], ids=["another VM gets its file", "it is made again"])
def test_its_deletion_waits_until_all_nodes_have_looked(people: Watchers, then: str) -> None:
    silent = people.move_unheard()
    (moved,) = (guest for guest in people.cluster.guests(silent) if guest.name == "web")
    people.ask_to_delete()
    people.world.run_for(10.0)
    people.save(f"new-{then}", vm(then, "{name: root, pool: files, image: web.root}"), wait=60.0)
    assert (people.disks("web"), people.disks("db")) == ((FILE,), ())
    assert people.shown()[0] == "Terminating"
    assert f"it may run on {silent}, not heard since" in people.shown()[1]
    people.world.node(silent).start()
    people.world.run_until(lambda: moved not in people.cluster.guests(silent), 60.0, "it is ended there")
    people.runs(then, FILE)


def test_its_deletion_ends_on_a_persons_word(people: Watchers) -> None:
    people.move_unheard()
    people.ask_to_delete()
    by_hand.destroy(people.cluster, "web")
    people.say(Verb.RETRY)
    people.is_gone()


def test_one_that_has_left_the_cluster_can_be_deleted(people: Watchers) -> None:
    people.move()
    people.ask_to_delete()
    people.is_gone()


@pytest.mark.parametrize("strategy", ["Always", "Manual"])
@pytest.mark.parametrize("verb", [Verb.START, Verb.RESTART])
def test_only_a_retry_says_that_it_runs_nowhere(people: Watchers, strategy: str, verb: Verb) -> None:
    people.save("web", vm("web", ROOT, runStrategy=strategy))
    people.say(Verb.START)
    people.move()
    assert people.shown()[0] == "Unknown"
    for each in (Verb.START, verb):
        people.say(each)
        assert people.disks("web") == ()
    people.say(Verb.RETRY)
    assert people.disks("web") == (FILE,)


@pytest.mark.parametrize("how", ["vcl stop", "Halted", "its file is removed"])
def test_it_is_not_called_stopped_before_a_person_says_so(people: Watchers, how: str) -> None:
    people.move()
    if how == "vcl stop":
        people.say(Verb.STOP)
    else:
        people.save("web", vm("web", ROOT, runStrategy=how) if how == "Halted" else None, wait=120.0)
    assert people.shown()[0] == "Unknown"
    assert "it runs on a host outside" in people.shown()[1]
    people.say(Verb.RETRY)
    assert (people.shown()[0], people.disks("web")) == ("Stopped", ())


def test_one_that_is_to_stop_is_stopped_where_it_is_found(people: Watchers) -> None:
    silent = people.move_unheard()
    people.say(Verb.STOP)
    assert people.shown()[0] == "Unknown"
    people.world.node(silent).start()
    people.world.run_until(lambda: people.shown()[0] == "Stopped", 60.0, "it is stopped")
    assert people.disks("web") == ()


def test_a_retry_does_not_count_for_the_next_time_that_it_leaves(people: Watchers) -> None:
    """A node that has noted the first time does not hear how it goes on."""
    silent = min({"r2", "r3"} - {people.home("web")})
    people.move()
    assert load(Inventory, people.stored(keys.inventory(silent))).departed
    people.world.node(silent).stop()
    people.say(Verb.RETRY)
    people.runs("web", FILE)
    people.move(silent)
    people.world.run_for(60.0)
    assert people.shown()[0] == "Unknown"
    assert not load(Claim, people.stored(keys.claim("web"))).node


def test_a_vm_that_an_older_store_has_as_off_is_unknown_until_all_nodes_are_heard(people: Watchers) -> None:
    people.say(Verb.STOP)
    people.put_back(people.world.storage.cluster.backup(), but="r3")
    people.objects = Objects(people.cluster.loops("r1").cache)
    assert people.shown()[0] == "Unknown"
    assert "it may run on r3, not heard since" in people.shown()[1]
    people.world.node("r3").start()
    people.world.run_for(30.0)
    assert people.shown()[0] == "Stopped"
    assert people.cluster.hosts["r1"].status.shown[VM.value, "web"]["status"]["phase"] == "Stopped"


@pytest.mark.parametrize("said", [ExitReason.MIGRATED, ExitReason.UNKNOWN])
def test_a_migration_of_vcls_that_loses_it_to_a_persons_starts_no_second_copy(
    people: Watchers, said: ExitReason
) -> None:
    """Without a reason only nodes that are heard are asked: this one's libvirt hangs."""
    third = min({"r2", "r3"} - {people.home("web")})
    if said is ExitReason.MIGRATED:
        people.world.node(third).stop()
    else:
        people.cluster.loops(third).ports.controllers["dummy"].hypervisor.faults = Faults(
            unavailable=("inventory",)
        )
    people.world.run_for(10.0)
    there = by_hand.migrate(people.cluster, "web", third, said=said)
    people.world.run_for(0.04)  # just before the guest has arrived
    ask_to_migrate(people.cluster, "r1", "web", "r1")
    people.world.run_for(60.0)
    assert people.world.log.said("MigrationFailed: neither node")
    assert people.disks("web") == (FILE,)
    assert there in people.cluster.guests(third)


def test_a_vm_that_was_started_by_hand_runs_again_when_its_migration_loses_it(people: Watchers) -> None:
    people.save("web", vm("web", ROOT, runStrategy="Manual"))
    people.say(Verb.START)
    ask_to_migrate(people.cluster, "r1", "web", "r1")
    people.world.run_until(lambda: bool(people.cluster.wire.jobs), 10.0, "it is being copied")
    by_hand.destroy(people.cluster, "web")
    people.world.run_for(10.0)
    assert people.world.log.said("has it any more: it is started again")
    people.runs("web", FILE)


def test_what_a_host_has_said_of_a_guest_that_passed_through_does_not_stay(people: Watchers) -> None:
    people.move()
    told, other = people.status("web"), min({"r2", "r3"} - {people.bound("web")})
    assert "`vcl retry web`" in told.message
    passing = {keys.node_status(VM, "web"): dump(replace(told, node=other, message="it runs here"))}
    people.world.call(other, lambda _: people.cluster.loops(other).writer.commit(puts=passing))
    people.world.run_for(10.0)
    assert people.status("web") == told
