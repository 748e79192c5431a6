"""What counts as a proof that a host writes no more, and for which VMs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.planning.fencing.proofs import Need, hearsay, missing_words, needs_of, unproven, vouched
from reconciler.planning.membership.machines import Machine
from reconciler.resources.fencing import FenceCause, FenceRecord, PoweredOff
from reconciler.resources.membership import Heartbeat
from reconciler.resources.records import Claim

HOST = Machine(boot_id="boot-1", machine_id="machine-1")
WEB = Claim(node="r1", machine="machine-1", boot_id="boot-1", session=5, disks=("files/1",))
FILES = frozenset({Need(other="files")})
EMPTY = Heartbeat(node="r1", session=5, boot_id="boot-1", sequence=9, version="", empty=True)
OFF = FenceRecord(
    id="i",
    node="r1",
    incident="r1-6",
    cause=FenceCause.SILENT,
    reason="",
    boot_id="boot-1",
    machine_id="machine-1",
    session=6,
    epoch=1,
    began="2026-01-31T12:00:00Z",
    powered_off=(PoweredOff(agent="ipmi", boot_id="boot-1", machine_id="machine-1"),),
)


def test_a_proof_about_one_machine_frees_no_vm_of_another() -> None:
    assert unproven(FILES, OFF, WEB, frozenset()) == frozenset()
    theirs = replace(WEB, machine="machine-2", boot_id="boot-2")
    assert unproven(FILES, OFF, theirs, frozenset()) == FILES


def test_a_word_counts_for_what_was_claimed_before_it() -> None:
    """By its revision; from a daemon that waits to be let in, which has no copy of the store, by session."""
    claims = {"old": WEB, "new": replace(WEB, session=6)}
    written = {"old": 40, "new": 50}
    assert vouched(replace(EMPTY, revision=45), HOST, HOST, claims, written) == {"old"}
    assert vouched(EMPTY, HOST, HOST, claims, written) == {"old"}
    assert vouched(replace(EMPTY, session=6), HOST, HOST, claims, written) == {"old", "new"}


@pytest.mark.parametrize("copy", [0, 30])
def test_hearsay_carries_a_word_beyond_the_copy_and_to_work_on_images(copy: int) -> None:
    claims = dict.fromkeys(("old", "new"), replace(WEB, session=0))
    written = {"old": 45, "new": 46, "snapshot of db": 20, "rollback of db": 46}
    said = replace(EMPTY, revision=copy)
    assert vouched(said, HOST, HOST, claims, written) == frozenset()
    assert vouched(replace(said, hearsay=45), HOST, HOST, claims, written) == {"old", "snapshot of db"}


def test_hearsay_is_a_master_s_revision() -> None:
    master = replace(EMPTY, node="r2", master="r2", revision=45)
    of_a_newer_store = replace(master, node="r3", revision=5000)
    assert hearsay([master, of_a_newer_store]) == 45
    assert hearsay([of_a_newer_store]) == 0


def test_another_boot_and_silence_say_nothing() -> None:
    for said in (None, replace(EMPTY, boot_id="boot-2"), replace(EMPTY, boot_id="")):
        assert vouched(said, HOST, HOST, {"web": WEB}, {"web": 1}) == frozenset()
    unknown = replace(EMPTY, boot_id="")
    assert vouched(unknown, Machine(), Machine(), {"web": WEB}, {"web": 1}) == frozenset()


def test_a_later_boot_speaks_once_it_has_the_session_and_only_on_the_same_machine() -> None:
    said, later = replace(EMPTY, boot_id="boot-2"), replace(HOST, boot_id="boot-2")
    assert vouched(said, HOST, later, {"web": WEB}, {"web": 1}) == {"web"}
    for host, now in (
        (HOST, replace(later, boot_id="boot-3")),
        (HOST, replace(later, machine_id="machine-2")),
        (replace(HOST, machine_id=""), replace(later, machine_id="")),
    ):
        assert vouched(said, host, now, {"web": WEB}, {"web": 1}) == frozenset()


@pytest.mark.parametrize(
    ("more", "words"),
    [
        ((), "the storage pool files"),
        (("block/wwn-1",), "the storage block/wwn-1, the storage pool files"),
        (("9c1f/5",), "the storage 070a, the storage 9c1f, the storage pool files"),
    ],
)
def test_a_directory_pool_is_named_once_and_no_other_storage_is_left_out(more, words) -> None:
    needs = needs_of(replace(WEB, disks=("name/files/web.root", "070a/12", *more)), {})
    assert missing_words(needs, OFF, frozenset()) == f"waiting for a proof that r1 is cut off from {words}"
