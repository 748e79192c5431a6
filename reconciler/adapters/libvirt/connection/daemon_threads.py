"""Has libvirt's daemon start all the threads that its owner allows it, before they are needed.

On a host that is cut off each pause holds one of them. The daemon makes more on demand, but not while a call
waits for one (virThreadPoolSendJob, an unsigned difference): after a burst of pauses the rest would wait for
good, and their guests run on. No file is changed; it lasts until the daemon ends.
"""

from __future__ import annotations

import logging
import re
import subprocess

log = logging.getLogger(__name__)

_SECONDS = 10.0
_DAEMONS = ("virtqemud", "libvirtd")
_ALLOWED = re.compile(r"^maxWorkers\s*:\s*(\d+)", re.MULTILINE)


def start_all() -> None:
    """Of this host's system daemon, whichever that is. Blocks; what fails is logged."""
    failed = []
    for daemon in _DAEMONS:
        try:
            told = _admin(daemon, "server-threadpool-info")
            if (allowed := _ALLOWED.search(told)) is None:
                raise subprocess.SubprocessError("it does not say how many it may have")
            _admin(daemon, "server-threadpool-set", "--min-workers", allowed[1])
        except (OSError, subprocess.SubprocessError) as error:
            failed.append(f"{daemon}: {error}")
        else:
            return
    log.warning(
        "libvirt: its threads are not started beforehand, so a host that is cut off may not pause all guests "
        "(%s); set min_workers to max_workers in libvirtd.conf or virtqemud.conf",
        "; ".join(failed),
    )


def _admin(daemon: str, verb: str, *options: str) -> str:
    command = ["virt-admin", "-c", f"{daemon}:///system", verb, daemon, *options]
    done = subprocess.run(command, capture_output=True, errors="replace", timeout=_SECONDS, check=False)
    if done.returncode:
        raise subprocess.SubprocessError(done.stderr.strip().rpartition("\n")[2] or f"{verb} failed")
    return done.stdout
