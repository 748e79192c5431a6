"""What placement is decided from, read from this node's copy of the store: for the master, and for who asks
how the VMs are placed."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from types import MappingProxyType

from reconciler.domainxml.changing.movable import tie
from reconciler.loops.store.homes import homes_of
from reconciler.loops.store.views import Views
from reconciler.planning.migration.turns import SCHEMA, TOO_OLD
from reconciler.planning.placement.capacity import node_view
from reconciler.planning.placement.desired import desired, purges, runs
from reconciler.planning.placement.eviction import Tries
from reconciler.planning.placement.failures import in_words
from reconciler.planning.placement.master import GOES_DOWN, SHUT_DOWN_ALONE, VmRecords
from reconciler.planning.placement.needs import needs_of, outdated
from reconciler.planning.placement.placing import FailedOn, NamedConstraint, NodeView
from reconciler.resources import keys
from reconciler.resources.devices import devices_in
from reconciler.resources.errors import InvalidInput
from reconciler.resources.infrastructure import NodeSpec
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import ENDED, MigrationPhase, MigrationRecord, MigrationSide
from reconciler.resources.records import Claim, Session, SpecRecord
from reconciler.resources.status import NodeMasterStatus, NodeStatus
from reconciler.resources.virtualmachine import VirtualMachineSpec

DAEMON_STOPPED = "is stopped"
"""What `absent` says of a node whose daemon has ended, on a host that is not known to have booted since."""
_READ_BEFORE_YIELDING = 50
"""After so many VMs the event loop gets a turn."""


def read_vm(
    views: Views,
    name: str,
    *,
    power_on: bool,
    now: str,
    migrations: Mapping[str, MigrationRecord] | None = None,
) -> VmRecords | None:
    """One VM, or None when there is no such one, or something of it cannot be read. `now`: by the wall.
    `migrations`: of all VMs, for who reads many."""
    record, vm, claim = views.spec_record(Kind.VIRTUAL_MACHINE, name), views.vm(name), views.claim(name)
    if record is None or vm is None or (claim is None and views.exists(keys.claim(name))):
        return None
    return records_of(views, record, vm, power_on=power_on, now=now, migrations=migrations)


async def read_vms(views: Views, *, power_on: bool, now: str) -> list[VmRecords]:
    """All of them that can be read, as `read_vm` does, with turns for others in between."""
    found, migrations = [], migrations_by_vm(views)
    for number, name in enumerate(views.names(Kind.VIRTUAL_MACHINE)):
        vm = read_vm(views, name, power_on=power_on, now=now, migrations=migrations)
        if vm is not None:
            found.append(vm)
        if number % _READ_BEFORE_YIELDING == 0:
            await asyncio.sleep(0)
    return found


def read_constraints(views: Views) -> list[NamedConstraint]:
    """All of them, by name."""
    specs = views.specs(Kind.PLACEMENT_CONSTRAINT)
    return [NamedConstraint(name=name, spec=spec) for name, spec in sorted(specs.items())]


def records_of(
    views: Views,
    record: SpecRecord,
    vm: VirtualMachineSpec,
    *,
    power_on: bool,
    now: str,
    migrations: Mapping[str, MigrationRecord] | None = None,
) -> VmRecords:
    """What a VM with this spec, which may be one that is not in the store (yet), is decided from."""
    homes = homes_of(views, record.metadata.name, vm)
    cannot = _immovable(views, record.metadata.name, vm, homes, None)
    known = migrations if migrations is not None else migrations_by_vm(views)
    last = known.get(record.metadata.name)
    name, claim = record.metadata.name, views.claim(record.metadata.name)
    binding = views.binding(name)
    needs = needs_of(record.metadata, vm, views.cluster_spec().default_pool)
    writable = any(not disk.read_only for disk in vm.disks)
    failures = views.failures(name, now)
    return VmRecords(
        metadata=record.metadata,
        spec=vm,
        desired=desired(record, vm, views.intent(name), claim, power_on=power_on),
        claim=claim,
        binding=binding,
        purge=purges(record, vm) and writable,
        homes=homes,
        failed={
            node: FailedOn(count=each.count, why=in_words(each))
            for node, each in failures.items()
            if each.given_up
        },
        failing=binding is not None and binding.node in failures and not runs(claim),
        paused=views.intent(name).paused,
        started=_started(views, name, claim),
        needs=needs,
        home_goes=binding is not None and views.node_in_force(binding.node).lets_go,
        home_deleted=binding is not None and not views.exists(keys.member(binding.node)),
        cannot_migrate=cannot,
        tries=_tries(views, last, claim),
        migration=last if last is not None and last.phase not in ENDED else None,
    )


def _started(views: Views, name: str, claim: Claim | None) -> VirtualMachineSpec | None:
    """What the running guest has; None when none runs, or nothing is known of it."""
    if claim is None or not runs(claim):
        return None
    try:
        return views.started_with(name, claim.uid)
    except InvalidInput:
        return None  # its status says so


def outgrown(views: Views, name: str) -> bool:
    """Whether the VM's next run needs a word of the master first: it was placed as another spec asked for."""
    record, vm = views.spec_record(Kind.VIRTUAL_MACHINE, name), views.vm(name)
    claim, binding = views.claim(name), views.binding(name)
    if record is None or vm is None or binding is None or binding.needs is None or runs(claim):
        return False
    needs = needs_of(record.metadata, vm, views.cluster_spec().default_pool)
    return outdated(binding, record.metadata.uid, needs)


def cannot_migrate(
    views: Views, name: str, vm: VirtualMachineSpec, able: Collection[str] | None = None
) -> str:
    """Why a VM cannot be migrated live at all, or nothing. `able`: the controllers of its node that can, when
    that is not to be read from what the node reports."""
    return _immovable(views, name, vm, homes_of(views, name, vm), able)


def _immovable(
    views: Views, name: str, vm: VirtualMachineSpec, homes: tuple[str, ...], able: Collection[str] | None
) -> str:
    claim = views.claim(name)
    if views.schema() < SCHEMA:
        return TOO_OLD
    if homes:
        return f"it has a disk that only node {' and node '.join(homes)} can reach"
    if tied := tie(vm.domain_xml):
        return tied
    if claim is not None and (held := devices_in(claim.disks, claim.node)):
        return f"it has devices of its host ({', '.join(held)}), which cannot be migrated"
    if claim is not None and claim.node:
        controller = claim.controller or vm.controller
        status = views.record(keys.node_status(Kind.NODE, claim.node), NodeStatus)
        known = able if able is not None else status.migrates if status is not None else ()
        if controller not in known:
            return f"its controller '{controller}' on node {claim.node} cannot migrate"
    return ""


def _tries(views: Views, last: MigrationRecord | None, claim: Claim | None) -> Tries:
    """How its live migrations have failed in the drain that its node is in; outside of one only when."""
    if last is None or claim is None or last.phase is not MigrationPhase.FAILED:
        return Tries()
    here = (last.drain, claim.uid, claim.node)
    if here != (views.node_in_force(claim.node).drain or "", last.uid, last.source):
        return Tries()
    failed = [
        each
        for each in views.records(keys.MIGRATIONS, MigrationRecord).values()
        if (each.drain, each.uid, each.source) == here and each.phase is MigrationPhase.FAILED
    ]
    ended = dict(sorted((each.target, _revision(views, each)) for each in failed))
    if not last.drain:
        return Tries(ended=ended)
    unfit = {
        each.target: FailedOn(count=1, why=each.message)
        for each in failed
        if each.retry and each.began and not (each.outdated or _copied(views, each))
    }
    words = f"its live migration to {last.target} failed: {last.message}"
    return Tries(last=words, ended=ended, vain=not last.retry, unfit=unfit)


def _copied(views: Views, record: MigrationRecord) -> bool:
    """Whether its target had let it in: a node that was lost afterwards may take it when it is back."""
    source = views.record(keys.migrating(record.id, record.source), MigrationSide)
    return source is not None and source.called


def migrations_by_vm(views: Views) -> dict[str, MigrationRecord]:
    """Of each VM the one that is not ended, else the last that was."""
    records = views.records(keys.MIGRATIONS, MigrationRecord).values()
    active = sorted((r for r in records if r.phase not in ENDED), key=lambda r: (r.requested, r.id))
    return {record.vm: record for record in (*ended_migrations(views), *active)}


def ended_migrations(views: Views) -> list[MigrationRecord]:
    """In the order in which the store took their ends: their dates are of clocks that may be wrong."""
    ended = (r for r in views.records(keys.MIGRATIONS, MigrationRecord).values() if r.phase in ENDED)
    return sorted(ended, key=lambda r: (_revision(views, r), r.finished, r.id))


def _revision(views: Views, record: MigrationRecord) -> int:
    return views.cache.revision_of(keys.migration(record.id))


Edited = Mapping[str, tuple[NodeSpec, Mapping[str, str]]]
"""Specs and labels of nodes that are to count instead of those in the store."""


def read_nodes(
    views: Views, absent: Callable[[str], str], edited: Edited = MappingProxyType({})
) -> list[NodeView]:
    """Every node that has reported. `absent(node)`: why it takes no work because of what is heard of it."""
    prefix = keys.node_status(Kind.NODE, "")
    found, parallel = [], views.cluster_spec().drain.parallel
    for item in views.cache.prefix(prefix):
        name = item.key.removeprefix(prefix)
        status = views.record(item.key, NodeStatus)
        if status is None:
            continue
        record = views.spec_record(Kind.NODE, name)
        labels: Mapping[str, str] = record.metadata.labels if record is not None else {}
        edit, labels = edited.get(name, (None, labels))
        asked = views.node_in_force(name, edit)
        gone = away(views, absent, name)
        goes = ""
        if asked.shutdown is not None:
            goes = GOES_DOWN if asked.shutdown.boot_id else SHUT_DOWN_ALONE
        view = node_view(name, asked.spec, status, labels, absent=gone or goes)
        drained = views.record(keys.master_status(Kind.NODE, name), NodeMasterStatus)
        recalls = frozenset(drained.away) if asked.bring_back and drained is not None else frozenset[str]()
        leaving = bool(asked.drain) and not (gone or asked.stops)
        deserted = ""
        if gone and any(not absent(other) for other in _same_boot(views, name)):
            deserted = f"the host of {name} has another name"
        elif gone == DAEMON_STOPPED and asked.shutdown is None:  # or its policy says what waits for it
            deserted = f"the daemon of {name} is stopped"
        found.append(replace(view, leaving=leaving, deserted=deserted, recalls=recalls, parallel=parallel))
    return found


def away(views: Views, absent: Callable[[str], str], node: str) -> str:
    """Why nothing is asked of the node, or nothing. `absent`: as in `read_nodes`."""
    return "is being fenced" if views.exists(keys.fence(node)) else absent(node)


def _same_boot(views: Views, node: str) -> list[str]:
    """The other names under which a daemon began on that host, since it last booted."""
    sessions, boot = views.records(keys.SESSIONS, Session), views.boot_id(node)
    return [name for name, session in sessions.items() if boot and session.boot_id == boot and name != node]
