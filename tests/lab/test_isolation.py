"""A node that is cut off: its guests stand still, and go on; or it is fenced, ends them once it is back,
and takes part again in the same boot.

Real vcld, Ceph, libvirt and QEMU; the short cut with a patient judge, all else with the usual timers.
"""

from __future__ import annotations

import re
import time
from typing import Any

import pytest

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

SHORT_CUT = 5.0
"""Seconds; longer than `isolation`, and than the usual `leaseSilent`."""


def paused(proof: Any, node: str) -> bool:
    return bool(proof.nodes[node].stand_still("web"))


def daemon(proof: Any, node: str) -> int:
    """The process that is that node's vcld."""
    return int(proof.nodes[node].host.daemon("vcld").pid)


def test_a_short_cut_costs_a_pause_and_nothing_else(patient: Any) -> None:
    home = patient.workers()[0]
    patient.run("web", home)
    pids, entries = patient.pids("web"), patient.blocklist()
    began = time.monotonic()
    patient.fault.cut(home)
    took = patient.until(lambda: paused(patient, home), "its guest is paused")
    print(f"cut -> paused: {took:.1f} s")
    time.sleep(max(0.0, SHORT_CUT - (time.monotonic() - began)))
    patient.fault.mend(home)
    took = patient.until(lambda: not paused(patient, home), "its guest goes on")
    print(f"mended -> resumed: {took:.1f} s")
    patient.count("web")
    assert patient.pids("web") == pids
    assert [entry for entry in patient.blocklist() if entry not in entries] == []
    patient.sound("web")
    patient.end("web")


def test_a_node_that_was_fenced_while_cut_off_ends_its_guests_first_and_comes_back(proof: Any) -> None:
    home = proof.workers()[0]
    proof.run("web", home)
    before, process = proof.last("web"), daemon(proof, home)
    proof.fault.cut(home)
    proof.until(lambda: paused(proof, home), "its guest is paused")
    proof.restarts("web", before)
    proof.until(lambda: paused(proof, home), "its guest is still paused", 5.0)
    assert proof.fenced() == [home]
    proof.fault.mend(home)
    ended = proof.until(lambda: home not in proof.homes("web"), "the old copy is ended")
    back = proof.until(proof.settled, "it is let in, and takes part")
    print(f"mended -> old copy ended: {ended:.1f} s, taking part: {back:.1f} s more")
    assert daemon(proof, home) == process
    proof.run("more", home)
    proof.sound("web")
    proof.end("web", "more")


def test_many_guests_are_paused_though_their_writes_hang_and_their_host_comes_back(proof: Any) -> None:
    """They are more than the threads that vcld has for other calls of libvirt, and than its workers."""
    home, vms = proof.workers()[0], [f"busy{number}" for number in range(14)]
    proof.spread(dict.fromkeys(vms, home), memory="32Mi")
    assert not proof.nodes[home].stand_still(*vms)
    proof.fault.freeze("ceph")  # so nobody is fenced before they are looked at
    proof.fault.cut(home)
    proof.until(lambda: proof.nodes[home].stand_still(*vms), "all its guests are paused", 60.0)
    proof.fault.thaw("ceph")
    proof.until(lambda: proof.fenced() == [home], "it is fenced")
    proof.retire(*vms)


def test_libvirt_has_all_its_threads_before_they_are_needed_also_after_its_restart(proof: Any) -> None:
    node = proof.nodes[proof.workers()[0]]
    daemon = "virtqemud" if (node.host.files / "etc/libvirt/virtqemud.conf").exists() else "libvirtd"

    def has_all() -> bool:
        told = node.host.run("virt-admin", "-c", f"{daemon}:///system", "server-threadpool-info", daemon)
        return re.search(r"nWorkers\s*: 20\b", told.stdout) is not None

    proof.until(has_all, "libvirt has 20 threads", 30.0)
    proof.fault.kill(node.name, "libvirtd")
    node.start_libvirtd()
    proof.until(has_all, "the next libvirtd has 20 threads", 30.0)


def test_a_node_that_alone_cannot_reach_ceph_ends_its_guests_which_start_elsewhere(proof: Any) -> None:
    home = proof.workers()[0]
    proof.run("web", home)
    before = proof.last("web")
    proof.fault.cut_from_ceph(home)
    took = proof.until(lambda: home not in proof.homes("web"), "its guest is ended")
    print(f"cut from Ceph -> ended: {took:.1f} s")
    proof.restarts("web", before)
    proof.settle()
    proof.sound("web")
    proof.end("web")
