"""All Proxmox guests of an import: names, the StoragePools that they need, templates, who starts first."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from reconciler.domainxml.adopting.adopt import Places
from reconciler.importing.manifest import Found, Manifest, free_name, pool_manifests, pool_of, with_pools
from reconciler.importing.proxmox.config import Config, on, options
from reconciler.importing.proxmox.convert import convert, images_of
from reconciler.importing.proxmox.draft import Around
from reconciler.importing.proxmox.storage import Storage
from reconciler.resources.errors import InvalidInput, VclError
from reconciler.resources.infrastructure import PoolType, RbdPool, StoragePoolSpec
from reconciler.resources.kinds import Kind

_UNKNOWN = StoragePoolSpec(type=PoolType.RBD, rbd=RbdPool(pool="CEPH-POOL"))
"""Stands for the cluster's default pool in commands, where nothing is known of it."""


def convert_all(
    configs: Sequence[Config], storages: Mapping[str, Storage], places: Places, *, kept: bool
) -> Found:
    """In the order given, StoragePools first."""
    places, made = with_pools(places, images_of(configs, storages))
    manifests = pool_manifests(places, made, "Proxmox's storage.cfg")
    if not places.pools:
        places = Places(pools={places.default: _UNKNOWN}, default=places.default)
    errors: list[VclError] = []
    names = _names(configs)
    for config, name in zip(configs, names, strict=True):
        node = re.search(r"nodes/([^/]+)/qemu-server/", config.source)
        around = Around(storages=storages, places=places, host=node[1] if node else "PROXMOX-HOST")
        try:
            if on(config.values.get("template", "0")):
                manifests += _template(config, name, around)
            else:
                vm = convert(config, name, around, kept=kept)
                after = _before(config, configs, names)
                manifests.append(replace(vm, spec={**vm.spec, "startAfter": after}) if after else vm)
        except VclError as error:
            about = "" if error.message.startswith(config.source) else f"{config.source}: "
            errors.append(InvalidInput(f"{about}{error.message}", cure=error.cure))
    return Found(manifests=tuple(manifests), errors=tuple(errors))


def _names(configs: Sequence[Config]) -> list[str]:
    """Proxmox lets two guests have one name: the later ones get their number behind it."""
    names: list[str] = []
    for config in configs:
        names.append(free_name(config.values.get("name") or f"vm{config.id}", names, config.id))
    return names


def _place(config: Config) -> int | None:
    order = options(config.values.get("startup", ""), "order").get("order", "")
    return int(order) if order.isdecimal() and not on(config.values.get("template", "0")) else None


def _before(config: Config, configs: Sequence[Config], names: Sequence[str]) -> list[str]:
    """The guests with the next lower number in `startup: order=`."""
    mine, places = _place(config), [_place(each) for each in configs]
    lower = max(
        (place for place in places if place is not None and mine is not None and place < mine), default=None
    )
    return [name for name, place in zip(names, places, strict=True) if lower is not None and place == lower]


def _template(config: Config, name: str, around: Around) -> list[Manifest]:
    """An Image for each disk of a template: `source: {image: NAME}` makes disks of it."""
    found: list[Manifest] = []
    for _, image in images_of([config], around.storages):
        if not image.image.startswith("base-"):
            continue
        spec = {"pool": pool_of(around.places, image), "image": image.image}
        label = name if not found else f"{name}-{len(found)}"
        found.append(Manifest(kind=Kind.IMAGE, name=label, spec=spec, source=config.source))
    if not found:
        raise InvalidInput(
            f"{config.source}: a template without a disk in a Ceph pool",
            cure="move its disks there (`qm disk move`), or make an Image of a file yourself",
        )
    return found
