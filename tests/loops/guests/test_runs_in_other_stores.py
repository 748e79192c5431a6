"""A guest that runs goes on, though the store that is put back lacks the word that has let it run."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.loops.power.requests import ShutdownRequest
from reconciler.planning.guests.intents import Verb
from reconciler.resources.domains import ExitReason, PauseReason
from reconciler.sim.guests.guests import Life, end
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_shut_down, ask_to_start
from reconciler.sim.scenarios.writing import cluster_text
from reconciler.sim.store import MemoryCluster
from reconciler.sim.world import World
from tests.loops.people import People, vm

pytestmark = pytest.mark.slow


class Db:
    """The VM db, and a person who keeps the store."""

    def __init__(self, world):
        self.world, self.people = world, People(world)
        self.cluster = self.people.cluster
        self.desk = "r1"

    def save(self, strategy):
        self.people.save("db", vm("db", runStrategy=strategy), wait=8.0)

    def ask(self, *verbs):
        for verb in verbs:
            ask_of_vm(self.cluster, self.desk, verb, "db")
            self.world.run_for(8.0)

    def guests(self):
        every = (guest for host in self.cluster.hosts for guest in self.cluster.guests(host))
        return [guest for guest in every if guest.life is Life.ALIVE]

    def runs(self):
        return [guest.incarnation for guest in self.guests() if guest.pause is PauseReason.NONE]

    def backup(self):
        return self.world.storage.cluster.backup()

    def lose_the_store(self):
        for name in self.cluster.hosts:
            self.world.node(name).stop()
        self.world.run_for(3.0)
        self.world.storage.put_back(MemoryCluster().backup())
        self.cluster.found()
        return self.backup()

    def goes_on_in(self, store):
        (run,) = self.runs()
        for host in self.cluster.hosts.values():
            host.directory.faults.slow = 2.0
        self.people.put_back(store)
        assert self.runs() == [run]

    def dropped(self):
        return sorted(told.split("`")[1] for told in self.people.events("db") if "is dropped" in told)


@pytest.fixture
def db():
    with World(seed=3) as world:
        yield Db(world)


@pytest.mark.parametrize("store", ["before the vm", "before its start", "of another strategy", "lost"])
def test_a_manual_vm_goes_on_for_this_one_run(db, store):
    backups = {"before the vm": db.backup()}
    db.save("Always")
    backups["of another strategy"] = db.backup()
    db.save("Manual")
    backups["before its start"] = db.backup()
    db.ask(Verb.START)
    db.goes_on_in(backups.get(store) or db.lose_the_store())
    assert db.dropped() == []
    db.cluster.put(db.people.home("db"), end(db.guests()[0], ExitReason.SHUTDOWN))
    db.world.run_for(20.0)
    assert db.runs() == []
    db.ask(Verb.START)
    assert len(db.runs()) == 1


@pytest.mark.parametrize("strategy", ["Always", "RerunOnFailure", "Manual"])
def test_a_vm_that_was_started_since_is_not_stopped_again(db, strategy):
    db.save(strategy)
    db.ask(Verb.START, Verb.STOP)
    store = db.backup()
    db.ask(Verb.START)
    db.goes_on_in(store)
    assert db.dropped() == ["vcl stop db"]
    db.ask(Verb.STOP)
    assert db.runs() == []


@pytest.mark.parametrize("verbs", [(Verb.STOP, Verb.START), (Verb.PAUSE, Verb.RESUME)], ids=["stop", "pause"])
def test_nor_for_a_request_that_was_taken_back_before_its_node_heard_of_it(db, verbs):
    db.save("Always")
    home = db.people.home("db")
    db.desk = min(set(db.cluster.hosts) - {home})
    db.world.node(home).stop()
    db.ask(verbs[0])
    store = db.backup()
    db.ask(verbs[1])
    db.goes_on_in(store)
    assert db.dropped() == [f"vcl {verbs[0]} db"]


def test_nor_for_the_list_of_stopped_vms_on_a_host_that_has_missed_its_start(db):
    db.save("Always")
    db.ask(Verb.STOP)
    db.world.node("r3").stop()
    db.world.run_for(3.0)
    db.ask(Verb.START)
    assert db.cluster.hosts["r3"].stopped.names == {"db"}
    db.goes_on_in(db.lose_the_store())
    assert db.dropped() == ["vcl stop db"]


def test_a_stop_after_the_acceptance_is_done_though_the_guest_is_taken_over_later(db):
    db.save("Manual")
    store = db.backup()
    db.ask(Verb.START)
    home = db.people.home("db")
    db.desk = min(set(db.cluster.hosts) - {home})
    db.people.put_back(store)
    db.world.node(db.desk).stop()
    by_hand.migrate(db.cluster, "db", db.desk)
    away, db.desk = db.desk, home
    db.world.run_for(10.0)
    db.ask(Verb.STOP)
    db.world.node(away).start()
    db.world.run_for(30.0)
    assert (db.runs(), db.dropped()) == ([], [])


@pytest.mark.parametrize("since", [Verb.RESUME, Verb.RESTART])
def test_nor_is_one_paused_again(db, since):
    db.save("Always")
    db.ask(Verb.PAUSE)
    store = db.backup()
    db.ask(since)
    db.goes_on_in(store)
    assert db.dropped() == ["vcl pause db"]
    db.ask(Verb.PAUSE)
    assert [guest.pause for guest in db.guests()] == [PauseReason.USER]


@pytest.mark.parametrize("reason", [PauseReason.USER, PauseReason.MIGRATION])
def test_one_that_is_still_paused_stays_so(db, reason):
    db.save("Always")
    db.ask(Verb.PAUSE)
    store = db.backup()
    db.ask(Verb.RESTART, Verb.PAUSE)
    db.cluster.put(db.people.home("db"), replace(db.guests()[0], pause=reason))
    db.people.put_back(store)
    db.people.says("db", "paused by `vcl pause`")
    assert db.dropped() == []


@pytest.mark.parametrize("was", ["Halted", "Manual", None], ids=str)
def test_a_manifest_that_lets_it_run_since_counts_in_time(db, was):
    db.save(was or "Always")
    if was is None:
        db.people.save("db", None, wait=30.0)
    store = db.backup()
    db.save("Always")
    db.goes_on_in(store)


def test_so_does_that_of_its_cluster(db):
    db.people.save("cluster", cluster_text(more='power: "Off"').decode())
    db.save("Always")
    store = db.backup()
    db.people.save("cluster", cluster_text().decode(), wait=8.0)
    db.goes_on_in(store)


def test_and_that_of_its_node(db):
    db.people.save("db", vm("db", evictionStrategy="Stop"), wait=8.0)
    home = db.people.home("db")
    node = f"apiVersion: vcl/v1\nkind: Node\nmetadata: {{name: {home}}}\nspec: {{maintenance: true}}\n"
    db.world.node(home).stop()
    db.world.run_for(3.0)
    db.people.save("node", node)
    store = db.backup()
    db.people.save("node", node.replace("true", "false"))
    db.goes_on_in(store)


def test_a_directory_that_is_away_is_not_waited_for_for_ever(db):
    db.save("Always")
    store = db.backup()
    db.ask(Verb.STOP)
    for host in db.cluster.hosts.values():
        host.directory.faults.gone = True
    db.people.put_back(store)
    assert len(db.runs()) == 1
    assert any("manifests of this node could not be read in time" in it for it in db.people.events("r1"))


def test_a_vm_that_is_halted_by_its_manifest_needs_its_start_again(db):
    db.save("Halted")
    store = db.backup()
    db.ask(Verb.START)
    db.people.put_back(store)
    assert db.runs() == []
    db.people.says("db", "runStrategy is Halted; `vcl start db` starts it")


def test_a_cluster_that_was_started_since_is_not_shut_down_again(db):
    db.save("Always")
    ask_to_shut_down(db.cluster, "r1", ShutdownRequest())
    db.world.run_for(20.0)
    assert db.runs() == []
    store = db.backup()
    ask_to_start(db.cluster, "r1")
    db.world.run_for(30.0)
    db.goes_on_in(store)
