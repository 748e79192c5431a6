"""The mixes of accidents that seeds draw."""

from itertools import permutations

from reconciler.sim.soak import KINDS, NEED_FENCING, Plan
from reconciler.sim.swarm import mixed

MIXES = [mixed(Plan(seed=seed)) for seed in range(200)]


def test_each_kind_is_played_with_each_other_one_and_without_it():
    for one, other in permutations(set(KINDS) - {"fencing"}, 2):
        assert {getattr(plan, other) for plan in MIXES if getattr(plan, one)} == {False, True}


def test_what_needs_ceph_has_it():
    assert all(plan.fencing for plan in MIXES for kind in NEED_FENCING if getattr(plan, kind))


def test_a_kind_that_is_asked_for_is_in_every_run():
    assert all(mixed(Plan(seed=seed, moves=True)).moves for seed in range(20))


def test_a_seed_draws_the_same_again():
    assert mixed(Plan(seed=7)) == MIXES[7]
