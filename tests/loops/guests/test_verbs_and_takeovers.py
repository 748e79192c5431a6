"""What was asked of a guest is done once, also when a node takes the guest over in between."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.loops.guests.steps import actions
from reconciler.planning.guests.intents import Verb
from reconciler.planning.guests.release import emptied
from reconciler.resources.domains import ExitReason, PauseReason
from reconciler.sim.guests.guests import Life, end
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.verbs import ask_of_vm
from reconciler.sim.world import World
from tests.loops.people import People, vm

BOOTING = pytest.mark.parametrize("verb", [Verb.RESTART, Verb.RESET])


class Moved:
    """The VM db, and a person with virsh."""

    def __init__(self, world, strategy="Always", grace=2):
        self.world, self.people = world, People(world)
        self.cluster = self.people.cluster
        self.people.save("db", vm("db", runStrategy=strategy).replace("Seconds: 2", f"Seconds: {grace}"))
        self.desk = "r1"
        self.ask(Verb.START)
        self.source = self.people.home("db")
        self.desk, self.target = (node for node in self.cluster.nodes if node != self.source)

    def guests(self):
        return [
            it for host in self.cluster.hosts for it in self.cluster.guests(host) if it.life is Life.ALIVE
        ]

    def booted(self):
        (guest,) = self.guests()
        return guest.booted

    def ask(self, verb):
        ask_of_vm(self.cluster, self.desk, verb, "db")
        self.world.run_for(4.0)

    def leave(self):
        """To a host whose vcld is stopped."""
        self.world.node(self.target).stop()
        by_hand.migrate(self.cluster, "db", self.target)
        self.world.run_until(lambda: not self.people.home("db"), 30.0, "its claim is emptied")

    def arrive(self):
        self.world.node(self.target).start()
        self.world.run_until(lambda: self.people.home("db") == self.target, 30.0, "it is taken over")
        self.world.run_for(8.0)


@pytest.fixture
def world():
    with World(seed=3) as world:
        yield world


@BOOTING
def test_what_is_asked_meanwhile_is_done_once(world, verb):
    db = Moved(world)
    first = db.booted()
    db.leave()
    db.ask(verb)
    db.arrive()
    second = db.booted()
    world.run_for(10.0)
    assert first != second == db.booted()


def test_so_is_the_word_to_go_on(world):
    db = Moved(world)
    db.leave()
    db.cluster.put(db.target, replace(db.guests()[0], pause=PauseReason.USER))
    db.ask(Verb.RESUME)
    db.arrive()
    assert [guest.pause for guest in db.guests()] == [PauseReason.NONE]


@pytest.mark.slow
@pytest.mark.parametrize("grace", [0, 2])
def test_a_restart_gives_a_manual_vm_one_more_run(world, grace):
    db = Moved(world, "Manual", grace)
    first = db.booted()
    world.node(db.source).stop()
    db.ask(Verb.RESTART)
    by_hand.migrate(db.cluster, "db", db.target)
    world.node(db.source).start()
    world.run_for(20.0)
    assert db.booted() != first
    db.cluster.put(db.people.home("db"), end(db.guests()[0], ExitReason.SHUTDOWN))
    world.run_for(20.0)
    assert not db.guests()


@pytest.mark.slow
@BOOTING
@pytest.mark.parametrize("older", [False, True], ids=["same", "older"])
def test_what_was_done_before_is_not_done_again(world, verb, older, monkeypatch):
    def without(*args, **more):
        return replace(emptied(*args, **more), reset=None, resume=None, current=False)

    if older:
        monkeypatch.setattr(actions, "emptied", without)
    db = Moved(world)
    db.ask(verb)
    booted = db.booted()
    db.leave()
    db.arrive()
    assert db.booted() == booted


@pytest.mark.slow
@BOOTING
@pytest.mark.parametrize("has_left", [False, True], ids=["claimed", "emptied"])
def test_nor_for_an_older_store_in_which_it_is_still_to_do(world, verb, has_left):
    db = Moved(world)
    db.leave() if has_left else world.node(db.source).stop()
    db.ask(verb)
    backup = world.storage.cluster.backup()
    if not has_left:
        world.node(db.source).start()
        world.run_for(15.0)
        db.leave()
    db.arrive()
    booted = db.booted()
    db.people.put_back(backup, but=db.source)  # what the last one writes is newer than every acceptance
    world.node(db.source).start()
    world.run_for(20.0)
    assert (db.booted(), db.people.home("db")) == (booted, db.target)


def test_nor_to_a_guest_that_has_stayed_where_it_was_and_that_is_said(world):
    db = Moved(world)
    first = db.booted()
    world.node(db.source).stop()
    db.ask(Verb.RESET)
    backup = world.storage.cluster.backup()
    world.node(db.source).start()
    world.run_for(10.0)
    second = db.booted()
    db.people.put_back(backup)
    assert first != second == db.booted()
    assert any("`vcl reset db` is dropped" in told for told in db.people.events("db"))


@pytest.mark.slow
@BOOTING
def test_what_is_asked_after_the_store_was_accepted_is_done(world, verb):
    db = Moved(world)
    db.ask(verb)
    db.people.put_back(world.storage.cluster.backup())
    booted = db.booted()
    db.leave()
    db.ask(verb)
    db.arrive()
    assert db.booted() != booted
    assert not any("is dropped" in told for told in db.people.events("db"))
