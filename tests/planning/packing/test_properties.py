"""What holds of every plan, on random clusters, judged by rules that are written down a second time."""

from __future__ import annotations

from dataclasses import replace
from itertools import groupby
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from reconciler.planning.packing.demands import VmDemand
from reconciler.planning.packing.plans import Balancing, Kind, Mode, Plan, Policy, plan
from reconciler.planning.packing.problem import build
from reconciler.planning.packing.search.reserving import shortage
from reconciler.planning.packing.state import State
from tests.planning.packing.clusters import clusters
from tests.planning.packing.rules import Cluster, broken

pytestmark = pytest.mark.slow


POLICIES = st.sampled_from(
    [
        Policy(),
        Policy(repair=False),
        Policy(balancing=Balancing(mode=Mode.PARTIAL)),
        Policy(balancing=Balancing(mode=Mode.FULL, worth=0.0001)),
    ]
)
LOOKS = 5_000
quick = settings(max_examples=60)

ROUNDS = 6
"""Of 3,000 random clusters fifteen needed a second plan, and one a third."""


def planned(cluster: Cluster, policy: Policy) -> Plan:
    """With little search, so that many clusters are tried in little time."""
    return plan(cluster.nodes, cluster.vms, cluster.constraints, replace(policy, looks=LOOKS))


@quick
@given(cluster=clusters(), policy=POLICIES)
def test_no_step_breaks_a_rule_that_was_kept_before_it(cluster: Cluster, policy: Policy) -> None:
    where = cluster.where()
    for _, turn in groupby(planned(cluster, policy).steps, key=lambda step: step.turn):
        before, steps = broken(cluster, where), list(turn)
        for step in steps:
            assert where[step.vm] == step.source
            where[step.vm] = step.target
        if any(step.kind is Kind.EVICT for step in steps):
            continue  # who is stopped may leave a Spread uneven: it counts when VMs are placed
        assert broken(cluster, where) <= before


@quick
@given(cluster=clusters(), policy=POLICIES)
def test_a_node_that_takes_no_vms_gets_none_and_what_is_fixed_or_unknown_stays(
    cluster: Cluster, policy: Policy
) -> None:
    vms, known = {vm.name: vm for vm in cluster.vms}, {node.name for node in cluster.nodes}
    steps = planned(cluster, policy).steps
    stopped = {name for step in steps for name in step.awaits}  # for one of higher priority
    for step in steps:
        if step.target is not None:
            assert not cluster.node(step.target).refuses
        if step.kind is Kind.MOVE:
            assert not vms[step.vm].fixed or vms[step.vm].leaves or step.vm in stopped
            assert step.source in known
        if not policy.repair and step.kind is Kind.MOVE:
            assert vms[step.vm].leaves or step.vm in {
                name for other in planned(cluster, policy).steps for name in other.awaits
            }


@quick
@given(cluster=clusters(), policy=POLICIES, order=st.randoms(use_true_random=False))
def test_equal_input_in_any_order_gives_an_equal_plan(
    cluster: Cluster, policy: Policy, order: Random
) -> None:
    nodes, vms, constraints = list(cluster.nodes), list(cluster.vms), list(cluster.constraints)
    for each in (nodes, vms, constraints):
        order.shuffle(each)
    shuffled = Cluster(nodes=nodes, vms=vms, constraints=constraints)
    assert planned(shuffled, policy) == planned(cluster, policy)


@quick
@given(cluster=clusters())
def test_with_nothing_to_place_and_nothing_broken_nothing_is_done(cluster: Cluster) -> None:
    once = planned(cluster, Policy())
    where = {**cluster.where(), **once.where}
    if once.stays or once.refused or broken(cluster, where):
        return
    vms = [_at(vm, where[vm.name]) for vm in cluster.vms]
    assert planned(replace(cluster, vms=vms), Policy()).steps == ()


@quick
@given(cluster=clusters(running=False))
def test_who_waits_fits_nowhere_and_each_node_says_why(cluster: Cluster) -> None:
    found = planned(cluster, Policy())
    where = {**cluster.where(), **found.where}
    waiting = {vm.name for vm in cluster.vms if where[vm.name] is None}
    assert found.refused.keys() == waiting
    for vm in cluster.vms:
        if vm.name not in waiting:
            continue
        assert {node.name for node in cluster.nodes} == found.refused[vm.name].keys()
        for node in cluster.nodes:
            if not node.refuses:
                before = broken(cluster, where)
                assert broken(cluster, {**where, vm.name: node.name}) - before


@quick
@given(cluster=clusters())
def test_only_preemption_stops_a_vm_and_only_one_of_lower_priority(cluster: Cluster) -> None:
    vms = {vm.name: vm for vm in cluster.vms}
    steps = planned(cluster, Policy()).steps
    awaited = {name: step.vm for step in steps for name in step.awaits}
    for step in steps:
        if step.kind is Kind.EVICT:
            winner = vms[awaited[step.vm]]
            assert winner.preemption
            assert winner.priority > vms[step.vm].priority


@quick
@given(cluster=clusters())
def test_balance_makes_room_for_a_loss_or_evens_out(cluster: Cluster) -> None:
    repaired = planned(cluster, Policy())
    balanced = planned(cluster, Policy(balancing=Balancing(mode=Mode.FULL, worth=0.0001)))
    before, after = short(cluster, repaired), short(cluster, balanced)
    assert after <= before
    assert after < before or balanced.uneven[1] <= repaired.uneven[1] + 1e-12
    assert balanced.refused.keys() == repaired.refused.keys()


@quick
@given(cluster=clusters())
def test_partial_balance_only_ever_evens_out(cluster: Cluster) -> None:
    repaired = planned(cluster, Policy())
    balanced = planned(cluster, Policy(balancing=Balancing(mode=Mode.PARTIAL, worth=0.0001)))
    assert balanced.uneven[1] <= repaired.uneven[1] + 1e-12
    assert balanced.refused.keys() == repaired.refused.keys()


def short(cluster: Cluster, found: Plan) -> int:
    """How many VMs would find no place after the plan, summed over the losses of each single node."""
    where = {**cluster.where(), **found.where}
    vms = [_at(vm, where[vm.name]) for vm in cluster.vms]
    return shortage(State(build(cluster.nodes, vms, cluster.constraints)))


def _at(vm: VmDemand, node: str | None) -> VmDemand:

    return replace(vm, node=node, leaves=False)


@settings(quick, derandomize=True)
@given(cluster=clusters(), mode=st.sampled_from([Mode.PARTIAL, Mode.FULL]))
def test_plans_that_are_carried_out_come_to_an_end_and_never_back(cluster: Cluster, mode: Mode) -> None:
    """Almost always the second has nothing to do; a VM that found no place may be tried again. A plan may
    undo what it has begun with: nothing changes then, and a rebalancing drops it."""
    policy = Policy(balancing=Balancing(mode=mode, most=1000))
    been = [cluster.where()]
    while (where := cluster.where() | planned(cluster, policy).where) != been[-1]:
        assert len(been) <= ROUNDS
        cluster = replace(cluster, vms=tuple(_at(vm, where[vm.name]) for vm in cluster.vms))
        assert where not in been
        been.append(where)
