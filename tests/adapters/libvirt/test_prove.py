"""KVM is chosen by proof: the check can succeed, and it can fail."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from reconciler.adapters.libvirt import prove
from tests.adapters.processes import all_end

QEMU = "/usr/bin/qemu-system-x86_64"


@pytest.fixture
def device(tmp_path: Path) -> Path:
    path = tmp_path / "kvm"
    path.write_text("")
    return path


def script(path: Path, text: str) -> str:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


def test_the_test_guest_runs_where_guests_run() -> None:
    assert prove.attempt(QEMU, "tcg", deadline=60.0) == prove.Proof(
        works=True, why="a test guest ran with tcg"
    )


def test_a_comma_in_the_directory_for_temporary_files_is_no_option_of_qemu(tmp_path, monkeypatch) -> None:
    (tmp_path / "a,b").mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "a,b"))
    assert prove.attempt(QEMU, "tcg", deadline=60.0).why == "a test guest ran with tcg"


def test_a_daemon_with_more_files_than_select_takes_gets_its_proof(tmp_path: Path) -> None:
    qemu = script(tmp_path / "qemu", "echo vcl-proof")
    words = f"""if True:
        import os, resource
        from reconciler.adapters.libvirt import prove
        resource.setrlimit(resource.RLIMIT_NOFILE, (2048, 2048))
        for _ in range(1024):
            os.dup(2)
        print(prove.attempt({qemu!r}, "kvm", deadline=60.0).works)"""
    assert subprocess.check_output([sys.executable, "-c", words], timeout=120) == b"True\n"


def test_a_guest_that_hangs_proves_the_contrary_and_is_gone(tmp_path: Path) -> None:
    pid = tmp_path / "pid"
    qemu = script(tmp_path / "qemu", f"echo $$ > {pid}; exec sleep 60")
    proof = prove.attempt(qemu, "kvm", deadline=1.0)
    assert not proof.works
    assert "did nothing for 1 s" in proof.why
    assert not Path("/proc", pid.read_text().strip()).exists()


async def test_the_test_guest_ends_with_a_daemon_that_is_killed(tmp_path: Path) -> None:
    pid = tmp_path / "pid"
    qemu = script(tmp_path / "qemu", f"echo $$ > {pid}; kill -9 $PPID; exec sleep 60")
    words = f"from reconciler.adapters.libvirt import prove; prove.attempt({qemu!r}, 'kvm', deadline=60.0)"
    daemon = subprocess.run([sys.executable, "-c", words], env=os.environ | {"TMPDIR": str(tmp_path)})
    assert daemon.returncode == -signal.SIGKILL
    await all_end([pid.read_text()])


def test_a_refusal_is_passed_on(tmp_path: Path) -> None:
    qemu = script(tmp_path / "qemu", "echo 'failed to initialize kvm: Permission denied' >&2; exit 1")
    assert prove.attempt(qemu, "kvm").why.endswith("failed to initialize kvm: Permission denied")
    assert "cannot be run: there is no program" in prove.attempt(str(tmp_path / "absent"), "kvm").why


def test_a_proof_is_kept_for_the_same_qemu(tmp_path: Path, device: Path) -> None:
    runs, cache = tmp_path / "runs", tmp_path / "cache/kvm-proof.json"
    run = f"echo x >> {runs}; printf vcl-proof"
    text = f"case $1 in --version) echo QEMU $(cat {tmp_path}/v);; *) {run};; esac"
    qemu = script(tmp_path / "qemu", text)
    (tmp_path / "v").write_text("1")
    for _ in range(2):
        assert prove.kvm(qemu, cache, device=device).works
    assert runs.read_text() == "x\n"
    (tmp_path / "v").write_text("2")
    assert prove.kvm(qemu, cache, device=device).works
    assert runs.read_text() == "x\nx\n", "another QEMU is another question"
    cache.write_text("{broken")
    assert prove.kvm(qemu, cache, device=device).works


def test_a_kvm_that_did_not_work_is_tried_again(tmp_path: Path, device: Path) -> None:
    cache, busy = tmp_path / "kvm-proof.json", tmp_path / "busy"
    qemu = script(tmp_path / "qemu", f"test -e {busy} || printf vcl-proof")
    busy.touch()
    assert not prove.kvm(qemu, cache, device=device).works
    busy.unlink()
    assert prove.kvm(qemu, cache, device=device).works


def test_without_the_device_nothing_is_started(tmp_path: Path) -> None:
    proof = prove.kvm(str(tmp_path / "absent"), tmp_path / "cache", device=tmp_path / "absent")
    assert not proof.works
    assert "missing" in proof.why


def test_the_boot_sector_is_one() -> None:
    sector = prove.boot_sector()
    assert len(sector) == 512
    assert sector.endswith(b"\x55\xaa")
