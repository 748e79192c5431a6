"""A guest's configuration file, as `qm` writes it, and property strings such as `local:disk,size=32G`.

Invariant: no line is passed over. One that cannot be read is an error, since it may be a disk; snapshots and
pending changes are named, and never mixed with what the guest has now.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import unquote

from reconciler.resources.errors import InvalidInput

_SECTION = re.compile(r"\[([^\]]*)\]")
FORMATS = ("qcow2", "vmdk")
"""The endings of volumes that are not raw."""
_ENTRY = re.compile(r"([a-z][a-z_-]*[0-9]*)\s*:\s*(.*)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Config:
    """One guest. `id`: its number in Proxmox; `lines`: where each key stands; `pending`: keys whose change
    waits for the next start."""

    source: str
    id: str
    values: Mapping[str, str]
    lines: Mapping[str, int] = field(default_factory=dict)
    description: str = ""
    snapshots: tuple[str, ...] = ()
    pending: tuple[str, ...] = ()

    def wrong(self, key: str, message: str, cure: str) -> InvalidInput:
        """The error to raise about a key's value."""
        return InvalidInput(f"{self.source}:{self.lines.get(key, 1)}: {key}: {message}", cure=cure)


def parse_config(text: str, source: str) -> Config:
    """Raises InvalidInput for a line that is neither a comment, a section nor `key: value`."""
    values: dict[str, str] = {}
    lines: dict[str, int] = {}
    pending: list[str] = []
    snapshots: list[str] = []
    description: list[str] = []
    section = ""
    for number, line in enumerate(map(str.strip, text.splitlines()), start=1):
        if not line:
            continue
        if found := _SECTION.fullmatch(line):
            section = found[1].lower()
            if section != "pending" and not section.startswith("special:"):
                snapshots.append(found[1])
            continue
        if line.startswith("#"):
            description += [unquote(line[1:])] if not section else []
            continue
        entry = _ENTRY.fullmatch(line)
        if entry is None:
            raise InvalidInput(
                f"{source}:{number}: '{line[:60]}' is no line of a Proxmox guest's configuration",
                cure="write 'key: value', or remove the line",
            )
        if not section:
            key = "ide2" if entry[1] == "cdrom" else entry[1]
            values[key], lines[key] = entry[2], number
        elif section == "pending":
            pending += re.split(r"[,; ]+", entry[2]) if entry[1] == "delete" else [entry[1]]
    description += [unquote(values.pop("description"))] if "description" in values else []
    return Config(
        source=source,
        id=_id_of(source, values),
        values=values,
        lines=lines,
        description="\n".join(description).strip(),
        snapshots=tuple(snapshots),
        pending=tuple(pending),
    )


def _id_of(source: str, values: Mapping[str, str]) -> str:
    """The number is the file's name; a file of another name tells it by its disks."""
    found = re.search(r"([0-9]+)\.conf$", source)
    if found is None:
        found = re.search(r"(?:vm|base)-([0-9]+)-", " ".join(values.values()))
    return found[1] if found else ""


def options(value: str, first: str = "") -> dict[str, str]:
    """`a,b=c` as {first: 'a', 'b': 'c'}: the part without '=' belongs to the key `first`."""
    found: dict[str, str] = {}
    for part in filter(None, (part.strip() for part in value.split(","))):
        key, equals, rest = part.partition("=")
        if equals and not (first and key.startswith("/")):
            found[key.strip()] = rest.strip()
        else:
            found[first] = part
    return found


def drive(value: str) -> dict[str, str]:
    """The options of a drive. `file` is its volume, which Proxmox also reads from `volume`."""
    return {"file" if key == "volume" else key: it for key, it in options(value, "file").items()}


def on(value: str) -> bool:
    """A Proxmox boolean."""
    return value.lower() in ("1", "on", "yes", "true")
