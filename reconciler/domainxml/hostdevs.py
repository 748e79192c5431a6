"""The host's PCI and USB devices in a domain's XML: read from any, and written for those that a VM is given.

Invariant: every way in which a guest can have one counts: <hostdev>, <interface type='hostdev'>, and a disk
that is an NVMe controller of the host.
"""

from __future__ import annotations

import xml.etree.ElementTree as ET

from reconciler.domainxml.elements import add, child, children
from reconciler.resources.devices import USB

_TAGS = ("hostdev", "interface", "disk")


def host_addresses(root: ET.Element, *, lasting: bool = False) -> tuple[str, ...]:
    """Of all that the domain names, sorted, as a PciDevice has them. `lasting`: without the interfaces that
    leave it for a live migration."""
    devices = [each for tag in _TAGS for each in children(child(root, "devices"), tag)]
    kept = (each for each in devices if not (lasting and _is_transient(each)))
    places = (child(each, "source", "address") for each in kept)
    return tuple(sorted({found for place in places if place is not None and (found := _address(place))}))


def _is_transient(device: ET.Element) -> bool:
    teaming = child(device, "teaming")
    return teaming is not None and teaming.get("type") == "transient"


def give(devices: ET.Element, address: str) -> None:
    """libvirt takes the device from its driver for the run (managed), and gives it back."""
    if address.startswith(USB):
        bus, device = (str(int(number)) for number in address.split(":")[1:])
        hostdev = add(devices, "hostdev", {"mode": "subsystem", "type": "usb", "managed": "yes"})
        add(add(hostdev, "source"), "address", {"bus": bus, "device": device})
        return
    domain, bus, rest = address.split(":")
    slot, function = rest.split(".")
    parts = {"domain": domain, "bus": bus, "slot": slot, "function": function}
    hostdev = add(devices, "hostdev", {"mode": "subsystem", "type": "pci", "managed": "yes"})
    add(add(hostdev, "source"), "address", {name: f"0x{part}" for name, part in parts.items()})


def _address(element: ET.Element) -> str:
    """Empty for the address of anything else, such as a SCSI device."""
    usb = "device" in element.attrib
    if not usb and "slot" not in element.attrib:
        return ""
    names = ("bus", "device") if usb else ("domain", "bus", "slot", "function")
    numbers = [element.get(name, "0").lower() for name in names]
    try:  # as libvirt reads them: hexadecimal after 0x
        parts = [int(number, 16 if number.startswith("0x") else 10) for number in numbers]
    except ValueError:
        return ""
    return (f"{USB}:{{:03}}:{{:03}}" if usb else "{:04x}:{:02x}:{:02x}.{:x}").format(*parts)
