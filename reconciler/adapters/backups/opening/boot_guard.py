"""Ends what a test of a backup has started, also when the process of the test is killed: `python -m
reconciler.adapters.backups.opening.boot_guard SCRATCH`. The test is over when standard input ends.

libvirt makes each QEMU a daemon, which would go on for ever, with its memory.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

_LAST_SECONDS = 30.0


def end_all(scratch: Path) -> None:
    """Kill the processes that were told of the directory, whose name is random."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has just ended
            told = os.fsencode(scratch) in (process / "cmdline").read_bytes()
            if told and int(process.name) != os.getpid():
                os.kill(int(process.name), signal.SIGKILL)


@contextlib.contextmanager
def guarded(scratch: Path) -> Iterator[None]:
    """While entered, another process waits to end them; in the end it does, and removes `scratch`."""
    command = [sys.executable, "-P", "-m", "reconciler.adapters.backups.opening.boot_guard", str(scratch)]
    guard = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)
    try:
        yield
    finally:
        guard.communicate(timeout=_LAST_SECONDS)


def main() -> int:
    """0, always: nobody reads it."""
    scratch = Path(sys.argv[1])
    sys.stdin.buffer.read()
    end_all(scratch)
    shutil.rmtree(scratch, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
