"""Live migrations that are broken off, on real Ceph, libvirt and QEMU: whatever dies, and whenever, one copy
runs afterwards, and one writer there was (SAFETY rules 5, 6 and 17)."""

from __future__ import annotations

import sys
from typing import Any

import pytest

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

moving = sys.modules["vcl_lab_migrating"]


def test_a_target_that_loses_power_leaves_the_guest_where_it_was(proof: Any, begun: Any) -> None:
    with proof.lab.audit.handing_over("left.data"):
        source, target = begun("left")
        pid = proof.nodes[source].qemus("left")
        proof.fault.power_cut(target)
        assert moving.over(proof, "left") == "Failed"
    assert proof.nodes[source].qemus("left") == pid
    proof.count("left")
    proof.retire("left")


def test_a_source_that_loses_power_has_the_guest_started_again(proof: Any, begun: Any) -> None:
    with proof.lab.audit.handing_over("lost.data"):
        source, _ = begun("lost")
        before = proof.last("lost")
        proof.fault.power_cut(source)
        proof.restarts("lost", before)
        assert moving.over(proof, "lost") == "Failed"
    proof.retire("lost")


def test_a_source_that_is_cut_off_pauses_the_guest_in_the_middle_of_it(proof: Any, begun: Any) -> None:
    """libvirt marks no domain that it migrates, but suspends it."""
    with proof.lab.audit.handing_over("cut.data"):
        source, _ = begun("cut", rate="1Mi")
        before = proof.last("cut")
        proof.fault.cut(source)
        proof.until(lambda: proof.nodes[source].stand_still("cut"), "its guest is paused", 10.0)
        proof.restarts("cut", before)
        proof.fault.mend(source)
        proof.until(lambda: source not in proof.homes("cut"), "the old copy is ended")
        assert moving.over(proof, "cut") == "Failed"
    proof.retire("cut")


def test_killed_daemons_on_both_sides_and_of_the_master_leave_one_copy(proof: Any, begun: Any) -> None:
    with proof.lab.audit.handing_over("kept.data"):
        source, target = begun("kept")
        before = proof.last("kept")
        for node in proof.nodes.values():
            node.kill_vcld()
        for node in proof.nodes.values():
            node.start_vcld()
        moving.hurry(proof, source, "kept")
        phase = moving.over(proof, "kept")
        proof.until(lambda: len(proof.homes("kept")) == 1, "one copy is left")
    print(f"its migration to {target}: {phase}; it runs on {proof.homes('kept')}")
    proof.count("kept")
    # When nobody heard how the call ended it is started again, at worst.
    assert proof.last("kept").number - before.number in (0, 1)
    proof.retire("kept")


def test_an_upgrade_of_vcld_on_the_source_costs_the_guest_nothing(proof: Any, begun: Any) -> None:
    """Nobody hears how the call ends: libvirt's own log of the domain says it."""
    with proof.lab.audit.handing_over("upgraded.data"):
        source, target = begun("upgraded")
        before = proof.last("upgraded")
        proof.nodes[source].stop_vcld()
        proof.nodes[source].start_vcld()
        moving.hurry(proof, source, "upgraded")
        assert moving.over(proof, "upgraded") == "Succeeded"
        assert proof.homes("upgraded") == [target]
    moving.counts_on(proof, target, "upgraded")
    assert proof.last("upgraded").number == before.number
    proof.retire("upgraded")


def test_a_persons_migration_does_not_pass_for_a_call_that_broke_off_unheard(proof: Any, begun: Any) -> None:
    """The source's log has the same end for both."""
    third = proof.master()
    moving.prepare_by_hand(proof, third)
    with proof.lab.audit.handing_over("twice.data"):
        source, _ = begun("twice")
        before, node = proof.last("twice"), proof.nodes[source]
        node.stop_vcld()
        node.virsh("domjobabort", "twice")
        proof.until(lambda: "None" in node.virsh("domjobinfo", "twice"), "the call has broken off")
        # The audit would count the client of the target's copy, whose watch outlives it, as a third.
        proof.until(
            lambda: len(proof.lab.storage.opened_by("twice.data")) == 1, "only the source has it", 90.0
        )
        node.virsh(*moving.by_hand(proof, "twice", third), "--bandwidth", "4096")
        node.start_vcld()
        assert moving.over(proof, "twice") == "Failed"
    assert "another migration has taken it" in str(moving.migration(proof, "twice"))
    moving.counts_on(proof, third, "twice")
    assert proof.last("twice").number == before.number
    proof.retire("twice")


@pytest.mark.parametrize("side", ["source", "target"])
def test_a_killed_libvirtd_leaves_one_copy(proof: Any, begun: Any, side: str) -> None:
    with proof.lab.audit.handing_over("one.data"):
        source, target = begun("one")
        before = proof.last("one")
        name = source if side == "source" else target
        proof.fault.kill(name, "libvirtd")
        proof.fault.start(name, "libvirtd")
        phase = moving.over(proof, "one")
        proof.until(lambda: len(proof.homes("one")) == 1, "one copy is left")
    print(
        f"with the {side}'s libvirtd killed: {phase}, it runs on {proof.homes('one')} ({source} -> {target})"
    )
    assert proof.count("one")["one"].number == before.number
    proof.retire("one")


@pytest.mark.parametrize(
    ("step", "copying"), [("Open", False), ("Go", False), ("Go", True), ("Settle", True)]
)
def test_the_master_is_killed_before_a_step_and_the_next_one_takes_it(
    proof: Any, begun: Any, stop_at: Any, step: str, copying: bool
) -> None:
    """Before both nodes are in the claim; before the call; before both hosts are looked at; and before the
    claim is settled, when the source has ended and the target's copy stands still."""
    master = proof.master()
    rest = proof.others(master)
    with proof.lab.audit.handing_over("handed.data"):
        if not copying:
            source, target = rest
            proof.run("handed", source)
            stop_at(master, step)
            proof.nodes[source].vcl("migrate", "handed", "--to", target)
        else:
            source, target = begun("handed")
            stop_at(master, step)
            moving.hurry(proof, source, "handed")
        before = proof.last("handed")
        proof.until(lambda: proof.nodes[master].host.daemon("vcld") is None, f"{master} is killed")
        proof.replaced(master)
        assert moving.over(proof, "handed", by=target) == "Succeeded"
        assert proof.homes("handed") == [target]
    moving.counts_on(proof, target, "handed")
    assert proof.last("handed").number == before.number
    stop_at(master, "")
    proof.nodes[master].start_vcld()
    proof.retire("handed")


def test_the_master_is_killed_before_it_cancels_and_the_next_one_does(
    proof: Any, begun: Any, stop_at: Any
) -> None:
    master = proof.master()
    with proof.lab.audit.handing_over("back.data"):
        source, target = begun("back", rate="1Mi")
        pid = proof.nodes[source].qemus("back")
        stop_at(master, "Abort")
        proof.nodes[source].vcl("migrate", "back", "--cancel", check=False)
        proof.until(lambda: proof.nodes[master].host.daemon("vcld") is None, f"{master} is killed")
        proof.replaced(master)
        assert moving.over(proof, "back", by=target) == "Cancelled"
        proof.until(lambda: proof.homes("back") == [source], "the copy is gone")
    assert proof.nodes[source].qemus("back") == pid
    stop_at(master, "")
    proof.nodes[master].start_vcld()
    proof.retire("back")


def test_the_master_is_killed_before_it_has_a_slow_guest_held_and_the_next_one_does(
    proof: Any, begun: Any, stop_at: Any
) -> None:
    """Its time is up after a minute, by the clock of each master."""
    master = proof.master()
    with proof.lab.audit.handing_over("held.data"):
        full = {"memory": "256Mi", "boot": "vcl.fill=192"}
        source, target = begun("held", rate="16Mi", more=", whenSlow: Hold", **full)
        moving.hurry(proof, source, "held", rate=1)
        before = proof.last("held")
        stop_at(master, "Hold")
        proof.until(lambda: proof.nodes[master].host.daemon("vcld") is None, f"{master} is killed", 90.0)
        proof.replaced(master)
        paused = lambda: "held" in proof.nodes[source].virsh("list", "--state-paused", "--name").split()  # noqa: E731
        proof.until(paused, "it is held")
        said = lambda: str(moving.migration(proof, "held", by=target))  # noqa: E731
        proof.until(lambda: "it is held until its memory is over" in said(), "its migration says so", 10.0)
        moving.hurry(proof, source, "held")
        assert moving.over(proof, "held", by=target) == "Succeeded"
        assert proof.homes("held") == [target]
    moving.counts_on(proof, target, "held")
    assert proof.last("held").number == before.number
    stop_at(master, "")
    proof.nodes[master].start_vcld()
    proof.retire("held")


def test_the_master_is_killed_before_it_has_a_copy_ended_whose_source_said_nothing(
    proof: Any, begun: Any, stop_at: Any
) -> None:
    """The source's host dies before anybody has heard that the call succeeded."""
    master = proof.master()
    with proof.lab.audit.handing_over("unsaid.data"):
        source, target = begun("unsaid")
        before = proof.last("unsaid")
        stop_at(master, "End")
        proof.fault.freeze(source, "vcld")
        moving.hurry(proof, source, "unsaid")
        proof.until(lambda: proof.homes("unsaid") == [target], "only the target's copy is left")
        proof.fault.power_cut(source)
        proof.until(lambda: proof.nodes[master].host.daemon("vcld") is None, f"{master} is killed")
        stop_at(master, "")
        proof.nodes[master].start_vcld()
        assert moving.over(proof, "unsaid", by=target) == "Failed"
        again = proof.count("unsaid")["unsaid"]
    assert again.number == before.number + 1
    proof.retire("unsaid")


def test_hosts_that_lose_each_other_leave_the_guest_where_it_was(proof: Any, begun: Any) -> None:
    """Both still reach Ceph and the master."""
    with proof.lab.audit.handing_over("apart.data"):
        source, target = begun("apart", rate="1Mi")
        pid = proof.nodes[source].qemus("apart")
        proof.fault.cut(source, target)
        assert moving.over(proof, "apart") == "Failed"
        proof.fault.mend(source, target)
        proof.until(lambda: proof.homes("apart") == [source], "the copy is gone")
    assert proof.nodes[source].qemus("apart") == pid
    proof.retire("apart")


@pytest.mark.parametrize("side", ["source", "target"])
def test_a_host_that_dies_before_the_last_step_costs_a_restart_at_most(
    proof: Any, begun: Any, stop_at: Any, side: str
) -> None:
    """The master stands still while it does: it settles what it saw before."""
    master = proof.master()
    daemon = proof.nodes[master].host.daemon("vcld")
    with proof.lab.audit.handing_over("late.data"):
        source, target = begun("late")
        before = proof.last("late")
        stop_at(master, "Settle:STOP")
        moving.hurry(proof, source, "late")
        proof.until(daemon.stands_still, f"{master} is frozen before it settles")
        proof.fault.power_cut(source if side == "source" else target)
        stop_at(master, "")
        proof.fault.thaw(master, "vcld")
        proof.until(lambda: len(proof.homes("late")) == 1, "one copy runs")
        after = proof.count("late")["late"]
    print(f"with the {side} cut: on {after.node}, boot {after.number} after {before.number}")
    assert after.number - before.number == (0 if side == "source" else 1)
    proof.retire("late")
