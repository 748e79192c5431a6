"""Who may write is decided in the store alone: one VM for an image, and nobody by a store that is older than
what the node has seen.

Real Ceph, libvirt and QEMU; docs/lab.md lists which proof is where. The lab's audit watches all the time.
"""

from __future__ import annotations

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

moving = sys.modules["vcl_lab_migrating"]
proofs = sys.modules["vcl_lab_proofs"]
LONG = 5.0
"""Seconds; a start takes one."""


def test_an_image_has_one_vm_whatever_it_is_called_in_the_other_ones_manifest(proof: Any) -> None:
    (home, _) = proof.workers()
    proof.run("owner", home)
    pids = proof.pids("owner")
    text = (proof.nodes["r1"].manifests / "owner.yaml").read_text()
    same = text.replace("owner", "thief").replace("name: data,", "name: data, image: owner.data,")
    proof.nodes["r1"].save("thief.yaml", same)

    def told() -> str:
        status = (proof.nodes["r1"].ask("get", "vm", "thief") or {}).get("status", {})
        return str([status.get("message"), *(each.get("message") for each in status.get("conditions", []))])

    proof.until(lambda: "owner" in told(), "it says whose image it is")
    ends = time.monotonic() + LONG
    while time.monotonic() < ends:
        assert proof.homes("thief") == []
        time.sleep(0.5)
    assert proof.pids("owner") == pids
    proof.count("owner")
    proof.sound("owner")
    proof.nodes["r1"].vcl("delete", "vm", "thief", "--no-wait")
    proof.until(lambda: proof.nodes["r1"].ask("get", "vm", "thief") is None, "the other one is deleted")
    assert proof.pids("owner") == pids
    proof.end("owner")


def test_a_store_that_was_set_back_freezes_every_node_and_touches_no_guest_and_no_file(proof: Any) -> None:
    proof.run("kept", "r2")
    pids = proof.pids("kept")
    rados(proof, "mksnap", "earlier")
    paths = [node.manifests / "note.yaml" for node in proof.nodes.values()]
    for number in range(4, 10):
        text = f"# {number}\n{proofs.NODE.format(name='r4', closed='true')}"
        proof.nodes["r1"].save("note.yaml", text)
        proof.until(
            lambda text=text: all(each.exists() and each.read_text() == text for each in paths), "saved"
        )
    stop(proof)
    rados(proof, "mksnap", "now")
    rados(proof, "rollback", "state", "earlier")
    for node in proof.nodes.values():
        node.start_vcld()
    for name, node in proof.nodes.items():
        proof.until(lambda node=node: "older" in frozen(node), f"{name} is frozen")
    proof.nodes["r3"].stop_vcld()
    proof.nodes["r3"].start_vcld()
    proof.until(lambda: "older" in frozen(proof.nodes["r3"]), "r3 is frozen when it begins again")
    refused = proof.nodes["r2"].vcl("stop", "kept", check=False)
    assert refused.returncode != 0
    assert "nothing is started or stopped" in refused.stderr
    time.sleep(LONG)
    assert proof.pids("kept") == pids
    assert [path.read_text() for path in paths] == [text] * len(paths)
    stop(proof)
    rados(proof, "rollback", "state", "now")
    for snapshot in ("earlier", "now"):
        rados(proof, "rmsnap", snapshot)
    proof.settle()
    proof.count("kept")
    assert proof.pids("kept") == pids
    proof.sound("kept")
    proof.nodes["r1"].vcl("delete", "node", "r4", "--no-wait")
    proof.end("kept")


def accept(proof: Any, snapshot: str) -> None:
    """That store is put back."""
    stop(proof)
    rados(proof, "rollback", "state", snapshot)
    rados(proof, "rmsnap", snapshot)
    for node in proof.nodes.values():
        node.start_vcld("--accept-store")


def test_an_older_store_that_is_accepted_takes_a_guest_over_where_it_runs_by_now(proof: Any) -> None:
    """By the store it is on the node that it has left (SAFETY rule 24)."""
    source, target = proof.workers()
    proof.run("moved", source)
    rados(proof, "mksnap", "earlier")
    with proof.lab.audit.handing_over("moved.data"):
        proof.nodes["r1"].vcl("migrate", "moved", "--to", target, "--wait")
    moving.counts_on(proof, target, "moved")
    before, pids = proof.last("moved"), proof.pids("moved")
    accept(proof, "earlier")
    proof.until(lambda: claimed(proof, "moved") == target, f"{target} has taken it over")
    time.sleep(LONG)
    assert proof.pids("moved") == pids
    assert proof.count("moved")["moved"].number == before.number
    proof.retire("moved")


def test_a_store_from_the_middle_of_a_migration_neither_ends_nor_resumes_the_guest(proof, begun) -> None:
    """Suspended on the target, it is not to be taken for a copy that has just arrived (SAFETY rule 17)."""
    with proof.lab.audit.handing_over("midway.data"):
        source, target = begun("midway")
        rados(proof, "mksnap", "midway")
        moving.hurry(proof, source, "midway")
        assert moving.over(proof, "midway") == "Succeeded"
    moving.counts_on(proof, target, "midway")
    before, pids = proof.last("midway"), proof.pids("midway")
    proof.nodes[target].virsh("suspend", "midway")
    accept(proof, "midway")
    proof.until(lambda: claimed(proof, "midway") == target, f"{target} has its claim")
    time.sleep(LONG)
    assert proof.pids("midway") == pids
    assert proof.nodes[target].stand_still("midway")
    proof.nodes["r1"].vcl("resume", "midway")
    assert proof.count("midway")["midway"].number == before.number
    proof.retire("midway")


def test_a_host_that_an_accepted_store_has_as_off_is_waited_for_until_a_person_says_it_again(proof) -> None:
    r1, r2 = proof.nodes["r1"], proof.nodes["r2"]

    def fencing() -> Any:
        return (r1.ask("get", "node", "r3") or {}).get("status", {}).get("fencing", {})

    def confirm_down() -> bool:
        words = ("node", "confirm-down", "r3", "--yes", "--incident", fencing().get("incident", "none"))
        return r1.vcl(*words, check=False).returncode == 0

    proof.run("later", "r3")
    before = proof.last("later")
    proof.fault.power_cut("r3")
    proof.restarts("later", before)
    proof.until(confirm_down, "the word is taken")
    proof.until(lambda: not fencing().get("mayBeOn"), "r3 is proven off")
    r1.vcl("stop", "later", "--force", "--wait")
    for node in (r1, r2):
        node.stop_vcld()
    for node in (r1, r2):
        node.start_vcld("--accept-store")
    proof.until(lambda: "before the store was put back" in fencing().get("message", ""), "that is doubted")
    proof.until(lambda: r1.vcl("start", "later", check=False).returncode == 0, "it is asked for")
    proof.until(lambda: "may run on r3" in r1.vcl("get", "vm", "later", "-o", "wide").stdout, "it waits")
    time.sleep(LONG)
    assert proof.homes("later") == []
    proof.until(confirm_down, "the word is taken again")
    proof.until(lambda: proof.homes("later"), "it runs")
    proof.retire("later")


def test_a_guest_that_a_person_migrates_is_taken_over_where_it_runs(proof: Any) -> None:
    source, target = proof.workers()
    moving.prepare_by_hand(proof, target)
    proof.run("carried", source)
    before = proof.last("carried")
    proof.steady("carried")
    with proof.lab.audit.handing_over("carried.data"):
        proof.nodes[source].virsh(*moving.by_hand(proof, "carried", target))
    proof.until(lambda: claimed(proof, "carried") == target, f"{target} has taken it over")
    assert proof.homes("carried") == [target]
    assert proof.count("carried")["carried"].number == before.number
    proof.retire("carried")


def test_a_guest_that_is_moved_to_a_host_without_its_daemon_is_neither_stopped_nor_forgotten(proof) -> None:
    source, target = proof.workers()
    moving.prepare_by_hand(proof, target)
    proof.run("hidden", source)
    proof.steady("hidden")
    proof.nodes[target].stop_vcld()
    with proof.lab.audit.handing_over("hidden.data"):
        proof.nodes[source].virsh(*moving.by_hand(proof, "hidden", target))
    asked, pids = proof.nodes[source], proof.pids("hidden")

    def shows(phase: str) -> bool:
        status = asked.ask("get", "vm", "hidden")["status"]
        return status["phase"] == phase and f"it may run on {target}, not heard since" in status["message"]

    proof.until(lambda: shows("Unknown"), "it says where it may run")
    for words, phase in (
        (("stop",), "Unknown"),
        (("start",), "Unknown"),
        (("delete", "--no-wait", "vm"), "Terminating"),
    ):
        asked.vcl(*words, "hidden")
        time.sleep(LONG / 2)
        assert shows(phase)
        assert proof.pids("hidden") == pids
    proof.nodes[target].start_vcld()
    proof.until(lambda: asked.ask("get", "vm", "hidden") is None, "it is found, ended and forgotten")
    proof.written_in_turn("hidden", copies=0)
    proof.lab.storage.remove("hidden.data")


def test_a_migration_that_loses_its_guest_to_a_persons_starts_no_second_copy(proof: Any) -> None:
    source, target = proof.workers()
    third = proof.master()
    moving.prepare_by_hand(proof, third)
    proof.run("taken", source, boot=moving.FULL)
    proof.steady("taken")
    before, asked = proof.last("taken"), proof.nodes[source]
    moving.hurry(proof, source, "taken", rate=1)
    with proof.lab.audit.handing_over("taken.data"), ThreadPoolExecutor(1) as person:
        moved = person.submit(asked.virsh, *moving.by_hand(proof, "taken", third))
        proof.until(lambda: third in proof.homes("taken"), "it is on its way")
        # What the simulation takes for granted (sim/people/by_hand.py).
        state = lambda: proof.nodes[third].virsh("domstate", "--reason", "taken").strip()  # noqa: E731
        proof.until(lambda: state() == "paused (migrating)", "it is not taken for a start")
        assert proof.nodes[third].host.address.ip in proof.lab.storage.opened_by("taken.data")
        asked.vcl("migrate", "taken", "--to", target)
        proof.until(lambda: moving.migration(proof, "taken")["status"]["phase"] == "Running", "vcl's begins")
        moving.hurry(proof, source, "taken")
        moved.result()
    assert moving.over(proof, "taken") == "Failed"
    assert "another migration has taken it" in str(moving.migration(proof, "taken"))
    proof.until(lambda: claimed(proof, "taken") == third, f"{third} has taken it over")
    assert proof.count("taken")["taken"].number == before.number
    proof.retire("taken")


def claimed(proof: Any, vm: str) -> str:
    """The node that owns it."""
    found = proof.nodes["r1"].ask("get", "vm", vm) or {}
    return str(found.get("status", {}).get("claim", {}).get("node", ""))


def frozen(node: Any) -> str:
    """Why it changes nothing, as it says itself."""
    return str((node.ask("cluster", "status") or {}).get("frozen"))


def stop(proof: Any) -> None:
    """Every daemon, in order; guests go on."""
    for node in proof.nodes.values():
        node.stop_vcld()


def rados(proof: Any, *words: str) -> None:
    """`rados WORDS` on the state's pool and namespace, as client.admin."""
    storage = proof.lab.storage
    storage.host.run("rados", "-c", str(storage.dir / "ceph.conf"), "-p", "vcl", "-N", "vcl", *words)
