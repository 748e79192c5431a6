"""Steps to a placement that no steps lead to."""

import pytest

from reconciler.planning.packing.problem import build
from reconciler.planning.packing.search.ordering import ordered
from reconciler.planning.packing.state import State
from tests.planning.packing.test_plans import GIB, NODES, rule, vm


def steps(vms, goal, *rules):
    problem = build(NODES, vms, rules)
    state, names = State(problem), [node.name for node in problem.nodes]
    found = ordered(state, [names.index(goal.get(it.name, it.node)) for it in problem.vms], (), lambda *_: "")
    made = {problem.vms[it.vm].name: names[it.target] for it in found}
    assert [names[node] for node in state.at] == [made.get(it.name, it.node) for it in problem.vms]
    return made


@pytest.mark.parametrize(("selector", "made"), [({}, {}), ({"rack": "k1"}, {"small": "r3"})])
def test_who_would_make_way_in_vain_goes_only_if_it_must_not_stay(selector, made):
    large = (vm(name, node, memory=gib * GIB) for name, node, gib in (("a", "r1", 16), ("b", "r2", 12)))
    vms = [*large, vm("small", "r2", node_selector=selector), vm("other", "r3", memory=12 * GIB)]
    assert steps(vms, {"a": "r2", "b": "r1", "small": "r1"}) == made


def test_nobody_leaves_a_node_for_which_a_spread_needs_it():
    vms = [vm("a", "r1"), vm("b", "r2"), *(vm(name, "r3") for name in "cde")]
    assert steps(vms, {"a": "r2"}, rule("Spread", maxSkew=2)) == {}
