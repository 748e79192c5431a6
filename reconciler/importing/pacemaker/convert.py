"""From a CIB, and the domain XML that it names, to manifests. The XML is adopted as `vcl adopt` does it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from reconciler.domainxml.adopting.adopt import Places, adopt
from reconciler.domainxml.read import describe_xml
from reconciler.importing.manifest import LONGEST_STOP, Found, Manifest, free_name, pool_manifests, with_pools
from reconciler.importing.pacemaker.cib import Cib, Primitive, flag, score
from reconciler.importing.pacemaker.fencing import fencing_notes
from reconciler.importing.pacemaker.rules import translate
from reconciler.resources.errors import InvalidInput, VclError
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.virtualmachine import RunStrategy

_KNOWN = ("allow-migrate", "priority", "target-role", "is-managed", "maintenance")
_OWN = (
    "config",
    "hypervisor",
    "migration_transport",
    "migration_user",
    "migration_network_suffix",
    "force_stop",
)
"""What vcl does in its own way, whatever is said there."""


def convert(cib: Cib, domains: Mapping[str, str], places: Places, *, kept: bool) -> Found:
    """`domains`: the XML by the path that the CIB has; those that are missing are the caller's to tell.
    `kept`: VMs are to run as they did there; otherwise only `vcl start` starts them."""
    errors: list[VclError] = []
    facts = {}
    for vm in cib.vms:
        config = vm.parameters.get("config", "")
        if config in domains:
            try:
                facts[vm.id] = describe_xml(domains[config])
            except VclError as error:
                errors.append(InvalidInput(f"{config}: {error.message}", cure=f"resource {vm.id} needs it"))
    images = [RbdName.parse(disk.source) for each in facts.values() for disk in each.disks]
    wanted = [(image.pool, image) for image in images if image is not None]
    places, made = with_pools(places, wanted)
    manifests: dict[str, Manifest] = {}
    for vm in cib.vms:
        if vm.id in facts:
            name = free_name(facts[vm.id].name, {each.name for each in manifests.values()})
            try:
                manifests[vm.id] = _vm(vm, name, domains, places, cib.source, kept=kept)
            except VclError as error:
                errors.append(InvalidInput(f"resource {vm.id}: {error.message}", cure=error.cure))
    rules = translate(cib, {id: manifest.name for id, manifest in manifests.items()})
    vms = [
        replace(each, spec={**each.spec, "startAfter": rules.after[each.name]})
        if each.name in rules.after
        else each
        for each in manifests.values()
    ]
    return Found(
        manifests=(*pool_manifests(places, made, cib.source), *vms, *rules.manifests),
        notes=(*_notes(cib), *fencing_notes(cib), *rules.notes),
        errors=tuple(errors),
    )


def _vm(
    vm: Primitive, name: str, domains: Mapping[str, str], places: Places, source: str, *, kept: bool
) -> Manifest:
    runs = vm.meta.get("target-role", "Started").lower() != "stopped"
    strategy = RunStrategy.ALWAYS if runs and kept else RunStrategy.MANUAL
    adopted = adopt(domains[vm.parameters["config"]], places, name=name, run_strategy=strategy)
    remarks = [*_remarks(vm, runs=runs, kept=kept)]
    if adopted.uuid:
        remarks.append("the guest gets another UUID; `vcl adopt` would keep it, and the guest running")
    remarks += [f"{'only on its host: ' if each.pins else ''}{each}" for each in adopted.remarks]
    return Manifest(
        kind=Kind.VIRTUAL_MACHINE,
        name=adopted.name,
        spec={**adopted.spec, **_fields(vm)},
        source=f"{source}, resource {vm.id}, {vm.parameters['config']}",
        remarks=tuple(remarks),
    )


def _fields(vm: Primitive) -> dict[str, Any]:
    """What the resource says besides the domain."""
    found: dict[str, Any] = {}
    if priority := score(vm.meta.get("priority", "0")):
        found["priority"] = priority
    if vm.stop:
        found["terminationGracePeriodSeconds"] = min(int(vm.stop), LONGEST_STOP)
    if not flag(vm.meta, "allow-migrate", default=False):
        found["evictionStrategy"] = "Stop"
    return found


def _remarks(vm: Primitive, *, runs: bool, kept: bool) -> Iterator[str]:
    if not runs:
        yield "it was stopped (target-role): only `vcl start` starts it"
    elif not kept:
        yield "only `vcl start` starts it, until runStrategy is Always: Pacemaker may still run it"
    if not flag(vm.meta, "is-managed", default=True) or flag(vm.meta, "maintenance", default=False):
        yield "Pacemaker did not manage it; vcl will"
    if vm.ruled:
        yield "values that hold only by a rule are left out"
    if vm.utilization:
        said = ", ".join(f"{key}={value}" for key, value in vm.utilization.items())
        yield f"utilization ({said}): vcl counts cpu.cores and memory"
    for about, given, known in (("meta", vm.meta, _KNOWN), ("parameters", vm.parameters, _OWN)):
        rest = ", ".join(f"{key}={value}" for key, value in given.items() if key not in known)
        if rest:
            yield f"{about} without an equal here: {rest}"


def _notes(cib: Cib) -> Iterator[str]:
    """What of the cluster is not about one VM."""
    others = [
        f"{each.id} ({each.agent})"
        for each in cib.resources.values()
        if not each.is_vm and not each.agent.startswith("stonith:")
    ]
    if others:
        yield f"no VMs, so they stay with Pacemaker, or with systemd: {', '.join(others)}"
    said = cib.properties
    for key, unusual in (
        ("maintenance-mode", flag(said, "maintenance-mode", default=False)),
        ("stonith-enabled", not flag(said, "stonith-enabled", default=True)),
        ("no-quorum-policy", said.get("no-quorum-policy", "stop") != "stop"),
    ):
        if unusual:
            yield f"{key}={said[key]}: vcl has no such setting; docs/concepts/isolation.md has what it does"
