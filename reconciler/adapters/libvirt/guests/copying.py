"""Copies of a running domain's disks as they are at one moment: QEMU writes to the copy what the guest is
about to overwrite, before it does. Blocking calls, run on worker threads. See DiskCopier."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

import libvirt

from reconciler.adapters.libvirt.connection import failures
from reconciler.adapters.libvirt.connection.workers import Ticket
from reconciler.adapters.libvirt.guests.adopting import undefine_again
from reconciler.domainxml.changing import hotplug
from reconciler.resources.domains import AttachedDisk
from reconciler.resources.errors import ChangeRefused

_BACKUP = libvirt.VIR_DOMAIN_JOB_OPERATION_BACKUP
_ENDED = libvirt.VIR_DOMAIN_JOB_STATS_COMPLETED | libvirt.VIR_DOMAIN_JOB_STATS_KEEP_COMPLETED
_LOOKS, _LOOK = 20, 0.1
"""How often, and how many seconds apart, it is looked whether a copy has ended that was told to."""


def begin(domain: libvirt.virDomain, ticket: Ticket, copies: Sequence[AttachedDisk]) -> None:
    """Raises ChangeRefused; libvirtError where libvirtd gave no answer."""
    document = _document(domain.XMLDesc(0), copies)
    try:
        if _copies(domain.jobStats()):
            ticket.step()
            domain.abortJob()  # of an earlier vcld, which nobody waits for
            for _ in range(_LOOKS):
                if _copies(domain.jobStats()):
                    time.sleep(_LOOK)
        ticket.step()
        domain.backupBegin(document, None, 0)
    except libvirt.libvirtError as error:
        if not failures.is_answer(error) or failures.is_missing(error):
            raise
        raise ChangeRefused(failures.text(error)) from error


def done(domain: libvirt.virDomain, ticket: Ticket) -> float:
    """The share. Raises ChangeRefused when they broke off."""
    now = domain.jobStats()
    if _copies(now):
        total = now.get("disk_total") or 0
        return min(0.99, now.get("disk_processed", 0) / total) if total else 0.0
    ended = domain.jobStats(_ENDED)
    undefine_again(domain, ticket)
    if ended.get("operation") != _BACKUP or ended.get("type") != libvirt.VIR_DOMAIN_JOB_COMPLETED:
        raise ChangeRefused(f"the copy broke off: {ended.get('errmsg') or 'libvirt does not say why'}")
    return 1.0


def _copies(job: Mapping[str, Any]) -> bool:
    """Whether that is under way."""
    return bool(job.get("operation") == _BACKUP and job.get("type") != libvirt.VIR_DOMAIN_JOB_NONE)


def _document(live: str, copies: Sequence[AttachedDisk]) -> str:
    """What libvirt wants to know, by the disks' targets. Raises ChangeRefused."""
    root = Element("domainbackup", mode="push")
    disks = SubElement(root, "disks")
    for copy in copies:
        target = hotplug.disk_target(live, copy.name)
        if not target:
            raise ChangeRefused(f"the running guest has no disk '{copy.name}'")
        disk = SubElement(disks, "disk", name=target, backup="yes", type="file")
        SubElement(disk, "target", file=copy.path)
        SubElement(disk, "driver", type=str(copy.format))
    return tostring(root, encoding="unicode")
