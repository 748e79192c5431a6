"""A disk of a backup as a block device: what its user types, and what QEMU then reads."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from vcl.main import main
from vcl.printing.last_line import ERASE

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.target import MountedTarget
from reconciler.sim.backups import SimDisk
from reconciler.testing.backups import ALONE, subject
from tests.cmd.vcl.printing.test_progress import Terminal

MIB = 1 << 20


@pytest.fixture
def kept(tmp_path: Path) -> Path:
    """A directory of backups, with one of the VM web1."""
    place = tmp_path / "nas"
    place.mkdir()
    target, disk = MountedTarget.make(place), SimDisk(8 * MIB)
    disk.write(MIB, b"guest" * 1000)
    back_up(target, subject(), {"root": disk.snapshot("now")}, effort=ALONE)
    target.close()
    return place


def test_a_backup_of_a_wrong_clock_is_not_silently_the_newest(kept: Path, tmp_path: Path, capsys) -> None:
    restore = ["backup", "restore", "web1", "--dir", str(kept), "--to"]
    assert main([*restore, str(tmp_path / "a.raw")]) == 0
    assert "future" not in capsys.readouterr().err
    target = MountedTarget(kept)
    made = back_up(target, subject(day=50_000), {"root": SimDisk(MIB).snapshot("then")}, effort=ALONE)
    target.close()
    assert main([*restore, str(tmp_path / "b.raw")]) == 0
    assert f"warning: {made.id} is dated in the future" in capsys.readouterr().err


def test_a_flag_that_does_nothing_is_told_of(kept: Path, capsys) -> None:
    assert main(["backup", "list", "--dir", str(kept), "--target", "nas"]) == 0
    assert "warning: --target is not used" in capsys.readouterr().err
    nobody = str(kept / "no.sock")
    assert main(["--socket", nobody, "backup", "verify", "--key", "old.key"]) != 0
    assert "warning: --key is not used without --dir" in capsys.readouterr().err


def test_an_error_half_way_takes_the_place_of_the_progress(kept: Path, tmp_path: Path) -> None:
    disk = SimDisk(8 * MIB)
    disk.write(0, b"first")
    disk.write(4 * MIB, os.urandom(MIB))
    with contextlib.closing(MountedTarget(kept)) as target:
        back_up(target, subject(vm="db"), {"root": disk.snapshot("now")}, effort=ALONE)
    max(kept.glob("blocks/*/*"), key=lambda file: file.stat().st_size).unlink()
    with contextlib.redirect_stderr(Terminal()) as terminal:
        assert main(["backup", "restore", "db", "--dir", str(kept), "--to", str(tmp_path / "a.raw")]) == 1
    _, *progress, last = terminal.getvalue().split(ERASE)
    assert progress
    assert last.startswith("error: blocks/")


def serve(kept: Path, socket: Path) -> list[str]:
    return [sys.executable, "-m", "vcl.main", "backup", "serve", "web1", str(socket), "--dir", str(kept)]


@pytest.mark.parametrize("end", [signal.SIGINT, signal.SIGTERM])
def test_a_disk_is_served_without_a_daemon_until_a_signal(kept: Path, tmp_path: Path, end: int) -> None:
    socket, copy = tmp_path / "web.nbd", tmp_path / "copy"
    with subprocess.Popen(serve(kept, socket), stdout=subprocess.PIPE, text=True, umask=0) as served:
        assert served.stdout
        assert f"is in nbd+unix:///?socket={socket}; Ctrl-C ends it" in served.stdout.readline()
        url = f"nbd+unix:///?socket={socket}"
        subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "raw", url, copy], check=True, timeout=60)
        assert not os.stat(socket).st_mode & 0o022, "others could read the disk"
        served.send_signal(end)
        assert served.wait(10) == 0
    assert copy.read_bytes() == (bytes(MIB) + b"guest" * 1000).ljust(8 * MIB, b"\0")
    assert not socket.exists()


def test_the_address_that_it_prints_leads_to_a_socket_of_any_name(kept: Path, tmp_path: Path) -> None:
    with subprocess.Popen(serve(kept, tmp_path / "a&b #1%41"), stdout=subprocess.PIPE, text=True) as served:
        try:
            assert served.stdout
            url = served.stdout.readline().partition(" is in ")[2].partition("; Ctrl-C")[0]
            subprocess.run(["qemu-img", "info", url], check=True, timeout=60)
        finally:
            served.terminate()


def test_a_signal_that_another_thread_takes_ends_it_too(kept: Path, tmp_path: Path) -> None:
    """So does one that comes just before the main thread falls asleep."""
    with subprocess.Popen(serve(kept, tmp_path / "web.nbd"), stdout=subprocess.PIPE) as served:
        try:
            assert served.stdout
            served.stdout.readline()
            subprocess.run(["qemu-img", "info", f"nbd+unix:///?socket={tmp_path}/web.nbd"], check=True)
            other = min({int(task) for task in os.listdir(f"/proc/{served.pid}/task")} - {served.pid})
            os.kill(other, signal.SIGTERM)
            assert served.wait(30) == 0
        finally:
            served.kill()


def test_what_goes_wrong_after_the_signal_is_told(kept: Path, tmp_path: Path) -> None:
    socket, pipe = tmp_path / "web.nbd", subprocess.PIPE
    with subprocess.Popen(serve(kept, socket), stdout=pipe, stderr=pipe, text=True) as served:
        assert served.stdout
        served.stdout.readline()
        socket.unlink()
        socket.mkdir()
        served.terminate()
        assert f"error: Is a directory: {socket}" in served.communicate(timeout=30)[1]
    assert served.returncode == 1


def test_a_file_that_is_there_is_kept(kept: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    mine = tmp_path / "notes"
    mine.write_text("mine")
    assert main(["backup", "serve", "web1", str(mine), "--dir", str(kept)]) == 1
    assert f"{mine} is there already" in capsys.readouterr().err
    assert mine.read_text() == "mine"


def test_a_socket_that_cannot_be_says_where(kept: Path, tmp_path: Path) -> None:
    long = tmp_path / ("a" * 120)
    done = subprocess.run(serve(kept, long), capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 1
    assert f"there can be no socket at {long}: AF_UNIX path too long" in done.stderr


def restoring(kept: Path, out: Path, *before: str) -> tuple[subprocess.Popen[bytes], Path, bytes]:
    """A restore that stands at its one block; that block, a FIFO; and what it is to give."""
    (block,) = kept.glob("blocks/*/*")
    content = block.read_bytes()
    block.unlink()
    os.mkfifo(block)
    words = ["-m", "vcl.main", "backup", "restore", "web1", "--dir", kept, "--to", out]
    return subprocess.Popen(["env", *before, sys.executable, *words]), block, content


@pytest.mark.parametrize("end", [signal.SIGINT, signal.SIGHUP, signal.SIGTERM])
def test_a_restore_that_is_ended_leaves_no_half_file(kept: Path, tmp_path: Path, end: int) -> None:
    running, block, _ = restoring(kept, tmp_path / "out", "--default-signal")
    with block.open("wb"):  # opens when the restore has come so far
        running.send_signal(end)
        assert (running.wait(60), list(tmp_path.glob("out*"))) == (128 + end, [])


def test_under_nohup_a_restore_outlives_its_terminal(kept: Path, tmp_path: Path) -> None:
    running, block, content = restoring(kept, tmp_path / "out", "--ignore-signal=HUP")
    with block.open("wb") as fifo:
        running.send_signal(signal.SIGHUP)
        fifo.write(content)
    assert running.wait(60) == 0


def test_under_nohup_a_disk_is_served_on(kept: Path, tmp_path: Path) -> None:
    socket = tmp_path / "web.nbd"
    command = ["env", "--ignore-signal=HUP", *serve(kept, socket)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as served:
        assert served.stdout
        served.stdout.readline()
        status = Path(f"/proc/{served.pid}/status").read_text()
        served.terminate()
    ignored = int(status.partition("SigIgn:")[2].split()[0], 16)
    assert ignored >> (signal.SIGHUP - 1) & 1
