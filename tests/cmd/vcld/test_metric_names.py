"""What alerts and the dashboard ask for is what vcld prints, by the same names."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

import pytest

from reconciler.adapters.membership.trust.pki import make_ca, make_node_certificate
from reconciler.loops.status.backup_samples import backup_samples
from reconciler.loops.status.usage import Usage
from reconciler.loops.status.usage_samples import usage_samples
from reconciler.ports.metrics import Sample
from reconciler.ports.usage import DiskUsage, GuestUsage, HostUsage, InterfaceUsage
from reconciler.resources import keys
from reconciler.resources.backups import BackupRecord
from reconciler.sim.site.desk import Desk

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[3]
NAME = re.compile(r"\bvcl_[a-z0-9_]+")
PROMTOOL = shutil.which("promtool") or shutil.which("promtool", path=ROOT / "build")


def names(samples: Iterable[Sample]) -> set[str]:
    return {sample.name for sample in samples}


def of_a_guest_with_everything() -> set[str]:
    """The dummy's guests, which vcld has here, have no devices."""
    disk = DiskUsage(name="vda", read_bytes=0, written_bytes=0, reads=0, writes=0)
    nic = InterfaceUsage(name="tap0", received_bytes=0, sent_bytes=0, received_packets=0, sent_packets=0)
    vm = GuestUsage(name="web", cpu_seconds=0, resident=1, memory_used=1, disks=(disk,), interfaces=(nic,))
    host = HostUsage(cpus=1, cpu_seconds=0, memory=1, memory_used=1)
    return names(usage_samples(Usage(node="r1", at=0, host=host, vms=(vm,), hypervisors={})))


async def of_a_vm_that_was_backed_up() -> set[str]:
    desk = Desk()
    await desk.start()
    record = BackupRecord(uid="uid-web", id="b1", taken="2026-01-31T12:00:00Z")
    await desk.put({keys.backup("web"): record})
    return names(backup_samples(desk.views))


@pytest.fixture
def page(node, tmp_path: Path) -> str:
    """The metrics of a master with a VM and a certificate."""
    make_ca(tmp_path)
    pair = make_node_certificate(tmp_path, "r1")
    secret = tmp_path / "secret"
    secret.touch(0o600)
    secret.write_text("0123456789abcdef")
    files = {"caFile": tmp_path / "ca.crt", "certFile": pair.certificate, "keyFile": pair.key}
    mesh = {"bind": "127.0.0.1", "secretFile": str(secret), **{key: str(path) for key, path in files.items()}}
    node.settings = {"address": "127.0.0.1", "mesh": {"port": node.free_port(), **mesh}}
    node.start()
    node.save("web")
    node.until(lambda: "vcl_vm_cpu_seconds_total" in node.metrics() and "_loss_" in node.metrics())
    return str(node.metrics())


async def test_whatever_is_asked_for_is_printed_and_what_is_printed_is_explained(page: str) -> None:
    printed = set(NAME.findall(page)) | of_a_guest_with_everything() | await of_a_vm_that_was_backed_up()
    for file in ("alerts.yaml", "dashboard.json"):
        asked = set(NAME.findall((ROOT / "contrib/prometheus" / file).read_text()))
        assert asked, file
        assert asked <= printed, file
    explained = set(NAME.findall((ROOT / "docs/metrics.md").read_text()))
    assert {name for name in printed if not name.startswith("vcl_mesh_")} <= explained


@pytest.mark.skipif(PROMTOOL is None, reason="promtool is missing (Debian: prometheus)")
def test_prometheus_finds_nothing_to_improve(page: str) -> None:
    text = page.partition("\r\n\r\n")[2]
    done = subprocess.run(
        [str(PROMTOOL), "check", "metrics"],
        input=text,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
