"""What Ceph's monitors, guests and hypervisors do of their own accord in a random run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from random import Random

from reconciler.resources.domains import ExitReason, PauseReason
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults, end, suspend
from reconciler.sim.site.ceph import NO_MEMORY, SiteCeph
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

ENDS = (ExitReason.CRASHED, ExitReason.PANICKED, ExitReason.SHUTDOWN)
WAYS = {
    "do not start": GuestFaults(start_failures=1_000_000),
    "find no memory": GuestFaults(start_failures=1_000_000, failure_reason=NO_MEMORY),
    "crash soon after their start": GuestFaults(vanish_after=2.0),
    "ignore their power button": GuestFaults(refuses_shutdown=True),
    "cannot be ended": GuestFaults(refuses_shutdown=True, refuses_destroy=True),
    "boot and power off slowly": GuestFaults(boot_delay=8.0, shutdown_delay=8.0),
    "let go of no disk, and take none": GuestFaults(holds_on=True, is_full=True),
    "hang": GuestFaults(hangs_after=0.0),
}
"""Of the guests of a host, for a while."""
LAGS = (0.02, 0.2, 0.2, 1.0, 4.0, 15.0)
Change = Callable[[Faults], Faults]


class Moods:
    """Guests end, hang and refuse things, and hypervisors and Ceph take their time."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        assert cluster.site is not None
        self._cluster = cluster
        self._site = cluster.site
        self._world = cluster.world
        self._random = Random(f"{seed}/moods")
        self._ends = 0.0

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Trouble now and then; afterwards there is none."""
        self._ends = self._world.now + agenda.ends
        agenda.now_and_then(self._random, 4 * pace, self._strike)
        agenda.now_and_then(self._random, 10 * pace, self._misbehave)
        agenda.now_and_then(self._random, 10 * pace, self._lag)
        agenda.now_and_then(self._random, 10 * pace, self._lag_of_ceph)
        agenda.now_and_then(self._random, 3 * pace, self._connect)

    def _strike(self) -> None:
        host, how = self._any_host(), self._random.choice((*ENDS, None))
        if not (running := [it for it in self._site.living(host) if it.pause is PauseReason.NONE]):
            return
        guest = self._random.choice(running)
        self._world.say(f"{guest.name} on {host}: {how or 'an I/O error'}")
        if how is not None:
            self._cluster.excused.add(guest.incarnation)
        self._cluster.put(host, end(guest, how) if how else suspend(guest, PauseReason.IO_ERROR))

    def _misbehave(self) -> None:
        host, way = self._any_host(), self._random.choice(sorted(WAYS))
        if way == "hang":
            self._cluster.excused.update(guest.incarnation for guest in self._site.living(host))
        self._for_a_while(
            host, f"guests {way}", partial(replace, guests={ALL: WAYS[way]}), partial(replace, guests={})
        )

    def _lag(self) -> None:
        lag = self._random.choice(LAGS)
        self._for_a_while(
            self._any_host(),
            f"calls take up to {2 * lag:g} s",
            partial(replace, lag=lag),
            partial(replace, lag=0.0),
        )

    def _lag_of_ceph(self) -> None:
        lags, host, lag = self._site.lags, self._any_host(), self._random.choice(LAGS)
        lags[host] = lag
        self._world.schedule.call_later(
            self._lasts(host, f"calls to Ceph take up to {lag:g} s"), lags.pop, host, 0
        )

    def _connect(self) -> None:
        host = self._any_host()
        client = f"{self._world.node(host).address}:0/{self._random.randrange(2**31, 2**32)}"
        self._world.say(f"the daemon on {host} is one more client of Ceph: {client}")
        self._cluster.hosts[host].clients.append(client)

    def _lasts(self, host: str, what: str) -> float:
        seconds = min(self._random.expovariate(1 / 15.0), self._ends - self._world.now)
        self._world.say(f"on {host}, for {seconds:.1f} s: {what}")
        return seconds

    def _any_host(self) -> str:
        return self._random.choice(sorted(self._cluster.hosts))

    def _for_a_while(self, host: str, what: str, begin: Change, over: Change) -> None:
        there, seconds = self._cluster.hosts[host], self._lasts(host, what)
        there.suffer(begin(there.faults))
        self._world.schedule.call_later(seconds, lambda: there.suffer(over(there.faults)))


class Monitors:
    """Ceph's monitors have their days: they refuse commands, or answer none for a while."""

    def __init__(self, site: SiteCeph, seed: int) -> None:
        self._site = site
        self._random = Random(f"{seed}/monitors")

    def begin(self, agenda: Agenda) -> None:
        """Trouble now and then; afterwards there is none."""
        agenda.now_and_then(self._random, 20.0, self._act)
        self._site.world.schedule.call_later(agenda.ends, self._refuse, 0)
        self._site.world.schedule.call_later(agenda.ends, self._hang, False)

    def _act(self) -> None:
        world = self._site.world
        if self._random.random() < 0.5:
            self._refuse(commands := self._random.randrange(1, 4))
            world.say(f"the monitors will refuse commands: {commands}")
        else:
            self._hang(True)
            world.schedule.call_later(seconds := self._random.expovariate(1 / 6.0), self._hang, False)
            world.say(f"the monitors answer nothing for {seconds:.1f} s")

    def _refuse(self, commands: int) -> None:
        self._site.blocklist.failures = commands

    def _hang(self, hang: bool) -> None:
        self._site.blocklist.hang = hang
