"""Hosts whose power other nodes can switch, each with an OSD; and people who switch them on again."""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from reconciler.sim.fencer import SimPowerFencer
from reconciler.sim.osds import SimOsdMap, SimOsds
from reconciler.sim.world import NodePorts, World

SECONDS = (0.05, 0.05, 2.0, 8.0)
"""That an agent takes."""


class Switches:
    """`host_of`: a node's name."""

    def __init__(self, world: World, host_of: Callable[[str], str]) -> None:
        self._world = world
        self._host_of = host_of
        self._random = Random(f"{world.seed}/switches")

    def agent(self, ports: NodePorts) -> SimPowerFencer:
        """That of one daemon. Some reach no BMC."""
        agent = SimPowerFencer(self._switch_off)
        agent.delay, agent.hang = self._random.choice(SECONDS), self._random.random() < 0.1
        return agent

    def osds(self, ports: NodePorts) -> SimOsds:
        """A daemon's way to them. What it tells Ceph ends no stall: those come and go by themselves."""
        where = {number: node.address for number, node in enumerate(self._world.nodes)}
        return SimOsds(SimOsdMap(where=where))

    def _switch_off(self, node: str) -> None:
        host = self._world.node(self._host_of(node))
        self._world.say(f"a fence agent switches {host.name} off")
        host.power_off()
        self._world.schedule.call_later(self._random.uniform(1.0, 20.0), host.power_on)
