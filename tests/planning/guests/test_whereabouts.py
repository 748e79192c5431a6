"""What runs where, whatever the records say: who is asked, what is waited for, what is taken over."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.planning.guests.whereabouts import (
    Missed,
    Nodes,
    Running,
    Takeover,
    answers,
    elsewhere,
    find,
    is_sought,
    unheard,
    unseen,
)
from reconciler.resources.domains import ExitReason
from reconciler.resources.inventories import Departed, Inventory, Learning, Stray
from reconciler.resources.records import Binding, Claim

MEMBERS = frozenset({"r1", "r2", "r3"})
ASKED = Learning(since=10, by="r1")
FILE = "files/7/1234"
RBD = "0f7e6a3c-0000-4000-8000-000000000001/vms//1234"


def said(revision: int, *strays: Stray, departed: tuple[Departed, ...] = ()) -> Inventory:
    return Inventory(machine="m", session=1, revision=revision, strays=strays, departed=departed)


def stray(uid: str = "u1", *, runs: bool = True) -> Stray:
    return Stray(name="web", uid=uid, cluster_uid="c0", node="r1", runs=runs)


def nodes(*, heard: str = "r1 r2 r3", learning: Learning | None = ASKED, **inventories: Inventory) -> Nodes:
    return Nodes(members=MEMBERS, inventories=inventories, heard=frozenset(heard.split()), learning=learning)


def test_a_round_ends_when_all_that_are_heard_have_looked_since_and_they_are_a_majority() -> None:
    late = nodes(r1=said(11), r2=said(11), r3=said(9))
    assert answers(late, patience=True).missing == ("r3",)
    assert not answers(late, patience=True).enough
    assert answers(replace(late, heard=frozenset({"r1", "r2"})), patience=True).enough
    few = nodes(heard="r1", r1=said(11), r2=said(9), r3=said(9))
    assert not answers(few, patience=False).enough
    assert answers(replace(few, down=frozenset({"r2"})), patience=False).enough


def test_a_node_of_an_older_release_holds_nobody_up_for_ever() -> None:
    """It never writes an inventory. What it runs is in its claims."""
    upgrading = replace(nodes(learning=None, r1=said(11)), begun=MEMBERS)
    assert not answers(upgrading, patience=True).enough
    assert answers(upgrading, patience=False).enough
    hangs = replace(upgrading, inventories={"r1": said(11), "r2": said(0), "r3": said(0)})
    assert not answers(hangs, patience=False).enough, "they could say it, and have not looked yet"
    waiting = replace(upgrading, begun=frozenset({"r1", "r2"}))
    assert answers(waiting, patience=False).missing == ("r3",), "it has not reached this store"
    accepted = replace(upgrading, learning=ASKED)
    assert answers(accepted, patience=False).missing == ("r2", "r3"), "their claims may be lost"


def test_what_runs_without_a_record_is_bound_to_its_node_and_keeps_its_uid() -> None:
    there = nodes(r1=said(11), r2=said(11, stray("old")), r3=said(11))
    found = find([Running(name="web", uid="new")], there)
    assert found.takeovers == (Takeover(vm="web", node="r2", uid="old"),)
    assert "web" in found.held
    bound = Binding(node="r2", uid="old", epoch=1, bound="")
    assert find([Running(name="web", uid="old", binding=bound)], there).takeovers == ()


def test_what_a_deleted_node_or_one_that_is_off_had_last_keeps_nothing_from_starting() -> None:
    last = nodes(r1=said(11), r3=said(11, stray()))
    vm = Missed(name="web", uid="u1")
    assert "runs on node r3" in elsewhere(vm, last, "r1")
    for gone in (replace(last, members=frozenset({"r1", "r2"})), replace(last, down=frozenset({"r3"}))):
        assert elsewhere(vm, gone, "r1") == ""
        assert find([Running(name="web", uid="u1")], gone).held == {}


def test_two_copies_are_a_persons_to_decide_and_an_arriving_one_is_none() -> None:
    vm = Running(name="web", uid="u1")
    both = find([vm], nodes(r2=said(11, stray()), r3=said(11, stray())))
    assert both.takeovers == ()
    assert "node r2 and on node r3" in both.twice["web"]
    arriving = find([vm], nodes(r2=said(11, stray()), r3=said(11, stray(runs=False))))
    assert (arriving.takeovers, arriving.twice, list(arriving.held)) == ((), {}, ["web"])
    owned = replace(vm, claim=Claim(node="r1", uid="u1"))
    told = find([owned], nodes(r2=said(11, stray()))).twice["web"]
    assert "the record names r1, which may have lost its guest" in told


def test_a_paused_copy_beside_the_owners_is_named_and_an_arriving_one_is_not() -> None:
    owned, arriving = Running(name="web", uid="u1", claim=Claim(node="r1", uid="u1")), stray(runs=False)
    paused = replace(arriving, paused=True)
    assert find([owned], nodes(r2=said(11, paused))).twice["web"].endswith("`virsh destroy web` on r2")
    assert find([owned], nodes(r2=said(11, arriving))).twice == {}
    assert find([owned], nodes(r1=said(11, paused))).twice == {}


def test_another_vm_of_the_name_is_not_called_a_copy() -> None:
    owned = Running(name="web", uid="u1", claim=Claim(node="r1", uid="u1"))
    words = "different VMs of this name run on node r1 (u1) and on node r2 (u2)"
    assert find([owned], nodes(r2=said(11, stray("u2")))).twice["web"].startswith(words)
    both = nodes(r1=said(11, stray()), r2=said(11, stray("u2")))
    assert elsewhere(Missed(name="web", uid="u1", here=True), both, "r1").startswith(words)
    copies = nodes(r1=said(11, stray()), r2=said(11, stray()))
    assert find([Running(name="web", uid="new")], copies).held["web"].startswith("it runs on node r1 and on")


def test_a_run_that_ended_without_a_reason_is_asked_about_until_all_that_are_heard_have_looked() -> None:
    vm = Missed(name="web", uid="u1", claim=Claim(uid="u1", exit=ExitReason.VANISHED), revision=20)
    assert "asking node r2, r3" in elsewhere(vm, nodes(r1=said(9), r2=said(9), r3=said(9)), "r1")
    assert elsewhere(vm, nodes(r1=said(9), r2=said(20), r3=said(20)), "r1") == ""
    assert elsewhere(vm, nodes(heard="r1 r2", r1=said(9), r2=said(20), r3=said(9)), "r1") == ""
    assert "runs on node r3" in elsewhere(vm, nodes(r2=said(20), r3=said(20, stray())), "r1")


def test_a_migrated_run_is_started_again_only_on_a_later_word_of_a_person() -> None:
    vm = Missed(name="web", uid="u1", claim=Claim(uid="u1", exit=ExitReason.MIGRATED), revision=20, word="a")
    left = (Departed(name="web", uid="u1", word="a"),)
    everywhere = nodes(r1=said(20, departed=left), r2=said(20), r3=said(20))
    assert "on a host outside" in elsewhere(vm, everywhere, "r1")
    assert "may run on r3" in elsewhere(vm, nodes(r1=said(20, departed=left), r2=said(20)), "r1")
    assert elsewhere(replace(vm, word="b"), everywhere, "r1") == ""


@pytest.mark.parametrize(("noted", "counts"), [(20, True), (0, True), (12, False)])
def test_a_word_counts_against_what_was_noted_of_this_very_end(noted: int, counts: bool) -> None:
    vm = Missed(name="web", uid="u1", claim=Claim(uid="u1", exit=ExitReason.MIGRATED), revision=20, word="b")
    known = nodes(r1=said(20, departed=(Departed(name="web", uid="u1", word="a", revision=noted),)))
    assert (elsewhere(vm, known, "r1") == "") is counts


def test_a_vm_is_sought_until_all_that_may_have_it_have_looked_and_none_has() -> None:
    moved = Missed(name="web", uid="u1", claim=Claim(uid="u1", exit=ExitReason.MIGRATED), revision=20)
    vanished = replace(moved, claim=Claim(uid="u1", exit=ExitReason.VANISHED))
    ended = replace(moved, claim=Claim(uid="u1", exit=ExitReason.SHUTDOWN))

    def sought(r3: Inventory, heard: str = "r1 r2 r3") -> list[bool]:
        known = nodes(heard=heard, r1=said(20), r2=said(20), r3=r3)
        return [is_sought(vm, known) for vm in (moved, vanished, ended)]

    assert sought(said(9)) == sought(said(20, stray())) == [True, True, False]
    assert sought(said(9), heard="r1 r2") == [True, False, False]
    assert sought(said(20)) == [False, False, False]


def test_a_guest_that_has_left_without_a_record_holds_up_the_vm_of_its_name_until_a_later_word() -> None:
    vm, lost = Missed(name="web", uid="u1", word="a"), (Departed(name="web", uid="u0", word="a"),)
    known = nodes(r1=said(20), r2=replace(said(20), left=lost))
    assert "(u0) that ran without a record has left node r2" in elsewhere(vm, known, "r1")
    assert "has left node r2" in elsewhere(replace(vm, word=""), known, "r1"), "deleted, and made again"
    assert elsewhere(replace(vm, word="b"), known, "r1") == ""
    assert elsewhere(replace(vm, here=True), known, "r1") == ""
    assert elsewhere(replace(vm, name="db"), known, "r1") == ""
    assert elsewhere(vm, replace(known, members=MEMBERS - {"r2"}), "r1") == ""


def test_a_node_starts_no_vm_while_its_own_inventory_still_has_a_guest_of_the_name() -> None:
    known = nodes(r1=said(20, stray("u0")))
    assert "was on node r1 just now" in elsewhere(Missed(name="web", uid="u1"), known, "r1")


@pytest.mark.parametrize(
    ("images", "revision", "by", "waits"),
    [
        (("name/files/x", FILE), 5, "", True),
        (("name/files/x", FILE), 11, "", False),
        (("name/ceph/x", RBD), 5, "r1", False),
        (("name/ceph/x",), 5, "r1", False),
        (("name/local/x",), 5, "r1", True),
        ((), 5, "r1", True),
        (("name/local/x",), 5, "", False),
    ],
)
def test_a_vm_that_may_run_on_who_was_not_heard_of_an_accepted_store_waits(
    images: tuple[str, ...], revision: int, by: str, waits: bool
) -> None:
    """A new image that all would see never had a guest, and who has one in Ceph open is seen there."""
    over = Learning(since=10, by=by, done="12:00", unheard=("r3",))
    there = nodes(heard="r1 r2", learning=over, r1=said(11), r2=said(11))
    seen = frozenset({"files", "ceph"})
    assert unheard(there) == ("r3",)
    assert bool(unseen("web", images, revision, there, seen)) is waits
    older = replace(there, learning=replace(over, vms=("web",)))
    assert bool(unseen("web", images, revision, older, seen)) is (revision < over.since), "with other images"
    assert unseen("web", images, revision, replace(there, inventories={"r3": said(11)}), seen) == ""
    assert unseen("web", images, revision, replace(there, members=frozenset({"r1", "r2"})), seen) == ""


def test_nothing_is_taken_over_on_a_host_that_is_being_fenced() -> None:
    vm = Running(name="web", uid="u1")
    there = replace(nodes(r2=said(20, stray())), fenced=frozenset({"r2"}))
    found = find([vm], there)
    assert found.takeovers == ()
    assert "is being fenced" in found.held["web"]


def test_what_ran_on_ceph_alone_may_start_elsewhere_once_its_host_is_shut_out() -> None:
    fenced = frozenset({"r2"})
    on_ceph = replace(stray(), images=("rbd:vms/web.root",))
    on_both = replace(stray(), images=("rbd:vms/web.root", "/files/web.data.raw"))
    for ran, waits in ((on_ceph, False), (on_both, True), (stray(), True)):
        there = replace(nodes(r2=said(20, ran)), fenced=fenced, shut_out=fenced)
        assert bool(elsewhere(Missed(name="web", uid="u1"), there, "r1")) is waits


def test_a_proof_about_a_host_does_not_answer_for_another_machine_that_waits_for_its_name() -> None:
    over = Learning(since=10, by="r1", done="12:00", unheard=("r3",))
    there = replace(nodes(heard="r1 r2", learning=over, r1=said(11), r2=said(11)), down=frozenset({"r3"}))
    assert unheard(there) == ()
    assert unheard(replace(there, sought=frozenset({"r3"}))) == ("r3",)
