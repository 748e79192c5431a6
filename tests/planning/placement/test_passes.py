"""Pass after pass of the master on crowded random clusters: it comes to rest, and gives no room twice."""

from dataclasses import replace
from random import Random

import pytest

from reconciler.planning.migration.rebalancing import draft
from reconciler.planning.placement.master import goal, guests_of, plan_master
from reconciler.planning.placement.placing import FailedOn, NamedConstraint
from reconciler.resources.codec import decode
from reconciler.resources.migrations import ClaimMigration, MigrationRecord
from reconciler.resources.placementconstraint import PlacementConstraintSpec
from reconciler.resources.rebalancing import RebalanceScope
from reconciler.resources.records import Claim
from tests.planning.placement.test_master import BOUND, NODE, RUN, SPEC, STOP, records

NAMES = ("r1", "r2", "r3")
NODES = [replace(NODE, name=name, cpu=64, labels={"node": name}) for name in NAMES]
STATES = ("runs", "runs", "runs", "waits", "waits", "bound", "failed", "stops", "moves", "asked", "migrates")
PASSES = 10


def bound(name, node):
    return replace(BOUND, node=node, uid=f"u-{name}")


def vm(name, state, here="r1", there="r2", gib=2, **spec):
    uid = f"u-{name}"
    way = {"id": name, "source": here, "target": there}
    claim = Claim(node=here, uid=uid, migration=ClaimMigration(**way) if state == "migrates" else None)
    return records(
        name,
        spec=replace(SPEC, memory=gib << 30, **spec),
        desired=STOP if state == "stops" else RUN,
        binding=None if state == "waits" else bound(name, there if state == "moves" else here),
        claim=None if state in ("waits", "bound", "failed") else claim,
        migration=MigrationRecord(vm=name, uid=uid, **way) if state in ("asked", "migrates") else None,
        failed={here: FailedOn(count=3, why="it failed")} if state == "failed" else {},
    )


def named(*vms):
    return {it.metadata.name: it for it in vms}


def cluster(*vms, **rules):
    """`rules`: by type of constraint the names of its VMs, a letter each."""
    specs = (decode(PlacementConstraintSpec, {"type": it, "vms": {"names": [*rules[it]]}}) for it in rules)
    return named(*vms), [NamedConstraint(name=spec.type.value, spec=spec) for spec in specs]


def crowded(seed):
    random = Random(seed)
    names = "abcdefgh"[: random.randint(3, 8)]
    vms = {
        name: vm(
            name,
            random.choice(STATES),
            *random.sample(NAMES, 2),
            gib=random.randint(1, 3),
            priority=random.randrange(3),
            preemption=random.random() < 0.5,
            node_selector={"node": random.choice(NAMES)} if random.random() < 0.2 else {},
        )
        for name in names
    }
    kinds = random.sample(("Spread", "Affinity", "AntiAffinity"), random.randrange(3))
    return cluster(*vms.values(), **{kind: random.sample(names, random.randint(2, 3)) for kind in kinds})


def passes(vms, constraints=()):
    """What the master writes until it has nothing more to write, while no node does anything."""
    written = []
    for _ in range(PASSES):
        plan = plan_master(list(vms.values()), NODES, constraints)
        now = [(it.vm, None) for it in plan.unbinds] + [(it.vm, it.node) for it in plan.binds]
        if not now:
            return written
        for name, node in now:
            assert not (node and vms[name].claim), f"{name} is bound while it runs: {written + now}"
            vms[name] = replace(vms[name], binding=node and bound(name, node))
        written += now
        for bind in plan.binds:
            assert taken(vms, bind.node) <= NODE.memory, f"{bind.vm} gets room that is not free: {written}"
    raise AssertionError(f"the master does not come to rest: {written}")


def taken(vms, node):
    def on(it):
        return goal(it), it.claim and it.claim.node, it.binding and it.binding.node

    return sum(it.spec.memory for it in vms.values() if node in on(it))


def followed(it):
    """Its node has done the next thing."""
    name, uid = it.metadata.name, it.metadata.uid
    if it.binding is None or it.desired is STOP:
        return replace(it, claim=None, migration=None)
    node = goal(it) or it.binding.node
    return replace(it, claim=Claim(node=node, uid=uid), binding=bound(name, node), migration=None)


def play(vms, constraints):
    vms = dict(vms)
    for _ in range(PASSES):
        passes(vms, constraints)
        before, vms = vms, {name: followed(it) for name, it in vms.items()}
        if vms == before:
            return
    raise AssertionError("VMs are stopped and started for ever")


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, 2000, 500))
def test_random_clusters(first):
    for seed in range(first, first + 500):
        print("seed", seed)
        play(*crowded(seed))


RARE = {
    "who is kept waiting keeps the room that it has": cluster(
        vm("a", "runs", "r2", gib=3, priority=1, preemption=True, node_selector={"node": "r2"}),
        vm("b", "waits", gib=1, priority=2),
        vm("c", "failed", "r1", gib=1, priority=2, preemption=True),
        vm("d", "failed", "r2", gib=1, preemption=True),
        vm("e", "waits", priority=2),
        vm("f", "waits", priority=2, preemption=True),
        vm("g", "asked", "r1", "r3", priority=1, preemption=True),
        Spread="dcb",
    ),
    "a VM that is nowhere makes way with its companion": cluster(
        vm("a", "migrates", "r3", "r1"),
        vm("b", "failed", "r2", gib=1),
        vm("c", "waits", gib=3, priority=1),
        vm("d", "waits", priority=1, preemption=True),
        vm("e", "asked", "r3", "r1", gib=1, preemption=True, node_selector={"node": "r1"}),
        vm("f", "failed", "r3", gib=1),
        vm("g", "failed", "r1", gib=1, node_selector={"node": "r3"}),
        Affinity="bda",
    ),
    "a VM that is being stopped has preemption itself": cluster(
        vm("a", "asked", "r3", "r1", priority=1, preemption=True),
        vm("b", "waits", gib=1, priority=2, preemption=True),
        vm("c", "failed", "r1", priority=2, preemption=True),
        vm("d", "asked", "r1", "r3", priority=1, preemption=True, node_selector={"node": "r2"}),
        vm("e", "waits"),
        vm("f", "moves", "r1", "r3", gib=1, priority=2, preemption=True),
        Affinity="fb",
    ),
    "no steps lead to the room that preemption has made": cluster(
        vm("a", "failed", "r2", priority=1),
        vm("b", "runs", "r2", gib=3, node_selector={"node": "r1"}),
        vm("c", "waits", gib=1, priority=1, preemption=True),
        vm("d", "waits", gib=1, preemption=True),
        vm("e", "runs", "r3", gib=3, priority=1),
        vm("f", "failed", "r1", priority=1),
        vm("g", "failed", "r3", gib=3, priority=1, preemption=True),
        Affinity="cae",
    ),
    "a VM that was to be stopped stays after all": cluster(
        vm("a", "moves", "r2", "r1", gib=3, priority=1, preemption=True),
        vm("b", "waits", priority=2, preemption=True, node_selector={"node": "r1"}),
        vm("c", "failed", "r3", preemption=True),
        vm("d", "failed", "r2", gib=1, priority=2, preemption=True),
    ),
}


@pytest.mark.parametrize("case", RARE)
def test_rare_clusters(case):
    play(*RARE[case])


def urgent(node, gib=2):
    return vm("urgent", "waits", gib=gib, priority=9, preemption=True, node_selector={"node": node})


@pytest.mark.parametrize("state", ["asked", "migrates"])
def test_a_vm_on_its_way_to_the_room_that_is_needed_is_unbound_once(state):
    assert passes(named(vm("low", state), urgent("r2", 3))) == [("low", None)]


def test_the_room_is_free_at_once_in_which_a_vm_was_to_start_again():
    assert passes(named(vm("low", "moves"), urgent("r2", 3))) == [("low", None), ("urgent", "r2")]


def test_one_vm_is_stopped_when_one_is_enough_and_gets_another_node_when_it_is_off():
    vms = named(vm("a", "runs"), vm("b", "runs"), urgent("r1"))
    assert passes(vms) == [("a", None)]
    vms["a"] = followed(vms["a"])
    assert passes(vms) == [("a", "r3"), ("urgent", "r1")]


def test_nobody_is_stopped_for_a_vm_that_a_person_has_stopped():
    others = (vm(f"on-{node}", "runs", node, gib=4) for node in ("r2", "r3"))
    assert passes(named(vm("off", "stops", gib=4, priority=5, preemption=True), *others, urgent("r1"))) == []


def test_the_room_that_preemption_leaves_over_is_given_away_when_it_is_free():
    here = {"node_selector": {"node": "r1"}}
    vms = named(vm("large", "runs", gib=4, **here), vm("small", "waits", **here), urgent("r1"))
    assert passes(vms) == [("large", None)]
    told = {it.vm: it.reason for it in plan_master(list(vms.values()), NODES, []).not_placed}
    assert told["small"] == "waits for r1 until large is stopped"
    vms["large"] = followed(vms["large"])
    assert passes(vms) == [("small", "r1"), ("urgent", "r1")]


def test_a_drain_does_not_count_on_the_room_that_a_vm_which_failed_has_just_got():
    nodes = [replace(it, refuses="drained", leaving=True) if it.name == "r2" else it for it in NODES]
    vms, constraints = cluster(
        vm("a", "runs", "r1", gib=1, preemption=True, node_selector={"node": "r3"}),
        vm("b", "failed", "r3", priority=1),
        vm("c", "runs", "r2", priority=1),
        vm("d", "failed", "r2", gib=1, priority=1),
        vm("e", "stops", "r1", priority=2),
        vm("f", "runs", "r2", gib=3, preemption=True),
        vm("g", "waits", gib=3, priority=1),
        Spread="fg",
        AntiAffinity="dgc",
    )
    plan = plan_master(list(vms.values()), nodes, constraints)
    assert [(it.vm, it.node) for it in plan.binds] == [("d", "r3")]
    assert plan.evictions.moves == ()


@pytest.mark.parametrize("vms", [[vm("a", "failed")], [vm("a", "stops", gib=3), urgent("r1")]])
def test_a_rebalance_leaves_to_the_master_what_has_failed_or_makes_way(vms):
    for scope in RebalanceScope:
        assert draft(NODES, guests_of(vms), {}, [], scope).moves == ()
