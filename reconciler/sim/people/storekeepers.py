"""People who put an older store back, and start all daemons with `--accept-store`, as vcld advises.

They end every daemon first, and wait until nothing of them is on its way to the store any more. Guests run
on meanwhile. One daemon may be started much later than the others.
"""

from __future__ import annotations

import re
from random import Random

from reconciler.resources import keys
from reconciler.resources.records import Claim, load
from reconciler.sim.manifests import DirectoryFaults
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.invariants import Invariants
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.store import Backup, MemoryCluster
from reconciler.sim.world import Agenda
from reconciler.sim.world.links.storage import LATE_WITHIN

LOOK = 3.0
READING = 5.0
LATE = (0.0, 0.0, 20.0, 45.0)
"""Seconds until the last daemon is started."""


class Storekeepers:
    """They take a backup of the store now and then, and put the last one back. `loses`: half of their backups
    are good for nothing, and they found the cluster anew."""

    def __init__(
        self, cluster: SimCluster, invariants: Invariants, seed: int, *, loses: bool = False
    ) -> None:
        self._loses = loses
        self._cluster = cluster
        self._invariants = invariants
        self._random = Random(f"{seed}/storekeepers")
        self._reading = Random(f"{seed}/reading")
        self._delays = Random(f"{seed}/delays")
        self._taken: Backup | None = None
        self._at_work = False

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then. Afterwards they only finish what they have begun."""
        agenda.now_and_then(self._random, 20 * pace, lambda: self._random.choice((self._take, self._begin))())
        self._cluster.world.schedule.call_later(LOOK, self._accept)

    @property
    def at_work(self) -> str:
        """What they have begun, or nothing."""
        return "an older store is being put back" if self._at_work else ""

    def _take(self) -> None:
        self._cluster.world.say("the store is backed up")
        self._taken = self._cluster.world.storage.cluster.backup()
        if self._loses and self._random.random() < 0.5:
            self._taken = MemoryCluster().backup()

    def _begin(self) -> None:
        if self._taken is not None and not self._at_work:
            self._at_work = True
            self._cluster.world.say("all daemons are ended, for an older store")
            self._end_all()

    def _end_all(self) -> None:
        world = self._cluster.world
        running = [node for node in world.nodes if node.running]
        for node in running:
            node.kill()
        world.schedule.call_later(2 * LATE_WITHIN, self._end_all if running else self._restore)

    def _restore(self) -> None:
        """Unless somebody has started a daemon meanwhile."""
        world = self._cluster.world
        if any(node.running for node in world.nodes):
            self._end_all()
            return
        assert self._taken is not None
        world.say(f"a store of revision {self._taken.revision} is put back")
        world.storage.put_back(self._taken)
        self._invariants.begin_anew()
        if not self._taken.items:
            self._cluster.found()
        self._at_work = False
        last, late = self._delays.choice(sorted(self._cluster.hosts)), self._delays.choice(LATE)
        for name, host in self._cluster.hosts.items():
            host.accepts = True
            self._read_slowly(host.directory.faults)
            if late and name == last:
                world.schedule.call_later(late, world.node(name).start)
            else:
                world.node(name).start()

    def _read_slowly(self, faults: DirectoryFaults) -> None:
        """A daemon that starts has every manifest to read."""
        faults.slow = self._reading.choice((0.0, 0.0, 0.5, 4.0))
        self._cluster.world.schedule.call_later(READING, lambda: setattr(faults, "slow", 0.0))

    def _accept(self) -> None:
        """A daemon that was away sees only later that the store is an older one, and says so."""
        world = self._cluster.world
        world.schedule.call_later(LOOK, self._accept)
        for name, host in self._cluster.hosts.items():
            node = world.node(name)
            self._end_unrecorded(name)
            if node.running and not node.paused and host.seen is not None and host.seen.doubted:
                world.say(f"{name} is started again with --accept-store")
                node.kill()
                host.accepts = True
                self._invariants.files.accepted(host.directory.files)
                node.start()

    def _end_unrecorded(self, host: str) -> None:
        """As a fenced node asks them to. What the store has as its own it has to end by itself."""
        loops = self._cluster.loops(host)
        if loops is None or not self._cluster.world.storage.times_put_back:
            return
        for name in re.findall(r"virsh destroy ([\w.-]+)", loops.membership.bearing.obstacle):
            claim = load(Claim, stored(self._cluster, keys.claim(name)) or b"{}")
            uids = {guest.uid for guest in self._cluster.guests(host) if guest.name == name}
            if claim.node != loops.name or claim.uid not in uids:
                self._cluster.world.say(f"virsh destroy {name} on {host}")
                by_hand.destroy(self._cluster, name, host)
