"""What no fencing tells of: a lost node that ran nothing, and a cluster without a majority."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.resources import keys
from reconciler.resources.records import Event, load
from reconciler.sim.fencer import SimBlocklist, SimCephFencer
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.manifests import parse

pytestmark = pytest.mark.slow


VM = """apiVersion: vcl/v1
kind: VirtualMachine
metadata: {name: web}
spec: {controller: dummy, cpu: {cores: 1}, memory: 64Mi}
"""
TOLD = ("NodeLost", "FencingBegun", "NotFenced", "NoMajority", "MajorityBack")


class Hall:
    """Nodes, and what people are told of them."""

    def __init__(self, world: World, nodes: int) -> None:
        self.world = world
        names = tuple(f"r{number}" for number in range(1, nodes + 1))
        blocklist = SimBlocklist(fsid="ceph", now=lambda: world.now)
        self.cluster = SimCluster(world, names, parse, fencers=lambda ports: (SimCephFencer(blocklist),))
        self.cluster.found()
        world.power_on()
        world.run_for(20.0)
        assert self.told() == []

    def told(self) -> list[str]:
        """Reasons and objects, the oldest first; with its count, as often as it was told."""
        events = [load(Event, item.value) for item in self.world.storage.cluster.list(keys.EVENTS).items]
        events.sort(key=lambda event: (event.time, event.sequence))
        return [f"{e.reason} {e.name}" for e in events if e.reason in TOLD for _ in range(e.count)]


@pytest.fixture
def world() -> Iterator[World]:
    with World(seed=7) as made:
        yield made


def test_a_lost_node_that_ran_nothing_is_told_of_once_whoever_is_master(world: World) -> None:
    hall = Hall(world, 4)
    world.node("r4").power_off()
    world.run_for(60.0)
    assert hall.told() == ["NodeLost r4"]
    world.node("r1").stop()  # the master
    world.run_for(60.0)
    assert hall.told() == ["NodeLost r4"]
    world.node("r1").start()
    world.node("r4").power_on()
    world.run_for(30.0)
    world.node("r4").power_off()
    world.run_for(60.0)
    assert hall.told() == ["NodeLost r4"] * 2


def test_a_restart_is_no_loss_also_where_it_takes_the_majority(world: World) -> None:
    hall = Hall(world, 2)
    world.node("r2").stop()
    world.run_for(300.0)
    world.node("r2").start()
    world.run_for(60.0)
    assert hall.told() == []


def test_of_a_node_that_is_fenced_the_fencing_tells(world: World) -> None:
    hall = Hall(world, 3)
    hall.cluster.save("r1", "web.yaml", VM.encode())
    world.run_until(lambda: any(map(hall.cluster.guests, world.names)), 60.0)
    (victim,) = filter(hall.cluster.guests, world.names)
    world.node(victim).power_off()
    world.run_for(90.0)
    assert hall.told() == [f"FencingBegun {victim}"]


def test_who_is_left_without_a_majority_tells_of_it_and_of_its_end(world: World) -> None:
    hall = Hall(world, 5)
    for name in ("r1", "r2", "r3"):
        world.node(name).power_off()
    world.run_for(90.0)
    assert hall.told() == ["NoMajority cluster"]
    world.node("r2").power_on()
    world.run_for(30.0)
    assert hall.told() == ["NoMajority cluster", "MajorityBack cluster", "NodeLost r1", "NodeLost r3"]


def test_a_node_that_hears_nobody_does_not_speak_for_a_cluster_that_has_a_master(world: World) -> None:
    hall = Hall(world, 3)
    for other in ("r1", "r2"):
        world.network.cut("r3", other)
    world.run_for(90.0)
    assert "NoMajority cluster" not in hall.told()
