"""The master's decision: which VMs are bound where, which bindings end, and which deletions are finished.

Invariants: a binding ends, or becomes another node's, only while the claim is empty, or to have its owner
stop the VM: for one with `preemption`, or because its node is drained; a VM's records go only after its claim
is empty and its images are trashed if that was asked for. A VM on its way counts on both nodes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from reconciler.planning.packing.plans import unfit
from reconciler.planning.placement.desired import Desired, Wish, consumes, runs
from reconciler.planning.placement.eviction import Evictions, Guest, Tries, left_on, plan_evictions
from reconciler.planning.placement.needs import outdated
from reconciler.planning.placement.placing import FailedOn, NamedConstraint, NodeView, VmDemand, place
from reconciler.resources.devices import HELD
from reconciler.resources.migrations import MigrationRecord
from reconciler.resources.records import Binding, Claim, Needs, ObjectMeta
from reconciler.resources.virtualmachine import VirtualMachineSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class VmRecords:
    """One VM as the store has it. `purge`: its deletion takes the images along (and it has some); `homes`:
    the nodes that alone have one of its images."""

    metadata: ObjectMeta
    spec: VirtualMachineSpec
    desired: Desired
    claim: Claim | None
    binding: Binding | None
    purge: bool
    homes: tuple[str, ...] = ()
    failed: Mapping[str, FailedOn] = field(default_factory=dict)
    """The nodes that gave it up."""
    failing: bool = False
    """It does not run, and its start has failed on the node that it is bound to."""
    paused: bool = False
    """By a person."""
    needs: Needs | None = None
    """What it is placed by."""
    started: VirtualMachineSpec | None = None
    """What its running guest has: the spec that it was started with, and what has come to it since."""
    home_goes: bool = False
    """The node that it is bound to goes down, and it may start elsewhere."""
    home_deleted: bool = False
    """The node that it is bound to is no member of the cluster."""
    cannot_migrate: str = ""
    """Why it cannot be migrated live at all; empty when it can."""
    tries: Tries = field(default_factory=Tries)
    """How that has failed while its node is drained."""
    migration: MigrationRecord | None = None
    """The one that is asked for, or under way."""
    sought: bool = False
    """Of one that is deleted: its guest may have moved to a node that has not said so yet."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Bind:
    vm: str
    node: str
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Unbind:
    vm: str
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Finalise:
    """The deletion is complete: every record of the VM goes, a tombstone comes."""

    vm: str


@dataclass(frozen=True, slots=True, kw_only=True)
class NotPlaced:
    """`reason` says why, in one line; `nodes`: each node and why not; `in_turn`: there is a place for it, and
    only its turn has not come."""

    vm: str
    reason: str
    nodes: Mapping[str, str] = field(default_factory=dict)
    in_turn: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Stay:
    """It failed on its node, and no other takes it: `reason` names each and why not."""

    vm: str
    node: str
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class MasterPlan:
    """What to write, by kind of write. `confirms`: VMs that start where they are bound, as they are now."""

    binds: tuple[Bind, ...] = ()
    confirms: tuple[Bind, ...] = ()
    unbinds: tuple[Unbind, ...] = ()
    finals: tuple[Finalise, ...] = ()
    not_placed: tuple[NotPlaced, ...] = ()
    stays: tuple[Stay, ...] = ()
    evictions: Evictions = field(default_factory=Evictions)


def _owned(records: VmRecords) -> bool:
    return records.claim is not None and bool(records.claim.node)


def _purge_left(records: VmRecords) -> bool:
    done = records.claim is not None and records.claim.purged and records.claim.uid == records.metadata.uid
    return records.purge and not done


def plan_master(
    vms: Sequence[VmRecords], nodes: Sequence[NodeView], constraints: Sequence[NamedConstraint]
) -> MasterPlan:
    """The plan for this moment. Deterministic; VMs in order of name within each kind of write."""
    finals, unbinds, demands = _sorted_out(vms, {node.name: node.deserted for node in nodes})
    judged = _to_judge(vms, nodes)
    misfits = unfit(nodes, demands, constraints, judged) if judged else {}
    demands = [replace(vm, node=None, leaves=False) if vm.name in misfits else vm for vm in demands]
    placement = place(nodes, demands, constraints)
    bindings, reasons = placement.bindings, placement.reasons
    not_placed = [
        NotPlaced(vm=vm, reason=reason, nodes=placement.refused.get(vm, {}))
        for vm, reason in sorted(reasons.items())
        if vm not in bindings and vm not in placement.stays
    ]
    going = {records.metadata.name for records in vms if records.home_goes}
    stays = tuple(
        Stay(vm=vm, node=node, reason=f"{_again(vm in going, node)}: {reasons[vm]}")
        for vm, node in sorted(placement.stays.items())
    )
    unbinds += [Unbind(vm=vm, reason=reason) for vm, reason in placement.evicted.items()]
    unbinds += [
        Unbind(vm=vm, reason=f"{judged[vm]} does not take it as its manifest is now: {why}")
        for vm, why in misfits.items()
        if vm not in bindings
    ]
    fits = sorted(judged.keys() - misfits.keys() - bindings.keys() - placement.evicted.keys())
    return MasterPlan(
        binds=tuple(
            Bind(vm=vm, node=node, reason=placement.reasons[vm]) for vm, node in sorted(bindings.items())
        ),
        confirms=tuple(Bind(vm=vm, node=judged[vm], reason=STILL_FITS) for vm in fits),
        unbinds=tuple(sorted(unbinds, key=lambda unbind: unbind.vm)),
        finals=tuple(finals),
        not_placed=tuple(not_placed),
        stays=stays,
        evictions=evictions_of(vms, nodes, constraints, bindings),
    )


def _sorted_out(
    vms: Sequence[VmRecords], deserted: Mapping[str, str]
) -> tuple[list[Finalise], list[Unbind], list[VmDemand]]:
    """What has ended, who needs no node any more, and what the others ask for."""
    finals: list[Finalise] = []
    unbinds: list[Unbind] = []
    demands: list[VmDemand] = []
    for records in sorted(vms, key=lambda r: r.metadata.name):
        name, wish = records.metadata.name, records.desired.wish
        if wish is Wish.DELETED and not (_owned(records) or _purge_left(records) or records.sought):
            finals.append(Finalise(vm=name))
            continue
        if (reason := _unbound_for(records, deserted)) is not None:
            unbinds.append(Unbind(vm=name, reason=reason))
            continue
        demand = demanded(records)
        if demand is not None:
            demands.append(demand)
            demands += left_behind(records)
    return finals, unbinds, demands


def _unbound_for(records: VmRecords, deserted: Mapping[str, str]) -> str | None:
    """Why its binding ends, if it does. Nodes that are `deserted` or deleted are not fenced, so nothing else
    takes from them what was to start there."""
    if records.binding is None or _owned(records):
        return None
    if not _wants(records):
        return records.desired.reason
    if why := deserted.get(records.binding.node):
        return why
    if records.homes and records.binding.node not in records.homes:
        return f"a disk image is on {' and '.join(records.homes)} only"
    return f"node {records.binding.node} was deleted" if records.home_deleted else None


STILL_FITS = "it still fits there as its manifest is now"


def _to_judge(vms: Sequence[VmRecords], nodes: Sequence[NodeView]) -> dict[str, str]:
    """The VMs that are to start where they are bound (by name: where), and were placed by another manifest
    than they have now. Of a node that has not reported nothing can be said yet."""
    known = {node.name for node in nodes}
    return {
        records.metadata.name: binding.node
        for records in vms
        if (binding := records.binding) is not None
        and records.desired.wish is Wish.RUN
        and not _owned(records)
        and binding.node in known
        and outdated(binding, records.metadata.uid, records.needs)
    }


GOES_DOWN = "goes down"
"""What a node whose host is shut down says to new VMs."""
SHUT_DOWN_ALONE = "is shut down until `vcl uncordon`"
"""The same after `vcl node shutdown --local`, which no boot ends."""


def _again(goes: bool, node: str) -> str:
    if goes:
        return f"{node} goes down; it starts there again unless another node takes it before"
    return f"tried again on {node}, no other takes it"


def evictions_of(
    vms: Sequence[VmRecords],
    nodes: Sequence[NodeView],
    constraints: Sequence[NamedConstraint],
    bindings: Mapping[str, str],
) -> Evictions:
    """What leaves nodes that are drained, or comes back; `bindings`: what has just got a place."""
    if not any(node.leaving or node.recalls for node in nodes):
        return Evictions()
    guests = [
        replace(guest, demand=replace(guest.demand, node=bindings.get(guest.demand.name, guest.demand.node)))
        for guest in guests_of(vms)
    ]
    return plan_evictions(nodes, guests, constraints)


def guests_of(vms: Sequence[VmRecords]) -> list[Guest]:
    """The VMs that take up room, in order of name; what one that is on its way still takes is one more."""
    found: list[Guest] = []
    for records in sorted(vms, key=lambda r: r.metadata.name):
        demand = demanded(records)
        if demand is None:
            continue
        strategy = records.spec.eviction_strategy
        found += (Guest(demand=each, strategy=strategy) for each in left_behind(records))
        found.append(guest_of(records, demand))
    return found


def guest_of(records: VmRecords, demand: VmDemand) -> Guest:
    """The VM as evictions see it."""
    return Guest(
        demand=demand,
        strategy=records.spec.eviction_strategy,
        failing=records.failing,
        paused=records.paused,
        immovable=records.cannot_migrate,
        tries=records.tries,
        leaving=records.claim.node if records.claim is not None and moving(records) else None,
        note=migrating_words(records) or (STARTING if _starts(records) else ""),
        claimed=_owned(records),
    )


STARTING = "it is being started, and leaves after that"


def _starts(records: VmRecords) -> bool:
    """Whether its start is under way where it is to run, and has not failed."""
    return _owned(records) and not (runs(records.claim) or records.failing or moving(records))


def moving(records: VmRecords) -> bool:
    """Whether it is to run on another node than the one that still has it, or is migrated to one."""
    return bool(goal(records))


def goal(records: VmRecords) -> str:
    """The node that it is on its way to, with its room there taken; empty when it is on its way to none."""
    claim, binding, record = records.claim, records.binding, records.migration
    if claim is None or not claim.node:
        return ""
    if claim.migration is not None:
        return claim.migration.target
    if record is not None and (record.uid, record.source) == (claim.uid, claim.node):
        return record.target
    if binding is None or records.desired.wish is not Wish.RUN:
        return ""
    mine = binding.uid == records.metadata.uid == claim.uid
    return binding.node if mine and binding.node != claim.node else ""


def migrating_words(records: VmRecords) -> str:
    """How its live migration goes, empty without one."""
    record = records.migration
    if record is None or not moving(records):
        return ""
    words = f"it migrates to {record.target}"
    return f"{words}: {record.message}" if record.message else words


def left_behind(records: VmRecords) -> list[VmDemand]:
    """What a VM that is on its way still takes up on the node that it leaves."""
    if not moving(records) or records.claim is None:
        return []
    return [left_on(records.claim.node, demand_of(records))]


def demanded(records: VmRecords) -> VmDemand | None:
    """What the VM takes up, or is to be placed with; None when it needs no node."""
    needs = _wants(records) or consumes(records.claim, records.desired.wish)
    return demand_of(records) if needs else None


def _stays(records: VmRecords, node: str | None) -> bool:
    """Whether it is bound to where it counts, or comes there while it runs."""
    migration = records.migration or (records.claim and records.claim.migration)
    return records.binding is not None and (records.binding.node == node or migration is not None)


def _wants(records: VmRecords) -> bool:
    wish = records.desired.wish
    return wish is Wish.RUN or (wish is Wish.DELETED and _purge_left(records))


def _size(records: VmRecords) -> tuple[int, int]:
    """vCPUs and bytes: what it asks for, and no less than its guest has, until that has given it back."""
    spec, started = records.spec, records.started if _owned(records) else None
    cpu, memory = (0, 0) if records.desired.wish is Wish.DELETED else (spec.cpu.cores, spec.memory)
    return (cpu, memory) if started is None else (max(cpu, started.cpu.cores), max(memory, started.memory))


def _holds(claim: Claim | None) -> tuple[str, ...]:
    return tuple(key for key in claim.disks if key.startswith(HELD)) if claim is not None else ()


def demand_of(records: VmRecords) -> VmDemand:
    """What the VM needs when it runs. It counts where it is claimed, else where it is bound; one that is on
    its way where it goes."""
    claim, binding = records.claim, records.binding
    node = claim.node if claim is not None and claim.node else None
    if node is None and binding is not None and binding.uid == records.metadata.uid:
        node = binding.node
    purging = records.desired.wish is Wish.DELETED
    needs, (cpu, memory) = None if purging else records.needs, _size(records)
    there = goal(records)
    if there and claim is not None:
        node, fixed = there, f"it is on its way from {claim.node}"
    else:
        fixed = "its deletion is under way" if purging else ""
    going = _owned(records) and (records.desired.wish is not Wish.RUN or not _stays(records, node))
    failed = records.failed
    if records.home_goes and binding is not None:
        failed = {**failed, binding.node: FailedOn(count=0, why=GOES_DOWN)}
    return VmDemand(
        name=records.metadata.name,
        cpu=cpu,
        memory=memory,
        priority=records.spec.priority,
        labels=records.metadata.labels,
        node_selector={} if purging else records.spec.node_selector,
        tolerations=records.spec.tolerations,
        controller=records.spec.controller,
        node=node,
        homes=records.homes,
        failed=failed,
        leaves=node in failed and not _owned(records) and not purging,
        preemption=records.spec.preemption and not (purging or going),
        fixed=fixed,
        bridges=needs.bridges if needs is not None else (),
        networks=needs.networks if needs is not None else (),
        devices=needs.devices if needs is not None else (),
        holds=_holds(claim),
        going=going,
    )
