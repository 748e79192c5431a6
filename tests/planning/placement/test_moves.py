"""Drains, returns and rebalances of crowded random clusters, to their end. Moves arrive in any order."""

from dataclasses import replace
from random import Random

import pytest

from reconciler.planning.migration.rebalancing import Place, Weather, advance, begun, draft, outdated
from reconciler.planning.packing.plans import unfit
from reconciler.planning.placement.eviction import Way
from reconciler.planning.placement.master import guests_of, plan_master
from reconciler.resources.migrations import MigrationRecord
from reconciler.resources.rebalancing import RebalancePhase, RebalanceRecord, RebalanceScope
from reconciler.resources.records import ClaimPhase
from reconciler.resources.virtualmachine import EvictionStrategy
from tests.planning.placement.test_passes import NODES, bound, crowded, followed, taken


class Site:
    def __init__(self, seed):
        self.random = Random(f"moves {seed}")
        self.vms, self.constraints = crowded(seed)
        self.nodes = {it.name: replace(it, memory=self.random.choice((4, 6, 8)) << 30) for it in NODES}
        for name, it in self.vms.items():
            strategy = self.random.choice([*EvictionStrategy, *[EvictionStrategy.LIVE_MIGRATE] * 4])
            self.vms[name] = replace(it, spec=replace(it.spec, eviction_strategy=strategy))
        self.settle()

    def ask(self, node, **asked):
        self.nodes[node] = replace(self.nodes[node], **asked)

    def bind(self, name, node):
        self.vms[name] = replace(self.vms[name], binding=node and bound(name, node))

    def migrate(self, move):
        way = {"source": move.source, "target": move.target}
        record = MigrationRecord(id=move.vm, vm=move.vm, uid=f"u-{move.vm}", **way)
        self.vms[move.vm] = replace(self.vms[move.vm], migration=record)

    def follow(self):
        """One of the VMs that are on their way gets there; whether there is one."""
        after = {name: followed(it) for name, it in self.vms.items()}
        for name, it in after.items():
            after[name] = replace(it, claim=it.claim and replace(it.claim, phase=ClaimPhase.RUNNING))
        if due := [name for name in after if after[name] != self.vms[name]]:
            name = self.random.choice(due)
            self.vms[name] = after[name]
        return bool(due)

    def together(self):
        """Whether those that must share a node do, once all have arrived."""
        names = {vm for it in self.constraints if it.name == "Affinity" for vm in it.spec.vms.names}
        demands = [it.demand for it in guests_of([self.vms[name] for name in names])]
        return len({it.node for it in demands if it.node and not it.going}) < 2

    def begin(self, moves, restarted=()):
        together = self.together()
        for it in moves:
            if it.vm in restarted:
                self.bind(it.vm, it.target)
            else:
                self.migrate(it)
        assert self.together() or not together, "companions are parted"
        assert len({it.vm for it in moves}) == len(moves), "a VM is sent two ways"
        for it in moves:
            assert taken(self.vms, it.target) <= self.nodes[it.target].memory, "room is given twice"
        demands = [it.demand for it in guests_of(list(self.vms.values()))]
        rules = [it for it in self.constraints if it.name == "AntiAffinity"]
        assert not unfit(self.nodes.values(), demands, rules, {it.vm: it.target for it in moves})

    def settle(self):
        for _ in range(100):
            plan = plan_master(list(self.vms.values()), list(self.nodes.values()), self.constraints)
            now = {it.vm: None for it in plan.unbinds} | {it.vm: it.node for it in plan.binds}
            for name, node in now.items():
                self.bind(name, node)
            moves = [it for it in plan.evictions.moves if it.vm not in now]
            self.begin(moves, {it.vm for it in moves if it.way is Way.RESTART})
            if not (self.follow() or now):
                return
        raise AssertionError("VMs are moved for ever")

    def places(self):
        running = {name: it.claim for name, it in self.vms.items() if it.claim}
        return {name: Place(uid=it.uid, node=it.node, still=True) for name, it in running.items()}

    def rebalance(self, scope):
        """One run; whether there was anything to do."""
        nodes, uids = list(self.nodes.values()), {name: f"u-{name}" for name in self.vms}
        planned = draft(nodes, guests_of(list(self.vms.values())), uids, self.constraints, scope).moves
        run = RebalanceRecord(id="run", scope=scope, moves=planned)
        for _ in range(len(planned) + 1):
            run, moves = advance(run, self.places(), {}, Weather(), "now")
            assert not outdated(nodes, guests_of(list(self.vms.values())), self.constraints, moves)
            run = begun(run, moves, {it.vm: it.vm for it in moves})
            self.begin(moves)
            while self.follow():
                pass
        assert run.phase is RebalancePhase.SUCCEEDED, run.message
        ends = {it.vm: it.target for it in planned}
        assert {vm: self.places()[vm].node for vm in ends} == ends
        return bool(planned)


def drained(site):
    for node in site.random.sample(sorted(site.nodes), site.random.choice((1, 1, 2))):
        site.ask(node, refuses="drained", leaving=True, parallel=site.random.randint(1, 3))
    site.settle()


def recalled(site):
    """VMs are called back, perhaps while the next node is drained."""
    homes = {name: site.random.choice(sorted(site.nodes)) for name in site.vms}
    for node in site.nodes:
        site.ask(node, recalls=frozenset(name for name in homes if homes[name] == node))
    site.random.choice((drained, Site.settle))(site)


def rebalanced(site):
    scope = site.random.choice(list(RebalanceScope))
    for _ in range(10):
        if not site.rebalance(scope):
            return
        site.settle()
    raise AssertionError("one rebalance follows the other for ever")


@pytest.mark.slow
@pytest.mark.parametrize("play", [drained, recalled, rebalanced])
def test_random_clusters(play):
    for seed in range(300):
        print("seed", seed)
        play(Site(seed))
