"""With vcl's hook in libvirt, installed as `vcl doctor` says, nobody else brings a guest of vcl's to life:
so none leaves a fence (SAFETY rule 17). Without it: test_zombies.py."""

from __future__ import annotations

import sys

import pytest
from vcl.checks.migration import HOOK

moving = sys.modules["vcl_lab_migrating"]
pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

REFUSAL = "kept is a VM of vcl's"
MARKED = (
    "<domain type='qemu'><name>kept</name><memory>16384</memory><os><type>hvm</type></os>"
    "<metadata><vcl:domain xmlns:vcl='urn:vcl:domain:1'/></metadata></domain>"
)


@pytest.fixture
def hooked(proof):
    for node in proof.nodes.values():
        (finding,) = node.ask("doctor", "libvirt-hook")
        node.host.run("sh", "-c", finding["cure"])
    yield
    for node in proof.nodes.values():
        (node.host.files / HOOK.lstrip("/")).unlink()


def refusal(proof, node, *words):
    return proof.nodes[node].host.run("virsh", *words, check=False).stderr


@pytest.mark.usefixtures("hooked")
def test_vcl_starts_and_migrates_a_guest_and_virsh_gets_it_out_of_no_fence(proof):
    source, worker = proof.workers()
    proof.run("kept", source)
    proof.steady("kept")
    with proof.lab.audit.handing_over("kept.data"):
        proof.nodes["r1"].vcl("migrate", "kept", "--to", worker, "--wait")
    (pid,) = proof.pids("kept")["kept"]
    proof.fault.kill(worker, "libvirtd")
    proof.fault.start(worker, "libvirtd")
    assert proof.nodes[worker].virsh("domstate", "kept").strip() == "running"
    assert list(proof.pids("kept")["kept"]) == [pid]

    _, third = moving.left_behind(proof, "kept", worker)
    assert REFUSAL in refusal(proof, worker, *moving.by_hand(proof, "kept", third))
    copied = proof.nodes[third].host.files / "etc/libvirt/kept.xml"
    copied.write_text(proof.nodes[worker].virsh("dumpxml", "--migratable", "kept"))
    assert REFUSAL in refusal(proof, third, "create", "/etc/libvirt/kept.xml")
    assert "kept" not in proof.nodes[third].virsh("list", "--all", "--name").split()
    proof.fault.start(worker, "vcld")
    proof.retire("kept")


@pytest.mark.usefixtures("hooked")
def test_a_saved_guest_does_not_go_on_beside_the_one_that_vcl_has_started_since(proof):
    worker, other = proof.workers()
    proof.run("kept", worker)
    saved = "var/lib/libvirt/kept.save"
    before = proof.last("kept")
    proof.nodes[worker].virsh("save", "kept", f"/{saved}")
    (proof.nodes[worker].host.files / saved).rename(proof.nodes[other].host.files / saved)
    proof.until(lambda: proof.last("kept").number > before.number, "vcl starts it again")
    assert REFUSAL in refusal(proof, other, "restore", f"/{saved}")
    proof.retire("kept")


@pytest.mark.usefixtures("hooked")
def test_a_hook_that_is_not_executable_refuses_nothing(proof):
    node = proof.nodes["r1"]
    (node.host.files / "etc/libvirt/kept.xml").write_text(MARKED)
    assert REFUSAL in refusal(proof, "r1", "create", "/etc/libvirt/kept.xml")
    node.host.run("chmod", "-x", HOOK)
    node.virsh("create", "/etc/libvirt/kept.xml")
    node.virsh("destroy", "kept")
