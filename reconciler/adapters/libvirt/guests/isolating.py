"""Suspending a guest of a node that has lost contact, so that everybody knows the pause for vcl's own.

Invariant: the pause never waits for a migration. A domain that libvirt migrates takes no metadata (what
modifies it waits for the migration's end), but it can be suspended, which libvirt then calls the migration's
doing (qemuDomainSuspend). When the migration breaks off libvirt resumes the guest itself
(qemuMigrationSrcRestoreDomainState), and the next look marks and suspends it; what stays suspended is resumed
by whoever settles the migration.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import libvirt

from reconciler.adapters.libvirt.connection.workers import Ticket
from reconciler.adapters.libvirt.guests.looking.details import ISOLATED_KEY, ISOLATED_NAMESPACE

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


def isolate(domain: libvirt.virDomain, ticket: Ticket, marked: Callable[[], None]) -> None:
    """Suspend it if it runs. Marked first, where that can be: a pause without the mark would look like a
    person's. `marked()` is called in between. Raises libvirtError."""
    if domain.state()[0] not in _RUNS:
        return
    if leaving(domain) is None:
        ticket.step()
        domain.setMetadata(
            libvirt.VIR_DOMAIN_METADATA_ELEMENT,
            "<mark/>",
            ISOLATED_KEY,
            ISOLATED_NAMESPACE,
            libvirt.VIR_DOMAIN_AFFECT_LIVE,
        )
        marked()
    ticket.step()
    domain.suspend()
