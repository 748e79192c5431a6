"""The definition of a running guest as the host that receives it must have it.

Invariant (SAFETY rule 9): the mark names the node that the domain is on, so it is changed on the way; nothing
that the guest can see is.
"""

from __future__ import annotations

import re
import xml.etree.ElementTree as ET
from collections.abc import Iterator
from dataclasses import dataclass, replace

from reconciler.domainxml import metadata
from reconciler.domainxml.elements import children
from reconciler.domainxml.parse import parse, serialize
from reconciler.resources.errors import InvalidInput
from reconciler.resources.images import SHOWN_CONF

_MADE_CONF = re.compile(rf".*/{SHOWN_CONF}([0-9a-f]{{8}}(?:-[0-9a-f]{{4}}){{3}}-[0-9a-f]{{12}}-[^/]+)")
"""By the cluster's fsid in it: a person's own file may begin alike."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A node and the directory of its guests' own files (an absolute path, STATEDIR/CONTROLLER/libvirt).
    `conf`: whether it has the Ceph configuration that the guest's definition names."""

    node: str
    root: str
    conf: bool = True


def handed_over(document: str, source: Place, target: Place) -> str:
    """The live definition, for the target. Raises InvalidInput when it has no mark, DomainXmlInvalid.

    A CD may be a file of one host, such as the installer's in an adopted domain: a target that has none shows
    an empty drive.
    """
    root = parse(document).root
    mark = metadata.find(root)
    if mark is None:
        raise InvalidInput("its domain has no mark of vcl's in its metadata")
    metadata.put(root, replace(mark, node=target.node))
    for devices in children(root, "devices"):
        for disk in children(devices, "disk"):
            for file in disk.iterfind("source[@file]") if disk.get("device") == "cdrom" else ():
                file.set("startupPolicy", "optional")
        for element in devices.iter():
            _move(element, source.root, target.root)
    for conf in () if target.conf else ceph_confs(root):
        made = _MADE_CONF.fullmatch(conf.get("file", ""))
        if made is not None:
            conf.set("file", f"{target.root.rsplit('/', 2)[0]}/ceph/{made[1]}")
    for element in (each for section in children(root, "os") for each in children(section, "nvram")):
        element.text = _moved(element.text or "", source.root, target.root)
    return serialize(root)


def ceph_confs(root: ET.Element) -> Iterator[ET.Element]:
    """What names the Ceph configuration files of a domain's images."""
    return root.iterfind(".//source/config[@file]")


def _move(element: ET.Element, source: str, target: str) -> None:
    for key, value in element.items():
        element.set(key, _moved(value, source, target))


def _moved(path: str, source: str, target: str) -> str:
    return target + path.removeprefix(source) if path.startswith(f"{source}/") else path
