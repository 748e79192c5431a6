"""Random runs with dense faults: what must hold after every event holds, and all is well when all is healed.

A few seconds of `make check` go here, more of `make test`. `tools/soak.py` runs for as long as you want.
"""

from __future__ import annotations

import pytest

from reconciler.adapters.host.schema_files import load_schemas
from reconciler.resources.manifest import ParsedFile, parse_manifest
from reconciler.sim.soak import FENCED_WELL_WITHIN, WELL_WITHIN, Plan, soak
from reconciler.testing.confirming import manual_fencer

pytestmark = pytest.mark.slow


SCHEMAS = load_schemas()

PLANS = [
    Plan(seed=1, seconds=250.0),
    Plan(seed=21, nodes=5, seconds=120.0),
    Plan(seed=31, nodes=2, seconds=250.0),
    *(Plan(seed=seed, seconds=250.0) for seed in range(2, 8)),
    *(Plan(seed=seed, seconds=150.0, density=1.0) for seed in range(12, 14)),
    Plan(seed=22, nodes=5, seconds=120.0),
    Plan(seed=102, seconds=150.0, backups=True),
    Plan(seed=11, seconds=150.0, density=1.0),
    Plan(seed=41, nodes=1, seconds=150.0),
    Plan(seed=101, seconds=60.0, backups=True),
]


def parse(path: str, data: bytes) -> ParsedFile:
    return parse_manifest(path, data, SCHEMAS)


@pytest.mark.parametrize("plan", PLANS, ids=lambda plan: f"seed {plan.seed}, {plan.nodes} nodes")
def test_invariants_hold_and_the_cluster_recovers(plan: Plan) -> None:
    outcome = soak(plan, parse)
    assert outcome.well_after <= WELL_WITHIN
    assert outcome.acknowledged > 0
    assert outcome.epochs > 0


FENCED = [
    Plan(seed=61, seconds=60.0, fencing=True),
    Plan(seed=71, seconds=30.0, fencing=True, drains=True),
    Plan(seed=7, seconds=100.0, fencing=True, disks=True),
    Plan(seed=305, seconds=60.0, fencing=True, moves=True),
    *(Plan(seed=seed, seconds=120.0, fencing=True) for seed in (62, 63)),
    *(Plan(seed=seed, seconds=120.0, fencing=True, drains=True) for seed in (72, 73)),
    *(Plan(seed=seed, seconds=120.0, fencing=True, drains=True, moves=True) for seed in (306, 307)),
]


@pytest.mark.parametrize("plan", FENCED, ids=lambda plan: f"seed {plan.seed}, {plan.nodes} nodes")
def test_no_image_ever_has_two_writers_and_all_vms_run_again(plan: Plan) -> None:
    outcome = soak(plan, parse)
    assert outcome.well_after <= FENCED_WELL_WITHIN
    assert outcome.writes > 0


def test_machines_are_replaced_under_their_nodes_names_and_no_vm_runs_twice() -> None:
    outcome = soak(
        Plan(seed=111, seconds=60.0, density=0.2, fencing=True, machines=True), parse, manual_fencer
    )
    assert outcome.well_after <= FENCED_WELL_WITHIN
    assert outcome.replaced > 0


def everything(seed: int, seconds: float, pace: float) -> Plan:
    return Plan(
        seed=seed,
        seconds=seconds,
        density=0.2,
        pace=pace,
        fencing=True,
        drains=True,
        moves=True,
        backups=True,
        machines=True,
        disks=True,
        stores=True,
        snapshots=True,
        restores=True,
    )


@pytest.mark.parametrize(
    "plan",
    [
        Plan(seed=714, seconds=60.0, density=0.3, stores=True),
        everything(2205, 150.0, 2.0),
        everything(2232, 150.0, 2.0),
        everything(200022, 300.0, 5.0),
    ],
    ids=lambda plan: f"seed {plan.seed}",
)
def test_no_accident_of_people_loses_a_disk_or_starts_a_vm_twice(plan: Plan) -> None:
    outcome = soak(plan, parse, manual_fencer if plan.machines else None)
    assert outcome.put_back > 0
    assert outcome.well_after <= FENCED_WELL_WITHIN


def test_vms_are_backed_up_and_restored_among_faults() -> None:
    plan = Plan(seed=3, seconds=90.0, density=0.1, pace=1.0, fencing=True, restores=True)
    assert soak(plan, parse).restored > 0


def test_vms_are_made_of_snapshots_that_others_roll_back_to_and_delete() -> None:
    plan = Plan(seed=3, seconds=40.0, density=0.1, pace=1.0, fencing=True, snapshots=True, clones=True)
    assert soak(plan, parse).cloned > 0


def test_watchdogs_reset_hosts_before_the_others_count_on_it() -> None:
    plan = Plan(seed=2, seconds=300.0, density=0.01, pace=5.0, fencing=True, watchdogs=True)
    assert soak(plan, parse).expired > 0


def test_fence_agents_switch_hosts_off_and_no_vm_on_files_runs_twice() -> None:
    plan = Plan(seed=2, seconds=120.0, density=0.1, pace=3.0, fencing=True, agents=True)
    assert soak(plan, parse).switched > 0


def test_a_host_joins_and_nodes_are_deleted_and_come_back() -> None:
    plan = Plan(seed=10681002, seconds=200.0, density=0.03, fencing=True, joins=True)
    assert soak(plan, parse).deleted > 0


def test_accidents_in_the_middle_of_starts_and_hand_overs_break_nothing() -> None:
    plan = Plan(seed=1, seconds=90.0, density=0.01, pace=1.0, fencing=True, moves=True, ambushes=True)
    assert soak(plan, parse).ambushes > 5


def test_guests_that_misbehave_and_slow_hypervisors_break_nothing() -> None:
    plan = Plan(seed=1, seconds=90.0, density=0.02, pace=0.7, fencing=True, moves=True, guests=True)
    assert soak(plan, parse).writes > 0


def test_disks_are_plugged_and_the_cluster_is_shut_down_among_faults() -> None:
    plan = Plan(seed=1, seconds=90.0, density=0.1, pace=1.0, fencing=True, moves=True, operators=True)
    assert soak(plan, parse).writes > 0


def test_vms_run_in_the_end_whoever_else_has_opened_their_images():
    plan = Plan(seed=1, seconds=30.0, density=0.02, pace=0.3, fencing=True, disks=True, strangers=True)
    assert soak(plan, parse).writes > 0


def test_a_store_that_is_lost_again_and_again_starts_no_vm_twice():
    plan = Plan(seed=8500105, seconds=60.0, density=0.05, pace=0.7, fencing=True, disks=True, losses=True)
    assert soak(plan, parse).put_back > 1


def test_rules_for_placement_change_among_faults() -> None:
    plan = Plan(seed=1, seconds=60.0, density=0.1, pace=1.0, fencing=True, drains=True, rules=True)
    assert soak(plan, parse).writes > 0


def test_vms_keep_their_tpms_and_get_their_gpus_among_faults():
    plan = Plan(seed=7, seconds=60.0, density=0.05, pace=0.7, fencing=True, moves=True, gear=True)
    assert soak(plan, parse).moved > 0


def test_hosts_that_swap_on_lines_that_jitter_are_not_fenced_and_keep_their_guests() -> None:
    assert soak(Plan(seed=1, seconds=120.0, stutter=True, fencing=True), parse).writes > 1000


def test_the_same_plan_gives_the_same_run() -> None:
    plan = Plan(seed=51, seconds=30.0)
    assert soak(plan, parse) == soak(plan, parse)
