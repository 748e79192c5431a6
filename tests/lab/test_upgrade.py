"""A cluster of the first release, out of git's history, becomes one of this checkout node by node.

RELEASE=COMMIT begins with a later one.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from reconciler.resources.records import STORE_SCHEMA

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

cluster = sys.modules["vcl_lab_cluster"]
FIRST = "28f96f8"
RELEASE = os.environ.get("RELEASE") or FIRST
TARGET = "{apiVersion: vcl/v1, kind: BackupTarget, metadata: {name: nas}, spec: {directory: %s}}"


@pytest.fixture
def older(tmp_path, counter):
    """Proofs of a lab whose nodes all run RELEASE."""
    wanted = ["git", "archive", RELEASE, "reconciler", "cmd", "schemas"]
    packed = subprocess.run(wanted, cwd=Path(__file__).parents[2], capture_output=True, check=False)
    if packed.returncode:
        pytest.skip(f"it takes a clone with commit {RELEASE}: {packed.stderr.decode().strip()}")
    subprocess.run(["tar", "-x"], cwd=tmp_path, input=packed.stdout, check=True)
    config = {"timers": sys.modules["vcl_lab_watched"].TIMERS}
    with cluster.cluster_lab(cluster.LabSettings(config=config, release=str(tmp_path))) as lab:
        made = sys.modules["vcl_lab_proofs"].Proofs(lab, counter, counter)
        made.settle_by_rank()
        yield made


def upgrade(proof, name):
    """No guest notices."""
    before = proof.pids(*proof.vms())
    proof.nodes[name].release = ""
    proof.restart(name)
    proof.settle_by_rank()
    proof.count(*before)
    assert proof.pids(*before) == before


def migrate(proof, vm, target):
    proof.steady(vm)
    with proof.lab.audit.handing_over(f"{vm}.data"):
        proof.nodes[target].vcl("migrate", vm, "--to", target, "--wait")
    assert proof.homes(vm) == [target]
    sys.modules["vcl_lab_migrating"].counts_on(proof, target, vm)


def fail_over(proof, vm):
    before = proof.last(vm)
    proof.fault.power_cut(before.node)
    proof.restarts(vm, before)
    proof.settle_by_rank()


def test_guests_run_on_migrate_and_fail_over_between_releases(older, tmp_path):
    older.spread({"moved": "r1", "two": "r2", "three": "r3"})
    upgrade(older, "r3")
    migrate(older, "moved", "r3")
    migrate(older, "moved", "r1")

    newer, saved = older.nodes["r3"], older.last("three").last
    (tmp_path / "nas.yaml").write_text(TARGET % (tmp_path / "nas"))
    newer.vcl("apply", "-f", str(tmp_path / "nas.yaml"))
    newer.vcl("backup", "init")
    with older.lab.audit.handing_over("three.data"):  # vcld opens an image to ask its QEMU for a snapshot
        newer.vcl("backup", "create", "three")
        newer.vcl("snapshot", "create", "three", "s")
    restore = ("backup", "restore", "three", "--vm", "restored")
    if RELEASE == FIRST:  # it would start the VM on a blank disk
        assert "a node runs an older vcld" in newer.vcl(*restore, check=False).stderr
        assert "upgrade it" in newer.vcl("backup", "create", "two", check=False).stderr

    fail_over(older, "three")  # an older master fences a newer node
    upgrade(older, "r1")
    fail_over(older, "two")  # and the other way round
    if RELEASE == FIRST:
        before = older.last("three")
        refused = newer.vcl("snapshot", "rollback", "three", "s", "--stop", check=False).stderr
        assert "on half of a rollback" in refused
        assert "three stays stopped" in refused
        newer.vcl("start", "three", "--wait")
        assert older.count("three")["three"].found >= before.last
    upgrade(older, "r2")
    older.until(lambda: f"schema {STORE_SCHEMA}\n" in newer.vcl("cluster", "status").stdout, "it is raised")

    newer.vcl(*restore)
    newer.vcl("start", "restored", "--wait")
    assert older.count("restored")["restored"].found >= saved > 0
    older.sound("two")
    older.sound("three")
    older.written_in_turn("moved")
