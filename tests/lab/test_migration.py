"""Live migration on real Ceph, libvirt and QEMU: the guest counts on elsewhere, in the same boot, and however
it is broken off one copy runs afterwards, and one writer there was (SAFETY rules 5, 6 and 17)."""

from __future__ import annotations

import re
import sys
import time
import uuid
from typing import Any

import pytest

from tests.lab.test_tpms import TPMS, certificate

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

moving = sys.modules["vcl_lab_migrating"]


SEEDS = "var/lib/vcl/libvirt/libvirt/seed"
AT_ONCE = """\
apiVersion: vcl/v1
kind: Cluster
metadata: {name: cluster}
spec: {deletion: {graceSeconds: 0}}
"""
"""What a manifest has lost is not waited for."""
BY_HAND = (
    "<domain type='qemu'><name>{name}</name><uuid>{uuid}</uuid><memory>16384</memory>"
    "<os><type>hvm</type></os></domain>"
)


def test_the_hosts_are_set_up_for_it_as_the_manual_says(proof: Any) -> None:
    for node in proof.nodes.values():
        assert [each["level"] for each in node.ask("doctor", "migration")] == ["OK", "OK"]


def test_a_guest_counts_on_elsewhere_and_comes_back(proof: Any) -> None:
    source, target = proof.workers()
    proof.run("moved", source, also="  tpm: true\n")
    (pid,) = proof.pids("moved")["moved"]
    proof.steady("moved")
    began = time.monotonic()
    with proof.lab.audit.handing_over("moved.data"):
        done = proof.nodes["r1"].vcl("migrate", "moved", "--to", target, "--wait", check=False)
        print(f"migrated in {time.monotonic() - began:.1f} s: {done.stdout}{done.stderr}")
        assert done.returncode == 0, done.stderr
    assert proof.homes("moved") == [target]
    assert pid not in proof.pids("moved")["moved"]
    moving.counts_on(proof, target, "moved")
    told = moving.ticks_across(proof, "moved", source, target)
    assert moving.ticks(proof, source, "moved")[-1] + 1 in told, "no tick is lost"
    assert told == sorted(set(told)), "and none is told twice"
    uid = proof.nodes[target].virsh("domuuid", "moved").strip()
    had, has = (certificate(proof.nodes[node].host.files / TPMS / uid) for node in (source, target))
    assert has == had, "its TPM came along"
    proof.steady("moved")
    with proof.lab.audit.handing_over("moved.data"):
        back = proof.nodes["r1"].vcl("migrate", "moved", "--to", source, "--wait", check=False)
        assert back.returncode == 0, back.stderr
    moving.counts_on(proof, source, "moved")
    assert proof.homes("moved") == [source]
    assert proof.lab.audit.findings() == []


def test_the_image_of_cloud_init_and_a_cd_in_ceph_go_along(proof: Any) -> None:
    """The guest reads that image again when it reboots; an older one on the target is not its own."""
    source, target = proof.workers()
    cd = ", {name: cd, pool: ceph, size: 1Mi, bus: sata, readOnly: true}"
    proof.run("cloud", source, more=cd, also="  cloudInit: {userData: '#cloud-config'}\n")
    seeds = {name: node.host.files / SEEDS / "cloud.iso" for name, node in proof.nodes.items()}
    made = seeds[source].read_bytes()
    for to in (target, source):
        proof.steady("cloud")
        with proof.lab.audit.handing_over("cloud.data", "cloud.cd"):
            done = proof.nodes["r1"].vcl("migrate", "cloud", "--to", to, "--wait", check=False)
            assert done.returncode == 0, done.stderr
        moving.counts_on(proof, to, "cloud")
        assert (seeds[to].read_bytes(), seeds[to].stat().st_mode & 0o077) == (made, 0)
        assert "vms/cloud.cd" in proof.nodes[to].virsh("domblklist", "cloud")
        seeds[source].write_bytes(b"of an earlier VM")
    proof.end("cloud")
    proof.lab.storage.remove("cloud.cd")


def has(proof: Any, node: str, vm: str, cpus: int, devices: str) -> int:
    """Wait until the guest says on this node that it has so much; its memory in MiB."""
    said = re.compile(rf"vcl-guest: has {cpus} cpus, (\d+) MiB, {devices}\r?\n")
    try:
        proof.until(lambda: said.search(proof.nodes[node].console(vm)), f"{vm} has {devices} on {node}")
    finally:
        print(re.sub(r".*: tick .*\n", "", proof.nodes[node].console(vm)))
    return int(said.findall(proof.nodes[node].console(vm))[-1])


def test_what_comes_to_a_running_guest_goes_along_with_it_and_leaves_it_again(proof: Any) -> None:
    """vCPUs, memory, a larger disk, a disk more and a cable that is pulled: no restart, and one writer."""
    source, target = proof.workers()
    room = "  maxMemory: 512Mi\n  interfaces: [{name: lan}]\n"
    proof.run("grown", source, memory="256Mi", cpu=", maxCores: 2", also=room, linux=True)
    first, pids = proof.last("grown"), proof.pids("grown")
    held = lambda: set(proof.nodes["r1"].ask("get", "vm", "grown")["status"]["claim"]["disks"])  # noqa: E731
    images = held()
    small = has(proof, source, "grown", 1, "vda 8192, eth0 up")
    # Emulated, the kernel of Debian 13 takes no further processor, with a bare QEMU neither.
    cpus = 2 if "may have cpus 0-1" in proof.nodes[source].console("grown") else 1
    path = proof.nodes["r1"].manifests / "grown.yaml"
    before = path.read_text()
    after = (
        before.replace("cores: 1", "cores: 2")
        .replace("memory: 256Mi", "memory: 320Mi")
        .replace("size: 4Mi}]", "size: 8Mi}, {name: more, pool: ceph, size: 16Mi}]")
        .replace("{name: lan}", "{name: lan, state: down}")
    )
    proof.nodes["r1"].save("grown.yaml", after)
    large = has(proof, source, "grown", cpus, "vda 16384, vdb 32768, eth0 down")
    assert large - small == 64
    assert proof.nodes[source].virsh("vcpucount", "grown", "--live", "--active").strip() == "2"
    proof.until(lambda: len(proof.clients("grown")) == 2, "both clients are in its claim")
    assert proof.nodes["r1"].ask("get", "vm", "grown")["status"].get("message", "") == ""
    assert proof.pids("grown") == pids
    proof.steady("grown")
    with proof.lab.audit.handing_over("grown.data", "grown.more"):
        done = proof.nodes["r1"].vcl("migrate", "grown", "--to", target, "--wait", check=False)
        assert done.returncode == 0, done.stderr
    moving.counts_on(proof, target, "grown")
    proof.nodes["r1"].save("cluster.yaml", AT_ONCE)
    proof.nodes["r1"].save("grown.yaml", after.replace(", {name: more, pool: ceph, size: 16Mi}", ""))
    assert has(proof, target, "grown", cpus, "vda 16384, eth0 down") == large
    proof.until(lambda: held() == images, "its claim has let go of the disk")
    assert proof.lab.storage.opened_by("grown.data")
    assert not proof.lab.storage.opened_by("grown.more")
    assert proof.count("grown")["grown"].number == first.number
    proof.lab.storage.remove("grown.more")
    proof.nodes["r1"].vcl("delete", "cluster", "cluster", "--no-wait")
    proof.retire("grown")


def test_one_that_is_cancelled_leaves_the_guest_where_it_was(proof: Any, begun: Any) -> None:
    with proof.lab.audit.handing_over("stays.data"):
        source, _ = begun("stays")
        pid = proof.nodes[source].qemus("stays")
        proof.nodes["r1"].vcl("migrate", "stays", "--cancel")
        assert moving.over(proof, "stays") == "Cancelled"
        proof.until(lambda: proof.homes("stays") == [source], "the copy is gone")
    assert proof.nodes[source].qemus("stays") == pid
    proof.retire("stays")


@pytest.mark.parametrize("vm", ["named", "same"])
def test_a_domain_made_by_hand_on_the_target_goes_on_and_so_does_the_guest(proof: Any, vm: str) -> None:
    """With the VM's name; or with its UUID too, as the definition has from which it was adopted."""
    source, target = proof.workers()
    proof.run(vm, source)
    here, there = proof.nodes[source], proof.nodes[target]
    identity = here.virsh("domuuid", vm).strip() if vm == "same" else uuid.uuid4()
    (there.host.files / "etc/libvirt/hand.xml").write_text(BY_HAND.format(name=vm, uuid=identity))
    there.virsh("create", "/etc/libvirt/hand.xml")
    before = here.qemus(vm), there.qemus(vm)
    try:
        proof.nodes["r1"].vcl("migrate", vm, "--to", target)
        assert moving.over(proof, vm) == "Failed"
        assert (here.qemus(vm), there.qemus(vm)) == before
        assert f"another domain called {vm}" in moving.migration(proof, vm)["status"]["message"]
    finally:
        there.host.run("virsh", "destroy", vm, check=False)
    proof.retire(vm)
