"""People who say where VMs are to run, and whether: by constraints, priorities, ranks and capacities."""

from __future__ import annotations

import re
from collections.abc import Iterator
from random import Random

from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.rebalancing import RebalanceScope
from reconciler.resources.records import SpecRecord, load
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.verbs import ask_to_rebalance
from reconciler.sim.scenarios.writing import CLUSTER, cluster_text, document, virtual_machine, vm_file
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

OF_NODES = (
    "rank: 0",
    "rank: 5",
    "capacity: {memory: 4Gi}",
    "capacity: {memory: 10Gi}",
    "taints: [{key: loud}]",
    "unschedulable: true",
    "maintenance: true",
)
OF_VMS = (
    "priority: 50\n  preemption: true",
    "priority: 100\n  preemption: true",
    "evictionStrategy: LiveMigrate",
    "evictionStrategy: Stop",
    "evictionStrategy: None",
    "runStrategy: Halted",
    "runStrategy: RerunOnFailure",
)
OF_THE_CLUSTER = (
    "balance: {mode: Full, holdDownSeconds: 10, restSeconds: 0}",
    "balance: {mode: Partial, holdDownSeconds: 10}",
    "nodeShutdown: {policy: Freeze, timeoutSeconds: 5}",
    "nodeShutdown: {policy: Stop, timeoutSeconds: 0}",
    "drain: {parallel: 1}",
    "migration: {parallel: 1, whenSlow: Hold}",
    'power: "Off"',
)
FIELDS = frozenset(each.partition(":")[0] for each in (*OF_VMS, *OF_THE_CLUSTER))
CONSTRAINTS = ("Affinity", "AntiAffinity", "NodeAffinity", "NodeAntiAffinity", "Spread")
HEAD = re.compile(r"\A# .*\n((?:.*\n)*?spec:\n)(?:.*\n)*?(?=  controller:)")
"""Of a VM's manifest: its note, and up to what they have added."""


class Stewards:
    """They write on any host, and ask for rebalancings. At the end they take all their rules back. `pool`:
    the default one."""

    def __init__(self, cluster: SimCluster, seed: int, pool: str = "") -> None:
        self._cluster = cluster
        self._random = Random(f"{seed}/stewards")
        self._pool = pool
        self._serial = 0

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then."""
        agenda.now_and_then(self._random, pace, self._act)
        self._cluster.world.schedule.call_later(agenda.ends, self._take_back)

    @property
    def at_work(self) -> str:
        """A rule of theirs that still stands, or nothing."""
        return next((f"{each.source.path} still has a rule" for each in self._rules()), "")

    def _act(self) -> None:
        acts = (self._node, self._constraint, self._settings, self._vm, self._vm, self._rebalance)
        act, on = self._random.choice(acts), self._host()
        if self._cluster.world.node(on).on:
            act(on)

    def _host(self) -> str:
        return self._random.choice(sorted(self._cluster.hosts))

    def _note(self) -> str:
        self._serial += 1
        return f"rule {self._serial}"

    def _save(self, on: str, path: str, data: bytes, what: str) -> None:
        self._cluster.world.say(f"saved on {on}: {path}, {' '.join(what.split())}")
        self._cluster.save(on, path, data)

    def _some(self, fields: tuple[str, ...]) -> str:
        chosen = self._random.sample(fields, self._random.randrange(3))
        return ", ".join({each.partition(":")[0]: each for each in chosen}.values())

    def _node(self, on: str) -> None:
        node, spec = self._host(), f"{{{self._some(OF_NODES)}}}"
        self._save(on, f"node-{node}.yaml", document(Kind.NODE, node, spec, self._note()), spec)

    def _constraint(self, on: str) -> None:
        random = self._random
        name, kind = random.choice(("one", "two")), random.choice(CONSTRAINTS)
        vms = ", ".join(random.sample(VMS, random.choice((2, 3))))
        nodes = f", nodes: {{names: [{self._host()}]}}" if kind.startswith("Node") else ""
        how = random.choice(("Required", "Required", "Preferred"))
        spec = f"{{type: {kind}, enforcement: {how}, vms: {{names: [{vms}]}}{nodes}}}"
        self._save(on, f"{name}.yaml", document(Kind.PLACEMENT_CONSTRAINT, name, spec, self._note()), spec)

    def _settings(self, on: str) -> None:
        fields = self._some(OF_THE_CLUSTER)
        self._save(on, CLUSTER, cluster_text(self._pool, self._note(), fields), f"{{{fields}}}")

    def _vm(self, on: str) -> None:
        path, field = vm_file(self._random.choice(VMS)), self._random.choice(OF_VMS)
        text = self._cluster.hosts[on].directory.files.get(path, b"").decode()
        if HEAD.match(text):
            self._save(on, path, HEAD.sub(rf"# {self._note()}\n\1  {field}\n", text).encode(), field)

    def _rebalance(self, on: str) -> None:
        ask_to_rebalance(self._cluster, on, self._random.choice((*RebalanceScope, None)))

    def _rules(self) -> Iterator[SpecRecord]:
        for kind in (Kind.NODE, Kind.PLACEMENT_CONSTRAINT, Kind.CLUSTER, Kind.VIRTUAL_MACHINE):
            for item in self._cluster.world.storage.cluster.list(keys.spec(kind, "")).items:
                record = load(SpecRecord, item.value)
                theirs = kind in (Kind.NODE, Kind.PLACEMENT_CONSTRAINT) or FIELDS & record.spec.keys()
                anothers = kind is Kind.VIRTUAL_MACHINE and record.metadata.name not in VMS
                if theirs and not anothers and not record.metadata.deletion_timestamp:
                    yield record

    def _take_back(self) -> None:
        """For ever: the store may be away, or an older one be put back."""
        cluster, site = self._cluster, self._cluster.site
        working = (it for it in cluster.hosts if cluster.loops(it) and not (site and site.bars(it)))
        on = min(working, default="")
        for record in self._rules() if on else ():
            path = record.source.path
            if record.kind == Kind.CLUSTER:
                self._save(on, path, cluster_text(self._pool, self._note()), "without rules")
            elif record.kind == Kind.VIRTUAL_MACHINE:
                disk = {"disk": "1Gi"} if cluster.site is not None else {}
                text = virtual_machine(record.metadata.name, note=self._note(), **disk)
                self._save(on, path, text, "without rules")
            elif path in cluster.hosts[on].directory.files:
                cluster.world.say(f"removed on {on}: {path}")
                cluster.save(on, path, None)
        cluster.world.schedule.call_later(3.0, self._take_back)
