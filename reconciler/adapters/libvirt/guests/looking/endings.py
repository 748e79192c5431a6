"""How a domain ended, from libvirt's stop events and, when those were missed, from its log.

A reason only ever explains an end that was proven otherwise; the wrong one costs a restart, never a disk.
Except for "migrated": by its word a guest goes on elsewhere with the memory that was copied, and is started
nowhere. `handed_over` starts from a line that the log had while the guest ran, so that neither another run's
end is taken for it, nor that of a later migration, which a person may have made to another host.
"""

from __future__ import annotations

import os
import re
from pathlib import Path

import libvirt

from reconciler.resources.domains import ExitReason

_EVENTS = {
    libvirt.VIR_DOMAIN_EVENT_STOPPED_SHUTDOWN: ExitReason.SHUTDOWN,
    libvirt.VIR_DOMAIN_EVENT_STOPPED_DESTROYED: ExitReason.DESTROYED,
    # The end of a guest whose kernel told the pvpanic device that it is lost (on_crash).
    libvirt.VIR_DOMAIN_EVENT_STOPPED_CRASHED: ExitReason.PANICKED,
    # libvirt calls a QEMU that vanished from under a running domain "failed".
    libvirt.VIR_DOMAIN_EVENT_STOPPED_FAILED: ExitReason.CRASHED,
    libvirt.VIR_DOMAIN_EVENT_STOPPED_MIGRATED: ExitReason.MIGRATED,
}
_MIGRATED = "migrated"
"""libvirt's word for a source that it ends because the target's libvirt has confirmed the whole guest
(qemuMigrationSrcComplete); it writes it before it kills QEMU. One that broke off is never called so."""
_WORDS = {
    "shutdown": ExitReason.SHUTDOWN,
    "destroyed": ExitReason.DESTROYED,
    "crashed": ExitReason.CRASHED,
    "failed": ExitReason.FAILED,
    _MIGRATED: ExitReason.MIGRATED,
}
_TAIL = 64 << 10
_STARTS, _LEAVES = "starting up", "initiating migration"
_LINE = re.compile(rf"^(\S+ \S+): (?:({_STARTS}|{_LEAVES})|shutting down, reason=(\w+))", re.MULTILINE)
"""What libvirt writes at both ends of every run, and when it begins to copy the guest to another host; one
that arrives by migration starts up as well."""


def from_event(detail: int) -> ExitReason:
    """Of the detail of a lifecycle event STOPPED."""
    return _EVENTS.get(detail, ExitReason.UNKNOWN)


def from_log(path: Path) -> ExitReason:
    """Of the last line "shutting down, reason=..." in libvirt's log of the domain, if no start follows it.
    UNKNOWN when there is none or the log cannot be read."""
    lines = _lines(path)
    return _WORDS.get(lines[-1][1], ExitReason.UNKNOWN) if lines else ExitReason.UNKNOWN


def run_of(path: Path) -> str:
    """The time of the last line of the run that goes on; empty when the log does not tell."""
    lines = _lines(path)
    return lines[-1][0] if lines and lines[-1][1] in (_STARTS, _LEAVES) else ""


def handed_over(path: Path, run: str) -> bool:
    """Whether this very run, named by `run_of`, was the last one here and went to another host whole, by the
    only migration that has begun since."""
    lines = _lines(path)[-3:]
    return [what for _, what in lines[1:]] == [_LEAVES, _MIGRATED] and lines[0][0] == run


def _lines(path: Path) -> list[tuple[str, str]]:
    """When what has happened; of an end, its reason."""
    try:
        with path.open("rb") as log:
            size = log.seek(0, os.SEEK_END)
            log.seek(max(0, size - _TAIL))
            text = log.read(_TAIL).decode(errors="replace")
    except OSError:
        return []
    return [(found[1], found[2] or found[3]) for found in _LINE.finditer(text)]
