"""Which daemon is asked to start its threads, and what is said when none can be; the lab has a real one."""

from __future__ import annotations

from pathlib import Path

import pytest

from reconciler.adapters.libvirt.connection import daemon_threads

VIRT_ADMIN = """#!/bin/sh
[ "$2" = {runs}:///system ] || {{ echo "error: no socket" >&2; exit 1; }}
[ "$3" = server-threadpool-info ] && printf '{says}' || echo "$@" > {asked}
"""
INFO = r"minWorkers     : 5\nmaxWorkers     : 60\nnWorkers       : 7\n"


@pytest.fixture
def programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path


def install(programs: Path, *, runs: str, says: str = INFO) -> None:
    (programs / "virt-admin").write_text(VIRT_ADMIN.format(runs=runs, says=says, asked=programs / "asked"))
    (programs / "virt-admin").chmod(0o755)


@pytest.mark.parametrize("daemon", ["libvirtd", "virtqemud"])
def test_the_daemon_that_runs_starts_as_many_as_its_owner_allows(
    programs: Path, daemon: str, caplog: pytest.LogCaptureFixture
) -> None:
    install(programs, runs=daemon)
    daemon_threads.start_all()
    asked = f"-c {daemon}:///system server-threadpool-set {daemon} --min-workers 60\n"
    assert ((programs / "asked").read_text(), caplog.text) == (asked, "")


@pytest.mark.parametrize(
    ("runs", "says", "why"),
    [("", "", "'virt-admin'"), ("none", INFO, "libvirtd: error: no socket"), ("libvirtd", "?", "how many")],
)
def test_when_it_cannot_be_done_the_log_has_the_reason_and_the_cure(
    programs: Path, runs: str, says: str, why: str, caplog: pytest.LogCaptureFixture
) -> None:
    if runs:
        install(programs, runs=runs, says=says)
    daemon_threads.start_all()
    assert why in caplog.text
    assert "set min_workers" in caplog.text
    assert not (programs / "asked").exists()
