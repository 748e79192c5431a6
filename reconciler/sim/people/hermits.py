"""People who keep a VM in a pool of which each host has its own, as every real host has one."""

from __future__ import annotations

from random import Random

from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.sim.scenarios.expect import running, stored
from reconciler.sim.scenarios.invariants import InvariantBroken
from reconciler.sim.scenarios.verbs import ask_of_vm
from reconciler.sim.scenarios.writing import document, virtual_machine, vm_file
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

POOL, VM = "own", "hermit"
IMAGE = f"/{POOL}/{VM}.root.raw"


class Hermits:
    """They switch it on and off. In the end it is off: it would keep its node from being drained."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = Random(f"{seed}/hermits")
        self._serial = 0

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then, and see that the VM never gets a second image."""
        cluster, spec = self._cluster, f"{{type: directory, directory: {{path: /{POOL}, format: raw}}}}"
        cluster.save(min(cluster.hosts), f"{POOL}.yaml", document("StoragePool", POOL, spec))
        agenda.now_and_then(self._random, 6 * pace, self._switch)
        cluster.world.schedule.call_later(agenda.ends, self._stop)
        cluster.world.always(self._one_image)

    def _switch(self) -> None:
        cluster, strategy = self._cluster, self._random.choice(("Always", "Halted"))
        host = self._random.choice(sorted(cluster.hosts))
        if cluster.world.node(host).on:
            self._serial += 1
            fields = {"memory": "64Mi", "disk": "1Gi", "pool": POOL, "runStrategy": strategy}
            cluster.world.say(f"saved on {host}: {vm_file(VM)}: {strategy}")
            cluster.save(host, vm_file(VM), virtual_machine(VM, note=f"hermit {self._serial}", **fields))

    def _stop(self) -> None:
        """For ever: a store may be away, or another text win. Also one that waits for an image that went with
        its machine."""
        if running(self._cluster, VM) or stored(self._cluster, keys.binding(VM)) is not None:
            ask_of_vm(self._cluster, min(self._cluster.hosts), Verb.STOP, VM)
        self._cluster.world.schedule.call_later(5.0, self._stop)

    def _one_image(self) -> None:
        """By the hosts' files, whatever the store remembers."""
        having = [name for name, host in self._cluster.hosts.items() if IMAGE in host.files.files]
        if len(having) > 1:
            raise InvariantBroken(f"vm {VM} has an image on {' and on '.join(having)}")
