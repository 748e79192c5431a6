"""People who fit hardware watchdogs, and pull cables for so long that the others need a host to be off."""

from __future__ import annotations

from random import Random

from reconciler.sim.people.answers import PATIENT, Answers
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.writing import document, virtual_machine, vm_file
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda
from reconciler.sim.world.random_faults import of_one_host

PERIODS = (0.0, 10.0, 10.0, 20.0, 30.0)
"""A host that is reset soon has no guests left to do harm, so some have none."""
POOL = "server"
ON_FILES = ("w", "x")
"""They have files: no blocklist is a proof for them."""


class Electricians:
    """A host with one of them loses the store and the mesh for up to seven periods, and has more faults."""

    def __init__(self, cluster: SimCluster, agenda: Agenda, seed: int) -> None:
        self._cluster = cluster
        self._agenda = agenda
        self._random = Random(f"{seed}/outages")
        self._answers = Answers(cluster, self._random, lambda vm, disk: None, choose=False)

    def fit_watchdogs(self) -> None:
        """Before the daemons start."""
        for host in self._cluster.hosts.values():
            host.watchdog = self._random.choice(PERIODS)

    def begin(self, pace: float) -> None:
        """Now and then."""
        cluster, first = self._cluster, min(self._cluster.hosts)
        spec = f"{{type: directory, directory: {{path: /{POOL}, format: raw, shared: true}}}}"
        cluster.save(first, f"{POOL}.yaml", document("StoragePool", POOL, spec))
        for vm in ON_FILES:
            cluster.save(first, vm_file(vm), virtual_machine(vm, memory="64Mi", disk="1Gi", pool=POOL))
        self._agenda.now_and_then(self._random, 30.0 + 10 * pace, self._happen)
        cluster.world.schedule.call_later(self._agenda.ends, self._answer)

    def _answer(self) -> None:
        """For ever. Nobody edits their manifests, so a question about a disk stays, and fails the run."""
        self._cluster.world.schedule.call_later(PATIENT, self._answer)
        for vm in ON_FILES:
            self._answers.give(vm)

    def _happen(self) -> None:
        random, world = self._random, self._cluster.world
        host = random.choice(running(self._cluster, random.choice(ON_FILES)) or sorted(self._cluster.hosts))
        period = self._cluster.hosts[host].watchdog or 5.0
        lasts = random.triangular(1.0, 7.0, 7.0) * period
        lines = [(0.0, f"isolate {host}"), (0.0, f"store-cut {host}")]
        lines += [(lasts, f"heal-network {host}"), (lasts, f"store-heal {host}")]
        at = random.uniform(-0.5, 1.5) * period  # before the cut, or until the reset is due
        ended = [(0.0, f"{random.choice(('kill', 'stop'))} {host}"), (lasts, f"start {host}")]
        fault = random.choice((ended, of_one_host(random, host, lasts)))
        lines += [(at + after, line) for after, line in fault]
        for after, line in lines:
            if world.now + after + period / 2 < self._agenda.ends:
                world.schedule.call_later(after + period / 2, world.faults.do, line)
