"""Whatever becomes of a test of a backup, its guest ends."""

from __future__ import annotations

import signal
import subprocess
import sys
from pathlib import Path

HOLDER = """
import sys, time
from pathlib import Path
from reconciler.adapters.backups.opening.boot_guard import guarded
with guarded(Path(sys.stdin.readline().strip())):
    print("ready", flush=True)
    time.sleep(600)
"""


def process(name: str) -> subprocess.Popen[bytes]:
    made = subprocess.Popen(["bash", "-c", f"exec -a '{name}' sleep 600"])
    while name.encode() != Path(f"/proc/{made.pid}/cmdline").read_bytes().split(b"\0")[0]:
        assert made.poll() is None
    return made


def test_the_guest_ends_with_a_test_that_is_killed_and_no_other_does(tmp_path: Path) -> None:
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    guest, other = process(f"qemu {scratch}/0.qcow2"), process(f"qemu {tmp_path}/0.qcow2")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    (tmp_path / "signal.py").write_text("raise SystemExit('what lies in the current directory was run')")
    with subprocess.Popen([sys.executable, "-P", "-c", HOLDER], cwd=tmp_path, **pipes) as holder:
        assert holder.stdin is not None
        assert holder.stdout is not None
        holder.stdin.write(f"{scratch}\n".encode())
        holder.stdin.flush()
        assert holder.stdout.readline() == b"ready\n"
        assert guest.poll() is None
        holder.kill()
    assert guest.wait(30) == -signal.SIGKILL
    assert other.poll() is None
    other.kill()
    other.wait()
