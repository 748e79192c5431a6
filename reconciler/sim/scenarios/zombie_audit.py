"""Whether a guest that storage has shut out goes on running beside another copy, though its daemon could
pause it: that has a session and is not frozen, its hypervisor is well, and it can know of the fence. One that
hears other nodes and cannot read the blocklist waits for `storageGrace`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from reconciler.resources.domains import PauseReason
from reconciler.sim.guests.guests import Faults, Guest, Life
from reconciler.sim.site.cluster import SimCluster

WITHIN = 5.0
"""Seconds that a daemon has for it."""


class ZombieAudit:
    """`broken`: what happened that must not."""

    def __init__(self, cluster: SimCluster) -> None:
        self.broken: list[str] = []
        self._cluster = cluster
        self._since: dict[tuple[str, str], float] = {}
        """By host and VM, of each such guest: since when its daemon could act."""

    def note(self, hosts: Mapping[str, Sequence[Guest]], writers: Sequence[tuple[str, Guest]]) -> None:
        """The guests of each host, whenever one has changed; `writers`: those that run and may write."""
        where = {guest.name: host for host, guest in writers}
        self._since = {
            (host, guest.name): self._since.get((host, guest.name), self._cluster.world.now)
            for host, guests in hosts.items()
            for guest in guests
            if guest.life is Life.ALIVE and guest.pause is PauseReason.NONE
            if where.get(guest.name, host) != host
        }

    def look(self) -> None:
        """After every event."""
        for (host, vm), since in self._since.items():
            now = self._cluster.world.now
            if not self._can_act(host):
                self._since[host, vm] = now
            elif now - since > WITHIN:
                self.broken.append(f"vm {vm} runs on {host} beside another copy, and its daemon lets it")

    def _can_act(self, name: str) -> bool:
        cluster = self._cluster
        node, host = cluster.world.node(name), cluster.hosts[name]
        awake = node.running and not node.paused and host.running is not None
        alone = all(
            cluster.world.network.direction(other, name).cut for other in cluster.hosts if other != name
        )
        knows = alone or (cluster.site is not None and cluster.site.shuts_out(name))
        behind = host.hypervisor is not None and host.hypervisor.backlog
        return awake and knows and host.faults == Faults() and not behind
