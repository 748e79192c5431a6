"""A guest that vcl has told to end has not powered itself off: when the reason is over, it runs again."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources.domains import ExitReason
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults, end
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.verbs import ask_of_node, ask_of_vm
from reconciler.sim.scenarios.writing import CLUSTER, cluster_text, virtual_machine
from reconciler.sim.world import World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow

SLOW = 8.0
"""Seconds that the guest takes to power off."""


class Db:
    """A VM of that name, which runs, and cannot migrate."""

    def __init__(self, site: Site, strategy: str) -> None:
        self.site, self.cluster, self.world, self.strategy = site, site.cluster, site.world, strategy
        self.cluster.save("r1", CLUSTER, cluster_text())
        self.save()
        self.world.run_for(2.0)
        ask_of_vm(self.cluster, "r1", Verb.START, "db")
        self.world.run_for(2.0)
        self.home = site.claim("db").node
        (self.first,) = (guest for guest in self.cluster.guests(self.home) if guest.name == "db")
        self.suffer(GuestFaults(shutdown_delay=SLOW))

    def save(self, strategy: str = "", on: str = "r1") -> None:
        text = virtual_machine("db", runStrategy=strategy or self.strategy, note=f"at {self.world.now}")
        self.cluster.save(on, "db.yaml", text + b"  evictionStrategy: Stop\n")

    def wish(self, what: Verb | str, on: str) -> None:
        """A verb, or another runStrategy."""
        ask_of_vm(self.cluster, on, what, "db") if isinstance(what, Verb) else self.save(what, on)

    def suffer(self, faults: GuestFaults) -> None:
        self.cluster.hosts[self.home].suffer(Faults(guests={ALL: faults}))

    def is_asked(self) -> bool:
        return any(it.name == "db" and it.ends is not None for it in self.cluster.guests(self.home))

    def runs_anew(self) -> bool:
        guests = (it for host in running(self.cluster, "db") for it in self.cluster.guests(host))
        return any(it.name == "db" and it.incarnation != self.first.incarnation for it in guests)

    def drain(self, on: bool) -> None:
        ask_of_node(self.cluster, "r1", NodeVerb.DRAIN if on else NodeVerb.UNCORDON, self.home)

    def remove(self, on: bool) -> None:
        self.cluster.save("r1", "db.yaml", None) if on else self.save()

    def power_off(self, on: bool) -> None:
        self.cluster.save("r1", CLUSTER, cluster_text(note=f"{on}", more=f"power: '{'Off' if on else 'On'}'"))


@pytest.fixture
def site() -> Iterator[Site]:
    with World(seed=3) as world:
        yield Site(world).started()


@pytest.mark.parametrize("strategy", ["RerunOnFailure", "Manual"])
@pytest.mark.parametrize("reason", [Db.drain, Db.remove, Db.power_off])
@pytest.mark.parametrize("lasts", [1.0, 2 * SLOW], ids=["while it powers off", "afterwards"])
def test_it_runs_again_when_the_reason_is_over(site: Site, strategy: str, reason, lasts: float) -> None:
    db = Db(site, strategy)
    reason(db, True)
    site.world.run_until(db.is_asked, 30.0, "it is asked")
    site.world.node(db.home).kill()
    site.world.node(db.home).start()
    site.world.run_for(lasts)
    reason(db, False)
    site.world.run_until(db.runs_anew, 60.0, "it runs again")


@pytest.mark.parametrize("away", [1.0, 2 * SLOW], ids=["while it powers off", "afterwards"])
@pytest.mark.parametrize(
    ("strategy", "first", "then"),
    [
        ("Always", Verb.STOP, "RerunOnFailure"),
        ("Always", Verb.RESTART, "RerunOnFailure"),
        ("RerunOnFailure", "Halted", "RerunOnFailure"),
        ("RerunOnFailure", Verb.STOP, Verb.START),
        ("Manual", Verb.STOP, Verb.START),
        ("Manual", Verb.RESTART, Verb.RETRY),
    ],
)
def test_a_new_daemon_knows_that_it_was_asked(site: Site, strategy, first, then, away) -> None:
    db = Db(site, strategy)
    other = next(node for node in site.cluster.nodes if node != db.home)
    db.wish(first, other)
    site.world.run_until(db.is_asked, 30.0, "it is asked")
    site.world.node(db.home).stop()
    db.wish(then, other)
    site.world.run_for(away)
    site.world.node(db.home).start()
    site.world.run_until(db.runs_anew, 60.0, "it runs again")
    assert not site.world.log.said("ended by itself")


def test_so_does_a_node_that_a_person_moves_it_to_meanwhile(site: Site) -> None:
    db = Db(site, "RerunOnFailure")
    other = next(node for node in site.cluster.nodes if node != db.home)
    db.suffer(GuestFaults(shutdown_delay=5 * SLOW))
    db.save("Halted")
    site.world.run_until(db.is_asked, 30.0, "it is asked")
    db.save()
    site.world.run_for(1.0)
    by_hand.migrate(site.cluster, "db", other)
    site.world.run_until(lambda: site.claim("db").node == other, 30.0, "it is taken over")
    site.world.run_until(lambda: not running(site.cluster, "db"), 60.0, "it powers off")
    site.world.run_until(db.runs_anew, 60.0, "it runs again")


@pytest.mark.parametrize(("strategy", "runs"), [("RerunOnFailure", True), ("Manual", False)])
def test_after_halted_it_is_as_a_new_vm_of_its_strategy(site: Site, strategy: str, runs: bool) -> None:
    db = Db(site, strategy)
    db.save("Halted")
    site.world.run_for(2 * SLOW)
    db.save()
    site.world.run_for(20.0)
    assert db.runs_anew() is runs


@pytest.mark.parametrize("strategy", ["RerunOnFailure", "Manual"])
def test_one_that_has_powered_itself_off_stays_off_whatever_comes_and_goes(site: Site, strategy: str) -> None:
    db = Db(site, strategy)
    site.cluster.put(db.home, end(db.first, ExitReason.SHUTDOWN))
    for reason in (db.drain, db.remove, db.power_off):
        for on in (True, False):
            site.world.run_for(10.0)
            reason(on)
    site.world.run_for(20.0)
    assert not running(site.cluster, "db")


@pytest.mark.parametrize(
    ("strategy", "is_back", "runs"),
    [("RerunOnFailure", True, True), ("Manual", True, False), ("Manual", False, True)],
)
def test_when_its_host_dies(site: Site, strategy: str, is_back: bool, runs: bool) -> None:
    db = Db(site, strategy)
    site.world.node(db.home).power_off()
    if is_back:
        site.world.node(db.home).power_on()
    site.world.run_for(60.0)
    assert db.runs_anew() is runs


def test_that_it_had_to_be_ended_by_force_is_kept_for_the_worth_of_a_snapshot(site: Site) -> None:
    db = Db(site, "Always")
    db.suffer(GuestFaults(refuses_shutdown=True))
    db.power_off(True)
    site.world.run_until(lambda: not site.claim("db").node, 200.0, "it is ended")
    assert site.claim("db").exit == ExitReason.DESTROYED
