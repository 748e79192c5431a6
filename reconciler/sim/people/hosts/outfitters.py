"""People who add a host to the cluster, take one out, and bring that one back as it is."""

from __future__ import annotations

from random import Random

from reconciler.resources import keys
from reconciler.sim.guests.guests import Life
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.verbs import ask_to_forget
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

LOOK = 10.0
TRIES = (1.0, 5.0, 9.0, 15.0, 25.0)
"""Seconds after a host went: `vcl delete node` is refused while it is heard, or has VMs."""
AWAY = (("stop", "start"), ("power-off", "power-on"), ("isolate", "heal-network"), ("pause", "resume"))


class Outfitters:
    """They add one host at most, and do not drain one before they take it out: vcl has to refuse."""

    def __init__(self, cluster: SimCluster, agenda: Agenda, seed: int) -> None:
        self._cluster = cluster
        self._agenda = agenda
        self._random = Random(f"{seed}/outfitters")
        self._new = f"r{len(cluster.hosts) + 1}"
        self._until: dict[str, float] = {}
        """Of the hosts that they have taken out, how long each is left alone."""

    def begin(self, pace: float) -> None:
        """Now and then. In the end all hosts are members."""
        self._bring_back()
        acts = (self._add, self._take_out, self._take_out)
        self._agenda.now_and_then(self._random, 20.0 + 5 * pace, lambda: self._random.choice(acts)())

    def _add(self) -> None:
        """With an empty directory, at any place in the hierarchy, and equipped like the first."""
        cluster = self._cluster
        if self._new not in cluster.hosts:
            cluster.world.say(f"{self._new} joins")
            cluster.add(self._new, rank=self._random.randrange(len(cluster.hosts) + 1))
            new, first = cluster.hosts[self._new], cluster.hosts[min(cluster.hosts)]
            new.devices, new.watchdog = first.devices, first.watchdog
            cluster.world.node(self._new).power_on()

    def _take_out(self) -> None:
        random, world = self._random, self._cluster.world
        host = random.choice(sorted(self._cluster.hosts))
        (goes, comes), lasts = random.choice(AWAY), random.uniform(5.0, 50.0)
        world.faults.do(f"{goes} {host}")
        world.schedule.call_later(lasts, world.faults.do, f"{comes} {host}")
        self._until[host] = min(world.now + lasts + random.uniform(0.0, 30.0), self._agenda.ends)
        for after in TRIES:
            on = random.choice(sorted(self._cluster.hosts))
            if after < lasts and world.now + after < self._agenda.ends - TRIES[-1]:
                world.schedule.call_later(after, self._delete, host, on)

    def _bring_back(self) -> None:
        """For ever. A deleted node joins at its next start; one that is fenced, after a boot."""
        cluster, world = self._cluster, self._cluster.world
        world.schedule.call_later(LOOK, self._bring_back)
        for host, until in sorted(self._until.items()):
            node, name = world.node(host), cluster.hosts[host].node
            if not node.running or world.now < until or stored(cluster, keys.member(name)) is not None:
                continue
            if cluster.site is not None and cluster.site.bars(host):
                node.power_off()
                node.power_on()
            elif cluster.loops(host) is not None:
                node.stop()
                node.start()

    def _delete(self, host: str, on: str) -> None:
        """Not one with guests that an older store may not know: vcl would take that as their word."""
        cluster = self._cluster
        guests = any(guest.life is Life.ALIVE for guest in cluster.guests(host))
        member = stored(cluster, keys.member(host)) is not None
        if member and not (guests and cluster.world.storage.times_put_back):
            ask_to_forget(cluster, on, host)
