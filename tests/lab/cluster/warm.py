#!/usr/bin/env python3
"""Starts the vcld of tests in a process that has loaded its modules already: that takes more than a second of
processor time, and the tests start it some hundred times.

    python3 warm.py            run by Warm; a request a line, an empty line back when it is carried out

Each daemon is a fork, in the namespaces of its machine, as if it had been started there. The package `vcld`,
which makes clocks and ids when it is loaded, each loads anew. One that crashes or hangs in a library is
started again, as service managers do it; its log says so.
"""

from __future__ import annotations

import ctypes
import gc
import importlib
import json
import os
import pkgutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any

_SPACES = ("uts", "ipc", "net", "pid", "mnt")
_CRASHES = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGALRM)
_SAID = 3
"""The descriptor that is closed when a daemon has been started."""
_PAUSE = 2.0
"""Seconds before the next start: as contrib/ has it."""


class Warm:
    """The process, which loads while a lab is made ready. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        command = [sys.executable, "-X", "utf8", str(Path(__file__).resolve())]  # or vcld starts itself anew
        self._child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def start(self, first: int, log: Path, kept: str, environment: dict[str, str]) -> None:
        """Start vcld on the machine with that first process; `kept`: there, the file for its number."""
        with self._lock:
            assert self._child.stdin is not None
            assert self._child.stdout is not None
            request = {"first": first, "log": str(log), "kept": kept, "environment": environment}
            self._child.stdin.write(json.dumps(request) + "\n")
            self._child.stdin.flush()
            if not self._child.stdout.readline():
                raise RuntimeError("the process that starts vcld has ended; its last words are above")

    def close(self) -> None:
        """End it; the daemons go on."""
        self._child.communicate()


def main() -> None:
    import reconciler.adapters

    for module in pkgutil.walk_packages(reconciler.adapters.__path__, "reconciler.adapters."):
        importlib.import_module(module.name)
    importlib.import_module("vcld.main")
    for name in [name for name in sys.modules if name.partition(".")[0] == "vcld"]:
        del sys.modules[name]
    gc.collect()
    gc.freeze()
    for line in sys.stdin:
        if not (child := os.fork()):
            _enter(json.loads(line))
        os.waitpid(child, 0)
        print(flush=True)


def _enter(request: dict[str, Any]) -> None:
    """Into the namespaces, of which that for processes counts for children only, and there into a daemon."""
    log = os.open(request["log"], os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    libc = ctypes.CDLL(None, use_errno=True)
    for space in [os.open(f"/proc/{request['first']}/ns/{name}", os.O_RDONLY) for name in _SPACES]:
        if libc.setns(space, 0):
            os._exit(ctypes.get_errno())
    if child := os.fork():
        os.waitpid(child, 0)
        os._exit(0)
    started, said = os.pipe()
    if os.fork():
        os.close(said)
        os.read(started, 1)
        os._exit(0)
    os.setsid()
    os.chdir("/")
    for have, want in ((os.open(os.devnull, os.O_RDONLY), 0), (log, 1), (log, 2), (said, _SAID)):
        os.dup2(have, want)
    os.closerange(_SAID + 1, 64)
    _keep(Path(request["kept"]))
    os.environ.clear()
    os.environ.update(request["environment"])
    sys.argv = ["vcld"]
    status = 1
    try:
        importlib.import_module("vcld.main").main()
    except SystemExit as end:
        status = end.code if isinstance(end.code, int) else int(end.code is not None)
    except Exception:  # noqa: BLE001 - as the interpreter would tell it
        sys.excepthook(*sys.exc_info())
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(status)


def _keep(kept: Path) -> None:
    """Returns in each daemon; the process that watches over them ends with the last."""
    while daemon := os.fork():
        kept.write_text(f"{daemon}\n")
        os.closerange(_SAID, _SAID + 1)
        _, status = os.waitpid(daemon, 0)
        if not (os.WIFSIGNALED(status) and os.WTERMSIG(status) in _CRASHES):
            os._exit(0)
        os.write(2, f"lab: vcld ended by signal {os.WTERMSIG(status)}, and is started again\n".encode())
        time.sleep(_PAUSE)
    os.closerange(_SAID, _SAID + 1)


if __name__ == "__main__":
    main()
