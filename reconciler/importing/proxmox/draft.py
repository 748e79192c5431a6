"""A guest in the making: its domain XML, what of its configuration is still to be said, and remarks.

Invariant: whoever carries a value over takes it out of `left`. What is there in the end has no equal in vcl,
and is told.
"""

from __future__ import annotations

import xml.etree.ElementTree as ET
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from reconciler.domainxml.adopting.adopt import Places
from reconciler.importing.proxmox.config import Config, options
from reconciler.importing.proxmox.storage import Storage
from reconciler.resources.errors import InvalidInput
from reconciler.resources.images import RbdName


@dataclass(frozen=True, slots=True, kw_only=True)
class Around:
    """What is the same for all guests of an import. `host`: the Proxmox host, for commands."""

    storages: Mapping[str, Storage]
    places: Places
    host: str = "PROXMOX-HOST"


@dataclass(frozen=True, slots=True, kw_only=True)
class Draft:
    """`media`: read-only disks of the spec, whose drives are in the XML without an image."""

    config: Config
    name: str
    around: Around
    left: dict[str, str]
    root: ET.Element = field(default_factory=lambda: ET.Element("domain", {"type": "kvm"}))
    devices: ET.Element = field(default_factory=lambda: ET.Element("devices"))
    media: list[dict[str, Any]] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)

    @property
    def q35(self) -> bool:
        return "q35" in self.config.values.get("machine", "")

    @property
    def windows(self) -> int:
        """The version of Windows as Proxmox counts (`win10`: 10; older ones: 6, 5), 0 for anything else."""
        kind = self.config.values.get("ostype", "")
        if kind in ("w2k", "w2k3", "wxp"):
            return 5
        if kind in ("w2k8", "wvista"):
            return 6
        if kind.startswith("win") and not kind[3:].isdecimal():
            raise self.config.wrong("ostype", f"'{kind}' is no version of Windows", "write one such as win11")
        return int(kind[3:]) if kind.startswith("win") else 0

    def image(self, volume: str) -> RbdName | None:
        """The RBD image of a volume; None for one that is somewhere else. Raises InvalidInput when nothing is
        known of its storage: what could be in a Ceph pool is never taken for something to be copied."""
        name, _, rest = volume.partition(":")
        if name not in self.around.storages:
            raise InvalidInput(
                f"{self.config.source}: {volume}: nothing is known of the storage '{name}'",
                cure="storage.cfg does not have it: add it there"
                if self.around.storages
                else "name Proxmox's /etc/pve/storage.cfg as well",
            )
        return self.around.storages[name].image(rest)

    def take(self, key: str, default: str = "") -> str:
        """A value that is carried over now."""
        return self.left.pop(key, default)

    def options(self, key: str, first: str = "") -> dict[str, str]:
        """The same for a property string."""
        return options(self.take(key), first)

    def volume(self, key: str, given: dict[str, str]) -> str:
        """Takes it out of the options of a drive. Raises InvalidInput when they name none."""
        found = given.pop("file", "")
        if not found:
            raise self.config.wrong(key, "names no volume", "write STORAGE:VOLUME, or remove the line")
        return found

    def numbered(self, kind: str, most: int = 32) -> list[str]:
        """The keys `net0`, `net1`, ... that there are, in this order."""
        return [f"{kind}{number}" for number in range(most) if f"{kind}{number}" in self.left]

    def say(self, text: str) -> None:
        self.remarks.append(text)

    def say_left(self, about: str, rest: Mapping[str, str]) -> None:
        """What of a property string has no equal."""
        if rest:
            said = ", ".join(f"{key}={value}" for key, value in rest.items())
            self.say(f"{about}: without an equal here: {said}")
