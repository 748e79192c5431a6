"""A guest that runs without a record leaves its host by `virsh migrate`: until another node says that it has
it, no VM of its name is started."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.loops.manifests.apply import Manifests
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.domains import ExitReason
from reconciler.resources.inventories import Inventory
from reconciler.resources.kinds import Kind
from reconciler.resources.records import load
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.verbs import ask_of_vm
from reconciler.sim.world import World
from tests.loops.mastership.test_takeovers import MAINTENANCE, NODES, Lab, vm

pytestmark = pytest.mark.slow


@pytest.fixture(params=["on the VM's node", "on another node"])
def lab(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """`web` was deleted and made again, and runs on another node; the store is from before that."""
    with World(seed=3) as world:
        lab = Lab(world, *NODES)
        lab.save("web", vm("web", "files"))
        lab.until_recorded("web")
        world.run_for(40.0)
        (home,), backup = lab.copies("web"), world.storage.cluster.backup()
        manifests = Manifests(lab.cluster.loops("r1").manifests)
        world.call("r1", lambda _: manifests.delete(Kind.VIRTUAL_MACHINE, "web", purge=False))
        world.run_until(lambda: lab.record(keys.spec(Kind.VIRTUAL_MACHINE, "web")) == b"{}", 60.0)
        lab.save("node", MAINTENANCE.format(home, "true"))
        lab.save("web", vm("web", "files"))
        lab.until_recorded("web")
        lab.stop_all()
        world.storage.cluster.restore(backup)
        lab.accept(*NODES)
        world.run_for(30.0)
        if request.param == "on the VM's node":
            by_hand.migrate(lab.cluster, "web", home)
            world.run_for(10.0)
        assert not lab.recorded("web")
        yield lab


def elsewhere(lab: Lab) -> str:
    """Not where it was started: that node takes what arrives for a start of its own, and ends it."""
    ((host, guest),) = lab.copies("web").items()
    return min(set(NODES) - {host, guest.node})


def noted(lab: Lab) -> list[str]:
    return [node for node in NODES if load(Inventory, lab.record(keys.inventory(node))).left]


@pytest.mark.parametrize("said", [ExitReason.MIGRATED, ExitReason.UNKNOWN])
@pytest.mark.parametrize("listens", [True, False], ids=["to a daemon", "to a host whose daemon is off"])
def test_the_vm_waits_until_the_guest_is_found_and_has_ended(
    lab: Lab, listens: bool, said: ExitReason
) -> None:
    target = elsewhere(lab)
    if not listens:
        lab.world.node(target).stop()
        lab.world.run_for(5.0)
    there = by_hand.migrate(lab.cluster, "web", target, said=said)
    lab.world.run_for(60.0)
    if not listens:
        lab.world.node(target).start()
        lab.world.run_for(10.0)
    assert (lab.runs("web"), noted(lab)) == ({there.incarnation}, [])
    by_hand.destroy(lab.cluster, "web")
    lab.until_recorded("web")


@pytest.mark.parametrize("watched", [True, False], ids=["seen", "while its daemon is off"])
def test_after_one_that_went_to_a_host_outside_the_vm_starts_on_a_persons_word_only(
    lab: Lab, watched: bool
) -> None:
    (source,) = lab.copies("web")
    if not watched:
        lab.world.node(source).stop()
        lab.world.run_for(3.0)
    by_hand.migrate(lab.cluster, "web", "")
    lab.world.run_for(1.0)
    if not watched:
        lab.world.node(source).start()
    lab.world.run_for(90.0)
    assert lab.copies("web") == {}
    assert f"has left node {source}" in lab.status("web").message
    assert "`vcl retry web`" in lab.status("web").message
    ask_of_vm(lab.cluster, "r1", Verb.RETRY, "web")
    lab.until_recorded("web")
    lab.world.run_for(1.0)
    assert noted(lab) == []


def test_one_that_ended_with_its_host_keeps_nothing_from_starting(lab: Lab) -> None:
    host = lab.world.node(*lab.copies("web"))
    host.power_off()
    lab.world.run_for(5.0)
    host.power_on()
    lab.until_recorded("web")


def test_an_inventory_that_a_takeover_has_written_over_with_an_older_one_is_made_anew(lab: Lab) -> None:
    """A takeover takes its VM out of the inventory as this node last saw that."""
    (node,) = lab.copies("web")
    key, writer = keys.inventory(node), lab.cluster.loops(node).writer
    older = lab.record(key)
    by_hand.destroy(lab.cluster, "web")
    lab.until_recorded("web")
    lab.world.run_for(10.0)
    lab.world.call(node, lambda _: writer.commit(puts={key: older}))
    lab.world.run_for(1.0)
    assert (len(load(Inventory, older).strays), load(Inventory, lab.record(key)).strays) == (1, ())
