"""What is used of this host's CPUs and memory, read from the kernel."""

from __future__ import annotations

import os
from pathlib import Path

from reconciler.adapters.host.machine.facts import cpus
from reconciler.ports.usage import HostUsage

IDLE = slice(3, 5)
"""`idle` and `iowait` among the times in /proc/stat; the eight first ones are all time that there is."""


def host_usage(proc: Path = Path("/proc")) -> HostUsage:
    """Since the host's boot; quick, and never blocks."""
    times = [int(ticks) for ticks in (proc / "stat").read_text().split("\n", 1)[0].split()[1:9]]
    sizes = dict(line.split(":", 1) for line in (proc / "meminfo").read_text().splitlines())
    memory, available = (int(sizes[name].split()[0]) * 1024 for name in ("MemTotal", "MemAvailable"))
    return HostUsage(
        cpus=cpus(),
        cpu_seconds=(sum(times) - sum(times[IDLE])) / os.sysconf("SC_CLK_TCK"),
        memory=memory,
        memory_used=memory - available,
    )
