"""What may be concluded about a node from what is heard of it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.planning.membership.liveness import (
    Sight,
    Standing,
    judge,
    majority,
    mesh_peers,
    ordered,
    renews,
    seen,
    vanished,
)
from reconciler.planning.timers import Timers
from reconciler.resources.membership import Heartbeat, Member, NodeHealth, NodeLease

TIMERS = Timers()


def lease(*, stopped: bool = False) -> NodeLease:
    return NodeLease(node="r2", boot_id="b", session=1, renewals=7, stopped=stopped)


def sight(**fields: object) -> Sight:
    return Sight(name="r2", rank=1, **fields)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("found", "standing", "words"),
    [
        (sight(heard=0.4, lease=lease(), lease_age=1.0), Standing.READY, ""),
        (sight(heard=0.4, lease=lease(), lease_age=9.0), Standing.DEGRADED, "silent in the store for 9.0 s"),
        (sight(heard=0.4), Standing.DEGRADED, "has no lease in the store"),
        (sight(heard=8.0, lease=lease(), lease_age=1.0), Standing.DEGRADED, "silent on the mesh for 8.0 s"),
        (sight(heard=8.0, lease=lease(), lease_age=9.0), Standing.SILENT, "silent on the mesh for 8.0 s"),
        (
            sight(heard=8.0, lease=lease(), lease_age=9.0, refused=2.0),
            Standing.DEGRADED,
            "its daemon is not running",
        ),
        (
            sight(heard=8.0, lease=lease(stopped=True), lease_age=9.0),
            Standing.STOPPED,
            "its daemon was stopped; its guests run on",
        ),
        (sight(), Standing.UNKNOWN, "never heard of"),
    ],
)
def test_a_node_is_judged_by_both_channels(found: Sight, standing: Standing, words: str) -> None:
    judgement = judge("r1", found, TIMERS)
    assert judgement.standing is standing
    assert words in judgement.reason


def test_a_ready_node_s_own_complaints_are_passed_on() -> None:
    beat = Heartbeat(
        node="r2", boot_id="b", session=1, sequence=1, health=NodeHealth(problems=("libvirt is gone",))
    )
    judgement = judge("r1", sight(heard=0.1, heartbeat=beat, lease=lease()), TIMERS)
    assert (judgement.standing, judgement.reason) == (Standing.READY, "libvirt is gone")


def test_a_node_is_ready_to_itself() -> None:
    assert judge("r2", sight(), TIMERS).standing is Standing.READY


def test_the_hierarchy_is_by_rank_and_then_by_name() -> None:
    members = {
        "c": Member(address="", rank=0),
        "b": Member(address="", rank=1),
        "a": Member(address="", rank=1),
    }
    assert ordered(members) == ("c", "a", "b")


def test_up_to_seven_nodes_every_node_links_to_every_other() -> None:
    members = {f"r{number}": Member(address="", rank=number) for number in range(7)}
    assert len(mesh_peers("r6", members)) == 6


def test_in_a_larger_cluster_every_node_links_to_the_first_seven() -> None:
    members = {f"r{number:02}": Member(address="", rank=number) for number in range(50)}
    assert mesh_peers("r30", members) == tuple(f"r{number:02}" for number in range(7))
    assert len(mesh_peers("r03", members)) == 49


@pytest.mark.parametrize(("nodes", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (50, 26)])
def test_a_majority_is_more_than_half(nodes: int, needed: int) -> None:
    assert majority(nodes) == needed


def test_the_majority_counts_this_node_and_those_it_hears() -> None:
    sights = [Sight(name="r1", rank=0), sight(heard=2.9), Sight(name="r3", rank=2, heard=3.1)]
    assert seen("r1", sights, TIMERS) == ("r1", "r2")


def test_a_node_that_said_that_it_ends_counts_no_more_although_it_was_just_heard() -> None:
    beat = Heartbeat(node="r2", session=1, boot_id="b", sequence=9, eligible=True)
    gone = sight(heard=0.2, heartbeat=beat, lease=lease(stopped=True))
    assert judge("r1", gone, TIMERS).standing is Standing.STOPPED
    assert seen("r1", [Sight(name="r1", rank=0), gone], TIMERS) == ("r1",)


def test_a_node_that_is_heard_again_counts_before_its_new_lease_is_read() -> None:
    beat = Heartbeat(node="r2", session=2, boot_id="b", sequence=1)
    back = sight(heard=0.2, heartbeat=beat, lease=lease(stopped=True))
    assert seen("r1", [Sight(name="r1", rank=0), back], TIMERS) == ("r1", "r2")


def test_a_daemon_that_waits_for_the_store_is_heard_though_the_last_one_said_that_it_ends() -> None:
    health = NodeHealth(store=False, problems=("it waits",))
    beat = Heartbeat(node="r2", session=1, boot_id="b", sequence=10**9, health=health)
    found = judge("r1", sight(heard=0.2, heartbeat=beat, lease=lease(stopped=True)), TIMERS)
    assert (found.standing, found.reason) == (
        Standing.DEGRADED,
        "its lease says that it has stopped; it waits",
    )


def test_a_host_whose_daemon_has_just_connected_is_not_taken_for_silent() -> None:
    back = sight(heard=30.0, lease=lease(), lease_age=30.0, connected=0.1)
    assert judge("r1", back, TIMERS).standing is Standing.DEGRADED
    frozen = sight(heard=30.0, lease=lease(), lease_age=30.0, connected=31.0)
    assert judge("r1", frozen, TIMERS).standing is Standing.SILENT


BEAT = Heartbeat(node="r2", session=1, boot_id="b", sequence=99, pauses_after=1.25)


def test_a_host_that_answers_nothing_at_all_is_silent_sooner() -> None:
    off = sight(heard=1.8, unanswered=1.8, heartbeat=BEAT, lease=lease(), lease_age=1.8)
    assert vanished(off, TIMERS)
    assert judge("r1", off, TIMERS).standing is Standing.SILENT
    assert "silent on the mesh for 1.8 s, its host answers nothing" in judge("r1", off, TIMERS).reason
    assert seen("r1", [Sight(name="r1", rank=0), off], TIMERS) == ("r1",)


def test_a_daemon_that_stands_still_on_a_host_that_answers_has_its_full_time() -> None:
    busy = sight(heard=2.9, heartbeat=BEAT, lease=lease(), lease_age=3.9)
    assert judge("r1", busy, TIMERS).standing is Standing.READY


def test_a_host_whose_lease_went_on_changing_without_the_mesh_is_forgiven_a_slow_store() -> None:
    assert renews(sight(heard=60.0, unanswered=60.0, heartbeat=BEAT, lease=lease(), lease_age=3.9), TIMERS)
    assert not renews(sight(heard=2.0, unanswered=2.0, heartbeat=BEAT, lease=lease(), lease_age=1.9), TIMERS)


def test_a_node_that_has_not_paused_its_guests_by_then_is_given_the_time_to() -> None:
    older = sight(heard=2.9, unanswered=2.9, heartbeat=replace(BEAT, pauses_after=0.0), lease=lease())
    slower = replace(older, heartbeat=replace(BEAT, pauses_after=2.5))
    assert not vanished(older, TIMERS)
    assert not vanished(slower, TIMERS)
    assert vanished(replace(slower, unanswered=3.1), TIMERS)


def test_a_link_that_came_back_lately_gets_twice_that_time() -> None:
    stutters = sight(heard=2.3, unanswered=2.3, heartbeat=BEAT, lease=lease(), outage=1.2)
    assert not vanished(stutters, TIMERS)
    assert vanished(replace(stutters, unanswered=2.5), TIMERS)


def test_who_forgives_longer_cuts_has_them_forgiven() -> None:
    cut = sight(heard=5.0, unanswered=5.0, heartbeat=BEAT, lease=lease(), lease_age=5.0)
    assert vanished(cut, TIMERS)
    assert not vanished(cut, Timers(lease_silent=10.0))
    assert renews(cut, Timers(lease_silent=10.0))
