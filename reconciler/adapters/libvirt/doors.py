"""The two texts that the hosts of a live migration hand each other: the source's offer, the target's door.

They are kept in the store's records and read by the other host's release of vcl: keys are only ever added.
"""

from __future__ import annotations

import json
import zlib
from base64 import b64decode, b64encode
from dataclasses import asdict, dataclass

from reconciler.domainxml.changing.handover import Place
from reconciler.resources.errors import MigrationRefused


@dataclass(frozen=True, slots=True, kw_only=True)
class Offer:
    """`document`: the live XML without secrets; `host_cpu`: the source's own CPU, as libvirt describes it;
    `run`: which run of the domain it is, and how far, for the source itself (`endings.run_of`); `seed`:
    the guest's cloud-init image, which is a file of the source, `packed`; older releases send none."""

    document: str
    host_cpu: str = ""
    run: str = ""
    seed: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Door:
    """`connect`: the target's libvirtd as the source's reaches it; `data`: where the guest's memory goes;
    `tls`: it goes encrypted; the rest is the target's `Place`. Older releases say nothing of `conf`."""

    connect: str
    data: str
    tls: bool
    node: str
    root: str
    conf: bool = False

    @property
    def place(self) -> Place:
        return Place(node=self.node, root=self.root, conf=self.conf)


def text(thing: Offer | Door) -> str:
    """As it is handed over."""
    return json.dumps(asdict(thing), sort_keys=True)


def packed(image: bytes) -> str:
    """A small file that is mostly zeros, as text."""
    return b64encode(zlib.compress(image)).decode()


def unpacked(given: str) -> bytes:
    """The reverse. Raises MigrationRefused."""
    try:
        return zlib.decompress(b64decode(given))
    except (ValueError, zlib.error) as error:
        raise MigrationRefused(f"the other host's cloud-init image cannot be read: {error}") from error


def offer(given: str) -> Offer:
    """Raises MigrationRefused for a text that this release cannot read."""
    known = _read(given, "offer")
    return Offer(
        document=str(known.get("document", "")),
        host_cpu=str(known.get("host_cpu", "")),
        run=str(known.get("run", "")),
        seed=str(known.get("seed", "")),
    )


def door(given: str) -> Door:
    """Raises MigrationRefused for a text that this release cannot read."""
    known = _read(given, "door")
    try:
        return Door(
            connect=str(known["connect"]),
            data=str(known["data"]),
            tls=bool(known["tls"]),
            node=str(known["node"]),
            root=str(known["root"]),
            conf=bool(known.get("conf", False)),
        )
    except KeyError as error:
        raise MigrationRefused(f"the other host's door lacks {error}", cure="upgrade vcl there") from error


def _read(given: str, what: str) -> dict[str, object]:
    try:
        known = json.loads(given)
    except ValueError as error:
        raise MigrationRefused(f"the other host's {what} cannot be read: {error}") from error
    if not isinstance(known, dict):
        raise MigrationRefused(f"the other host's {what} is no JSON object")
    return known
