"""A user's domain XML for a second VM: without what only one guest can have."""

from __future__ import annotations

import xml.etree.ElementTree as ET
from collections.abc import Collection, Iterator, Mapping

from reconciler.domainxml.elements import child, children, drop, section, text_of
from reconciler.domainxml.read import describe
from reconciler.resources.macs import stable_mac


def renew_macs(root: ET.Element, seed: str) -> Mapping[str, str]:
    """Give each interface that has an address another one; these, by the old ones in lower case."""
    new = {}
    for nic in children(child(root, "devices"), "interface"):
        for mac in children(nic, "mac"):
            old = mac.get("address", "").lower()
            new[old] = mac.attrib["address"] = stable_mac(seed, old)
    return new


def leave_out(root: ET.Element, targets: Collection[str]) -> None:
    """Take these disks away, and the place of the UEFI variables: a start finds one for new ones."""
    for target, disk in disks_by_target(root):
        if target in targets:
            section(root, "devices").remove(disk)
    for variables in children(child(root, "os"), "nvram"):
        drop(variables, "source")
        variables.attrib.pop("type", None)
        variables.text = None


def rename_memory_files(root: ET.Element, suffix: str) -> list[str]:
    """Of memory that the guest keeps in files, such as an NVDIMM; the new paths."""
    written, new = describe(root).writable, []
    for memory in children(child(root, "devices"), "memory"):
        path = child(memory, "source", "path")
        if path is not None and text_of(path) in written:
            path.text = text_of(path) + suffix
            new.append(path.text)
    return new


def disks_by_target(root: ET.Element) -> Iterator[tuple[str, ET.Element]]:
    """All; they may be changed meanwhile."""
    targets = [disk.target for disk in describe(root).disks]
    return zip(targets, list(children(child(root, "devices"), "disk")), strict=True)
