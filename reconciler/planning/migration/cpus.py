"""Which CPU a running guest has, and which nodes lack it: foretold, so that a drain surprises nobody.

Nothing is decided by it: whether a guest migrates is known when both hosts have looked at it.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from reconciler.planning.packing.demands import FailedOn, NamedConstraint, NodeView
from reconciler.planning.placement.eviction import Evictions, Held, Tries, Way, plan_evictions, way_of
from reconciler.planning.placement.master import VmRecords, guests_of
from reconciler.resources.records import Pin
from reconciler.resources.status import NodeStatus
from reconciler.resources.virtualmachine import VirtualMachineSpec

LACKS = "it lacks what the VM's CPU has"


def cpu_id(processor: str) -> str:
    """Short, and the same for the same CPU."""
    return hashlib.sha256(processor.encode()).hexdigest()[:12]


def processors(nodes: Iterable[NodeStatus], pins: Iterable[Pin]) -> frozenset[str]:
    """Every CPU that a guest of the cluster may have."""
    guests = (cpu or "" for pin in pins for cpu in (pin.processor, pin.cpu))
    return frozenset({*(node.processor for node in nodes), *guests} - {""})


def chosen(spec: VirtualMachineSpec, processor: str | None) -> str:
    """The one that was chosen for a VM, where its spec leaves that to us."""
    return processor or "" if spec.domain_xml is None and spec.cpu.model is None else ""


def cpu_of(spec: VirtualMachineSpec, pin: Pin | None, home: NodeStatus | None) -> str:
    """The one that it runs with; empty when that is not known."""
    cpu = chosen(spec, pin.processor) or pin.cpu if pin is not None else None
    if cpu is None and (spec.domain_xml is not None or spec.cpu.model not in (None, "host-model")):
        return ""
    return cpu or (home.processor if home is not None else "")


def foretold(cpu: str, nodes: Mapping[str, NodeStatus]) -> Tries:
    """How its live migrations would fail."""
    lacking = sorted(name for name, node in nodes.items() if cpu and cpu_id(cpu) in node.lacks)
    return Tries(
        last=f"it cannot migrate: {' and '.join(lacking)} {'lack' if len(lacking) > 1 else 'lacks'} what its "
        "CPU has",
        unfit={name: FailedOn(count=1, why=LACKS) for name in lacking},
    )


def foreseen_drain(
    name: str,
    nodes: Sequence[NodeView],
    vms: Sequence[VmRecords],
    constraints: Sequence[NamedConstraint],
    failing: Mapping[str, Tries],
) -> Evictions:
    """How the drain of this node ends, all turns at once; `failing`: what is foretold of its VMs."""
    guests = {guest.demand.name: guest for guest in guests_of(vms)}
    here = {vm for vm, guest in guests.items() if guest.demand.node == name}
    tries = {vm: each for vm, each in failing.items() if vm in here and way_of(guests[vm])[0] is Way.MIGRATE}
    for vm, each in tries.items():
        # The way home is tried first, and given up only once a migration has failed.
        barred = any(vm in node.recalls for node in nodes if node.name in each.unfit)
        last = each.last if barred else guests[vm].tries.last
        guests[vm] = replace(guests[vm], tries=replace(each, last=last))
    only = [
        replace(node, leaving=node.name == name, recalls=node.recalls & here, parallel=max(1, len(vms)))
        for node in nodes
    ]
    found = plan_evictions(only, list(guests.values()), constraints)
    moves, held = [], list(found.held_at(name))
    for move in found.moves:
        told = tries.get(move.vm)
        if told and move.way is Way.RESTART:
            moves.append(replace(move, note=told.last))
        elif told and move.target in told.unfit:  # who may only migrate is tried there too, in vain
            held.append(Held(vm=move.vm, node=name, reason=told.last))
        else:
            moves.append(move)
    return Evictions(moves=tuple(moves), held=tuple(sorted(held, key=lambda each: each.vm)))
