"""Accidents that wait until the cluster is in the middle of something.

A start, a hand-over or a step of a fencing is over within milliseconds, so an accident at a random time all
but never meets one. These are laid at a random time, and spring at a later write to the store.
"""

from __future__ import annotations

from random import Random

from reconciler.resources import keys
from reconciler.resources.transactions import Committed, Txn, TxnResult
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda
from reconciler.sim.world.random_faults import of_one_host

PLACES = (
    keys.BINDINGS,
    keys.CLAIMS,
    keys.CONFIRMS,
    keys.DISKS,
    keys.EPOCH,
    keys.FENCES,
    keys.INTENTS,
    keys.MIGRATING,
    keys.MIGRATIONS,
    keys.PLACES,
    keys.RETURNS,
    keys.SESSIONS,
)
"""Where in the store one may wait."""
DELAYS = (0.0, 0.0, 0.002, 0.005, 0.03, 0.2)
"""Seconds after the write: before its answer has arrived, and during what follows from it."""
LASTS = (0.5, 2.5, 5.0, 9.0, 14.0, 25.0)
"""About so many seconds: on both sides of each timer."""
OUTAGES = {
    "is down": Faults(unavailable=(ALL,)),
    "does not say what it has": Faults(hang=("inventory", "observe", "look")),
    "does not do as it is told": Faults(hang=("create", "set_paused", "destroy")),
    "starts guests late": Faults(guests={ALL: GuestFaults(start_delay=8.0)}),
}
"""Of a host's hypervisor."""


class Ambushes:
    """They hit a host or its hypervisor, mostly the one that has written; or people act then; or both."""

    def __init__(self, cluster: SimCluster, agenda: Agenda, seed: int) -> None:
        self.sprung = 0
        self._cluster = cluster
        self._world = cluster.world
        self._agenda = agenda
        self._random = Random(f"{seed}/ambushes")
        self._laid: dict[str, Random] = {}

    def begin(self, pace: float) -> None:
        """Lay one now and then; `pace`: of the users."""
        self._agenda.now_and_then(self._random, 3 * pace, self._lay)
        self._world.storage.cluster.judges.append(self._written)

    def _lay(self) -> None:
        self._laid[self._random.choice(PLACES)] = Random(self._random.random())

    def _written(self, txn: Txn, result: TxnResult) -> None:
        if not self._laid or not isinstance(result, Committed) or self._world.now >= self._agenda.ends:
            return
        written = (*(put.key for put in txn.puts), *txn.deletes)
        for place, random in list(self._laid.items()):
            key = next((key for key in written if key.startswith(place)), None)
            if key is not None and random.random() < 0.4:  # or it would always be the first step of several
                del self._laid[place]
                self._spring(random, key, txn)

    def _spring(self, random: Random, key: str, txn: Txn) -> None:
        world, compared = self._world, {compare.key for compare in txn.compares}
        self.sprung += 1
        world.say(f"an ambush at {key}")
        writers = [name for name in world.names if keys.session(name) in compared]
        host = random.choice(writers if writers and random.random() < 0.65 else world.names)
        delay, lasts = random.choice(DELAYS), random.choice(LASTS) * random.uniform(0.8, 1.2)
        dice, left = random.random(), self._agenda.ends - world.now - delay  # then all is healed
        faults = of_one_host(random, host, lasts) if dice < 0.6 else []
        if dice > 0.8 and left > 0:
            world.schedule.call_later(delay, self._outage, host, random.choice(sorted(OUTAGES)))
            world.schedule.call_later(delay + min(lasts, left), self._outage, host, "is well")
        for after, line in faults:
            if after < left:
                world.schedule.call_later(delay + after, world.faults.do, line)
        for _ in range(random.choice((0, 0, 1, 2) if faults else (1, 2, 3))):
            after, act = random.choice((0.0, 0.01, 0.1, 1.0, lasts / 2)), self._agenda.any_act(random)
            if after < left:
                world.schedule.call_later(delay + after, act)

    def _outage(self, host: str, what: str) -> None:
        self._world.say(f"the hypervisor of {host} {what}")
        self._cluster.hosts[host].suffer(OUTAGES.get(what, Faults()))
