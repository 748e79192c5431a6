"""Which images go with a VM that is purged: those that it had made, and that nobody else needs (rule 23)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass
from posixpath import basename

from reconciler.domainxml.read import describe_own
from reconciler.planning.disks.preparing import pool_of, source_place
from reconciler.resources.infrastructure import ImageSpec
from reconciler.resources.places import BaseRecord, where
from reconciler.resources.virtualmachine import VirtualMachineSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class Others:
    """Who else may name an image: all other VMs, and the templates."""

    vms: Mapping[str, VirtualMachineSpec]
    images: Mapping[str, ImageSpec]
    default_pool: str


def spared(
    places: Set[tuple[str, str]], paths: Set[str], others: Others, base: BaseRecord | None, *, made: bool
) -> str:
    """Why an image is kept; empty when it goes. `places`: its pool and name, for each name of that pool;
    `paths`: its own, and others that lead to it. `made`: for the VM that is purged."""
    if not made:
        return "it was not made for this VM, which only used it"
    names = [f"VM '{name}'" for name in _named_by(places, paths, others)]
    names += [
        f"Image '{name}'"
        for name, spec in sorted(others.images.items())
        if spec.path in paths or _of_template(name, spec, others) in places
    ]
    if names:
        return f"{' and '.join(names)} name{'s' if len(names) == 1 else ''} it"
    if base is not None and base.clones:
        return f"{clones_of(base)} {'is' if len(base.clones) == 1 else 'are'} built on it"
    return ""


def pools_naming(image: str, others: Others) -> set[str]:
    """By which somebody names an image of that name: only of those it matters whether they are its pool."""
    places = {_of_template(name, spec, others) for name, spec in others.images.items()}
    places.update(*(_of_vm(name, vm, others) for name, vm in others.vms.items()))
    return {pool for pool, name in places if name == image}


def paths_naming(path: str, others: Others) -> list[str]:
    """By which somebody names a file that is called like this one: its directory may have other names."""
    paths = {spec.path for spec in others.images.values() if spec.path}
    paths.update(*map(_paths_of, others.vms.values()))
    return sorted(each for each in paths if each.startswith("/") and basename(each) == basename(path))


def _named_by(places: Set[tuple[str, str]], paths: Set[str], others: Others) -> Iterable[str]:
    for name, vm in sorted(others.vms.items()):
        own = any(path.removeprefix("rbd:") in (vm.domain_xml or "") for path in paths)
        if places & _of_vm(name, vm, others) or paths & _paths_of(vm) or own:
            yield name


def _paths_of(vm: VirtualMachineSpec) -> set[str]:
    """Of the disks of its domainXML, and of what it imports."""
    imports = {disk.source.import_path for disk in vm.disks if disk.source and disk.source.import_path}
    return imports | {disk.source for disk in describe_own(vm.domain_xml).disks}


def _of_vm(name: str, vm: VirtualMachineSpec, others: Others) -> set[tuple[str, str]]:
    """Pool and name of its disks, and of what they are cloned from."""
    disks = {(pool_of(disk, others.default_pool), disk.image_name(name)) for disk in vm.disks}
    return disks | {place for disk in vm.disks if (place := source_place(disk, {}, others.default_pool))}


def _of_template(name: str, spec: ImageSpec, others: Others) -> tuple[str, str]:
    return spec.pool or others.default_pool, spec.image or name


def clones_of(base: BaseRecord) -> str:
    """The clones of an image, for a person."""
    places = sorted(where(each.pool, each.image) for each in base.clones)
    return ", ".join(places[:4]) + (f" and {len(places) - 4} more" if len(places) > 4 else "")
