"""Suspending a guest of a node that has lost contact, so that everybody knows the pause for vcl's own.

Invariant: the pause never waits for a migration. A domain that libvirt migrates takes no metadata (what
modifies it waits for the migration's end), but it can be suspended, which libvirt then calls the migration's
doing (qemuDomainSuspend). When the migration breaks off libvirt resumes the guest itself
(qemuMigrationSrcRestoreDomainState), and the next look marks and suspends it; what stays suspended is resumed
by whoever settles the migration.

A pause without the mark looks like a person's, and nobody ends it. A lock against who clears the mark would
make the pause wait; so one that is cleared while a pause begins is put back, also after the deadline.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any

import libvirt

from reconciler.adapters.libvirt.connection.workers import Ticket
from reconciler.adapters.libvirt.guests.looking.details import ISOLATED_KEY, ISOLATED_NAMESPACE, set_mark

_MARK = "<mark/>"
_RUNS = frozenset((libvirt.VIR_DOMAIN_RUNNING, libvirt.VIR_DOMAIN_BLOCKED))
_JOBS = frozenset((libvirt.VIR_DOMAIN_JOB_BOUNDED, libvirt.VIR_DOMAIN_JOB_UNBOUNDED))


def leaving(domain: libvirt.virDomain) -> Mapping[str, Any] | None:
    """What libvirt says of the job that migrates the domain to another host; None without one. Raises
    libvirtError."""
    stats: Mapping[str, Any] = domain.jobStats()
    operation = stats.get("operation", libvirt.VIR_DOMAIN_JOB_OPERATION_MIGRATION_OUT)
    if stats.get("type") not in _JOBS or operation != libvirt.VIR_DOMAIN_JOB_OPERATION_MIGRATION_OUT:
        return None
    return stats


class Pauses:
    """Sets and clears the mark, on several threads. `changed(uuid)` is told of each change of it.
    `under_way`: the names of domains between mark and pause."""

    def __init__(self, changed: Callable[[str], None]) -> None:
        self.under_way = set[str]()
        self._begun = Counter[str]()
        self._changed = changed

    def isolate(self, domain: libvirt.virDomain, ticket: Ticket) -> None:
        """Suspend it if it runs. Marked first, where that can be. Raises libvirtError."""
        if domain.state()[0] not in _RUNS:
            return
        self._begun[domain.name()] += 1
        migrates = leaving(domain) is not None
        if not migrates:
            ticket.step()
            self._set(domain, _MARK)
        ticket.step()
        domain.suspend()
        if migrates and tuple(domain.state()) == (libvirt.VIR_DOMAIN_PAUSED, libvirt.VIR_DOMAIN_PAUSED_USER):
            self._set(domain, _MARK)  # the migration broke off in between

    def unmark(self, domain: libvirt.virDomain, ticket: Ticket) -> None:
        """If it runs, and is not about to be paused; else a later look does it. Raises libvirtError."""
        name = domain.name()
        begun = self._begun[name]
        # In this order. What libvirt is busy with may be the pause of an earlier daemon or connection.
        if name in self.under_way or domain.controlInfo()[0] != libvirt.VIR_DOMAIN_CONTROL_OK:
            return
        if domain.state()[0] in _RUNS:
            ticket.step()
            self._set(domain, None)
            if self._begun[name] != begun:
                self._set(domain, _MARK)

    def _set(self, domain: libvirt.virDomain, element: str | None) -> None:
        set_mark(domain, ISOLATED_KEY, ISOLATED_NAMESPACE, element)
        self._changed(domain.UUIDString())
