"""A node loses contact while it has a guest of which the store has no record."""

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.resources.domains import PauseReason
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.verbs import ask_of_vm
from reconciler.sim.world import World
from tests.loops.mastership.test_takeovers import MAINTENANCE, NODES, Lab, vm

pytestmark = pytest.mark.slow

CORDON = MAINTENANCE.replace("maintenance", "unschedulable")


@pytest.fixture
def lab():
    """`web` runs on r3, and `db`, for whose sake r3 is fenced; `lab.before` is the store without `web`."""
    with World(seed=3) as world:
        lab = Lab(world, *NODES, where="ceph")
        cordon(lab, "true")
        lab.save("db", vm("db", "ceph"))
        lab.until_recorded("db")
        lab.before = world.storage.cluster.backup()
        lab.save("web", vm("web", "ceph"))
        lab.until_recorded("web")
        yield lab


@pytest.fixture(params=["an older store", "a new store"])
def forgotten(lab, request):
    lab.save("web", "a mistake: [")
    lab.world.run_for(10.0)
    lab.stop_all()
    if request.param == "a new store":
        lab.found_anew()
    else:
        lab.world.storage.put_back(lab.before)
    lab.accept(*NODES)
    lab.world.run_for(20.0)
    assert pauses(lab) == {"r3": PauseReason.NONE}
    return lab


def pauses(lab):
    return {host: guest.pause for host, guest in lab.copies("web").items()}


def cordon(lab, value):
    lab.save("nodes", "---\n".join(CORDON.format(name, value) for name in ("r1", "r2")))


@pytest.mark.parametrize("daemon", ["the same", "a new one"])
def test_it_goes_on_when_contact_is_back(forgotten, daemon):
    lab, runs = forgotten, forgotten.runs("web")
    lab.world.storage.cut()
    lab.world.network.isolate("r3")
    lab.world.run_for(5.0)
    assert pauses(lab) == {"r3": PauseReason.ISOLATED}
    if daemon == "a new one":
        lab.world.node("r3").kill()
        lab.world.node("r3").start()
    lab.world.faults.heal()
    lab.world.run_for(20.0)
    assert (pauses(lab), lab.runs("web")) == ({"r3": PauseReason.NONE}, runs)


@pytest.mark.parametrize("lost", ["all contact", "the store"])
def test_it_stands_still_beside_the_vm_that_is_started_after_the_fence(forgotten, lost):
    lab = forgotten
    lab.world.storage.cut("r3")
    if lost == "all contact":
        lab.world.network.isolate("r3")
    lab.world.run_until(lambda: lab.cluster.site.bars("r3"), 60.0, "r3 is fenced")
    cordon(lab, "false")
    lab.save("web", vm("web", "ceph"))
    lab.world.run_until(lambda: len(lab.copies("web")) == 2, 60.0, "it starts elsewhere")
    lab.world.faults.heal()
    lab.world.run_for(60.0)
    assert pauses(lab)["r3"] is PauseReason.ISOLATED


def test_it_starts_elsewhere_when_a_host_that_has_nothing_else_dies(forgotten):
    lab = forgotten
    ask_of_vm(lab.cluster, "r1", Verb.STOP, "db")
    lab.world.run_for(10.0)
    lab.world.node("r3").power_off()
    lab.world.run_for(30.0)
    cordon(lab, "false")
    lab.save("web", vm("web", "ceph"))
    lab.until_recorded("web")


def test_a_daemon_that_starts_on_the_fenced_host_does_not_let_it_run_on(forgotten):
    lab = forgotten
    lab.world.node("r3").pause()
    lab.world.run_until(lambda: lab.cluster.site.bars("r3"), 30.0, "r3 is fenced")
    lab.world.node("r3").kill()
    lab.world.node("r3").start()
    lab.world.run_for(10.0)
    assert pauses(lab).get("r3") is not PauseReason.NONE


def test_one_that_has_just_come_by_hand_is_paused_and_then_taken_over(lab):
    by_hand.migrate(lab.cluster, "web", "r2")
    lab.world.run_until(lambda: pauses(lab) == {"r2": PauseReason.NONE}, 30.0, "it has arrived")
    runs = lab.runs("web")
    lab.world.storage.cut()
    lab.world.network.isolate("r2")
    lab.world.run_for(5.0)
    assert pauses(lab) == {"r2": PauseReason.ISOLATED}
    lab.world.faults.heal()
    lab.until_recorded("web")
    assert (pauses(lab), lab.runs("web")) == ({"r2": PauseReason.NONE}, runs)
