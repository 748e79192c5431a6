"""When another host's watchdog is a proof."""

from dataclasses import replace

import pytest

from reconciler.loops.fencing.watchdog_proof import WatchdogFacts, WatchdogFencer
from reconciler.resources import keys
from reconciler.resources.errors import FenceFailed
from reconciler.resources.fencing import FenceOrder, FenceRecord, WatchdogExpired
from reconciler.resources.records import load
from reconciler.sim.clock import VirtualClock
from reconciler.sim.scenarios.invariants import Invariants
from reconciler.sim.world import World
from reconciler.testing.fencer_contract import CountingGuard
from tests.loops.people import ROOT, People, vm, with_watchdogs

ORDER = FenceOrder(id="id", node="r3", incident="r3-5", boot_id="boot-1")
FACTS = WatchdogFacts(identity="IPMI", period=10.0, session=5, boot_id="boot-1", lease_age=40.0, looked=40.0)
FILE = "/files/db.root.raw"


async def proof_of(facts):
    """By a fencer that has known of them since the time 0."""
    return await WatchdogFencer(lambda node: facts, VirtualClock()).fence(ORDER, CountingGuard(), timeout=1.0)


async def test_others_wait_three_periods_and_a_half_and_a_margin():
    assert await proof_of(FACTS) == WatchdogExpired(device="IPMI", seconds=40.0)


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (None, "no armed hardware watchdog"),
        (replace(FACTS, identity="Software Watchdog"), "which is no proof"),
        (replace(FACTS, identity=""), "which is no proof"),
        (replace(FACTS, boot_id="boot-0"), "in another boot"),
    ],
)
async def test_a_watchdog_that_cannot_be_counted_on_is_no_proof(facts, why):
    assert why in WatchdogFencer(lambda node: facts, VirtualClock()).unready(ORDER)
    with pytest.raises(FenceFailed, match=why):
        await proof_of(facts)


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (replace(FACTS, lease_age=39.9), "for sure in 0 s"),
        (replace(FACTS, lease_age=39.0), "for sure in 1 s"),
        pytest.param(replace(FACTS, identity="iTCO_wdt"), "for sure in 30 s", id="it counts twice"),
    ],
)
async def test_nor_is_one_whose_wait_is_not_over(facts, why):
    with pytest.raises(FenceFailed, match=why):
        await proof_of(facts)


async def test_the_time_before_it_was_armed_does_not_count():
    """A daemon is back after an hour. Its session is seen sooner than its next lease."""
    clock, facts = VirtualClock(), FACTS
    fencer = WatchdogFencer(lambda node: facts, clock)
    assert not fencer.unready(ORDER)
    clock.advance(3600.0)
    facts = replace(FACTS, session=6, lease_age=3600.0, looked=3600.0)
    with pytest.raises(FenceFailed, match="for sure in 40 s"):
        await fencer.fence(ORDER, CountingGuard(), timeout=1.0)


@pytest.fixture
def people():
    """With the default period, and a VM on a file, which runs on r3."""
    with World(seed=2) as world:
        people = People(world, with_watchdogs(30.0))
        Invariants(people.cluster).begin_anew()
        people.save("db", vm("db", ROOT))
        people.runs("db", FILE)
        assert people.home("db") == "r3"
        yield people


def cut_off(people):
    people.world.faults.do("isolate r3")
    people.world.faults.do("store-cut r3")


def proofs(people):
    record = people.stored(keys.fence("r3"))
    return load(FenceRecord, record).watchdog if record else ()


def test_the_vm_of_a_host_that_is_cut_off_runs_elsewhere_as_soon_as_the_wait_is_over(people):
    cut_off(people)
    people.world.run_for(110.0)
    assert people.disks("db") == ()
    people.world.run_until(lambda: people.disks("db"), 10.0, "it has failed over")
    assert people.home("db") != "r3"


@pytest.mark.parametrize("end", ["kill", "stop"])
def test_a_daemon_that_ends_just_before_the_reset_puts_it_off_by_a_period(people, end):
    cut_off(people)
    people.world.run_for(42.0 if end == "kill" else 34.0)
    people.world.faults.do(f"{end} r3")
    people.world.run_until(lambda: not people.disks("db"), 45.0, "the host is reset")
    assert people.world.now > 70.0
    assert not proofs(people)
    people.runs("db", FILE)


def test_a_daemon_that_is_stopped_disarms_it_and_its_guest_runs_on_alone(people):
    people.world.node("r3").stop()
    people.world.run_for(300.0)
    assert (people.home("db"), people.disks("db"), proofs(people)) == ("r3", (FILE,), ())


def test_a_host_that_feeds_it_under_another_name_is_not_taken_for_reset():
    """It has had that name before, so it is let in; then its daemon is stopped in order."""
    with World(seed=2) as world:
        people, r3 = People(world, with_watchdogs(30.0)), world.node("r3")

        def call(name):
            r3.kill()
            people.cluster.rename("r3", name)
            r3.start()
            world.run_for(20.0)

        people.cluster.add("r4")  # for a majority
        world.node("r4").power_on()
        call("new")
        call("r3")
        people.save("db", vm("db", ROOT, nodeSelector="{node: r3}"))
        people.runs("db", FILE)
        call("new")
        assert people.cluster.loops("r3").name == "new"
        r3.stop()
        world.run_for(600.0)
        assert people.stored(keys.fence("r3"))
        assert not proofs(people)
