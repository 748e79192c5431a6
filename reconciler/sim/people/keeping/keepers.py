"""People who keep VMs' disks as they are, and go back to that."""

from __future__ import annotations

from random import Random

from reconciler.loops.assembly import Node as Loops
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Intent, load
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_where_it_is
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

OFF = 15.0
"""Seconds after which a VM that was told to stop is rolled back."""


class Keepers:
    """They act from any node, and start again at the end what they have stopped."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = Random(f"{seed}/keepers")

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then."""
        agenda.now_and_then(self._random, pace, self._act)
        self._cluster.world.schedule.call_later(agenda.ends, self._start)

    def _act(self) -> None:
        act = self._take if self._random.random() < 0.6 else self._go_back
        act(self._random.choice(VMS))

    def _on(self) -> str:
        return self._random.choice(sorted(self._cluster.hosts))

    def _take(self, vm: str) -> None:
        words = f"vcl snapshot create {vm}"
        ask_where_it_is(self._cluster, self._on(), vm, words, lambda loops: loops.snapshots.take(vm))

    def _go_back(self, vm: str) -> None:
        ask_of_vm(self._cluster, self._on(), Verb.STOP, vm)
        later, wait = self._cluster.world.schedule.call_later, self._random.uniform(0.0, 10.0)
        later(OFF, self._roll_back, vm)
        later(OFF + wait, lambda: ask_of_vm(self._cluster, self._on(), Verb.START, vm))

    def _roll_back(self, vm: str) -> None:
        async def oldest(loops: Loops) -> None:
            found = (await loops.snapshots.show(vm)).items
            if found:
                await loops.snapshots.roll_back(vm, found[0].name)
                await loops.snapshots.drop(vm, found[0].name)

        ask_where_it_is(self._cluster, self._on(), vm, f"vcl snapshot rollback {vm}", oldest)

    def _start(self) -> None:
        """For ever: the store may be away, or an older one be put back."""
        for vm in filter(self._is_stopped, VMS):
            ask_of_vm(self._cluster, self._on(), Verb.START, vm)
        self._cluster.world.schedule.call_later(1.0, self._start)

    def _is_stopped(self, vm: str) -> bool:
        value = stored(self._cluster, keys.intent(Kind.VIRTUAL_MACHINE, vm))
        return value is not None and load(Intent, value).run == "Stop"
