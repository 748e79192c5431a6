#!/usr/bin/env python3
"""Ceph's own tool `ceph`, which stays: to start it costs a third of a second of processor time each time, and
the tests ask it some thousand times.

    python3 ceph_tool.py CONF       run by Resident; in: a list of words a line, out: [status, out, error]

It takes the words that `ceph` takes, with what that is made of, as the administrator.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import select
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

PATIENCE = 10
"""Seconds that a monitor gets to answer."""
_EAGER = {
    "mon_client_hunt_interval": "0.5",
    "mon_client_hunt_interval_backoff": "1",
    "mon_client_ping_interval": "1",
    "mon_client_ping_timeout": "2",
}
"""A monitor that comes back is found as soon as a new tool would find it."""


class Resident:
    """A tool that is started when first asked, and anew when it did not answer in time. Thread-safe."""

    def __init__(self, command: Callable[[], list[str]]) -> None:
        """`command`: what runs this file, with its argument."""
        self._command = command
        self._lock = threading.Lock()
        self._child: subprocess.Popen[bytes] | None = None

    def ask(self, words: Sequence[str], timeout: float) -> tuple[int, str, str]:
        """The exit status, and what `ceph WORDS` prints to its two outputs. Raises TimeoutExpired."""
        with self._lock:
            if self._child is None or self._child.poll() is not None:
                self.close()
                self._child = subprocess.Popen(
                    self._command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
                )
            stdin, stdout = self._child.stdin, self._child.stdout
            assert stdin is not None
            assert stdout is not None
            with contextlib.suppress(BrokenPipeError):
                stdin.write(json.dumps(list(words)).encode() + b"\n")
                stdin.flush()
            answer = b""
            while not answer.endswith(b"\n"):
                ready, _, _ = select.select([stdout], [], [], timeout)
                if not ready:
                    self.close()
                    raise subprocess.TimeoutExpired(["ceph", *words], timeout)
                part = os.read(stdout.fileno(), 1 << 20)
                if not part:
                    self.close()
                    return 1, "", "the monitor cannot be reached"
                answer += part
            status, out, error = json.loads(answer)
            return status, out, error

    def close(self) -> None:
        """End it. No-op when it does not run."""
        child, self._child = self._child, None
        if child is not None:
            # Its output is not read to the end: on a frozen machine of the lab the tool outlives `child`.
            with contextlib.suppress(BrokenPipeError), child:
                child.kill()

    def __del__(self) -> None:
        self.close()


def command(conf: Path | str) -> list[str]:
    """For Resident, where that file is. By the Python of `ceph`, which alone has `ceph_argparse`."""
    return ["/usr/bin/python3", str(Path(__file__).resolve()), str(conf)]


def main(conf: str) -> None:
    import ceph_argparse
    import rados

    options = argparse.ArgumentParser(allow_abbrev=False)
    options.add_argument("-o")
    options.add_argument("--format")
    limits = {"rados_mon_op_timeout": str(PATIENCE), "client_mount_timeout": str(PATIENCE), **_EAGER}
    with rados.Rados(conffile=conf, name="client.admin", conf=limits) as cluster:
        described = json.dumps({"prefix": "get_command_descriptions"})
        known = ceph_argparse.parse_json_funcsigs(cluster.mon_command(described, b"")[1].decode(), "cli")
        understood: dict[str, Any] = {}
        for line in sys.stdin:
            given, words = options.parse_known_args(json.loads(line))
            if line not in understood:
                understood[line] = ceph_argparse.validate_command(known, words)
            command = understood[line]
            if not command:
                answer = [22, "", f"no valid command: {' '.join(words)}"]
            else:
                more = {"format": given.format} if given.format else {}
                status, out, error = cluster.mon_command(json.dumps({**command, **more}), b"")
                if given.o and not status:
                    Path(given.o).write_bytes(out)
                answer = [abs(status), "" if given.o else out.decode(), error]
            print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
