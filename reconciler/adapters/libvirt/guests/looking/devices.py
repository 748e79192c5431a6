"""Devices of the host, and which domain has which in its XML: blocking calls, run on worker threads."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

import libvirt

from reconciler.adapters.host.machine.pci import SYS, pci_devices
from reconciler.adapters.host.machine.usb import usb_devices
from reconciler.adapters.libvirt.connection import failures
from reconciler.adapters.libvirt.guests.looking.details import DetailsCache
from reconciler.adapters.libvirt.guests.looking.domains import is_active
from reconciler.domainxml.parse import DomainXmlInvalid
from reconciler.domainxml.read import describe_xml
from reconciler.planning.devices.judging import judged, judged_usb
from reconciler.resources.devices import PciDevice
from reconciler.resources.errors import ControllerUnavailable


def devices(connection: libvirt.virConnect, cache: DetailsCache, sys: Path = SYS) -> tuple[PciDevice, ...]:
    """Of the host that libvirtd is on, if that is this one. Raises libvirtError, ControllerUnavailable."""
    if urlsplit(connection.getURI()).hostname:
        return ()
    try:
        plugged = usb_devices(sys)
        found = (*judged(pci_devices(sys)), *judged_usb(plugged))
    except (OSError, ValueError) as error:
        raise ControllerUnavailable(f"the host's devices cannot be read: {error}") from error
    if all(device.obstacle for device in found):
        return found
    users = _users(connection, cache)
    users |= {facts.behind: users[facts.address] for facts in plugged if facts.address in users}
    return tuple(replace(device, domain=users.get(device.address)) for device in found)


def _users(connection: libvirt.virConnect, cache: DetailsCache) -> dict[str, str]:
    """By address, the name of a domain that has it, running or only defined. An XML that cannot be read may
    have any."""
    found: dict[str, str] = {}
    for domain in connection.listAllDomains():
        name = domain.name()
        try:
            active = is_active(domain)
            facts = cache.details(domain, None).facts if active else describe_xml(domain.XMLDesc())
            found |= dict.fromkeys(facts.addresses, name)
        except libvirt.libvirtError as error:
            if not failures.is_missing(error):
                raise
        except DomainXmlInvalid as error:
            raise ControllerUnavailable(f"the XML of domain {name} cannot be read: {error}") from error
    return found
