"""Typed reads from the node's copy of the store, decoded once for each revision of a key.

A record that cannot be read is None plus a log line, never an empty default: unknown is not absent, so the
callers that must tell the two apart ask `exists`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from reconciler.loops.store.cache import StoreCache
from reconciler.planning.disks.places import is_made, isos, placed
from reconciler.planning.placement import failures
from reconciler.planning.power.node_intents import InForce, as_halted, in_force, in_this_boot
from reconciler.resources import keys
from reconciler.resources.backups import BackupTargetSpec
from reconciler.resources.codec import decode
from reconciler.resources.errors import InvalidInput
from reconciler.resources.failures import FailureRecord, Failures
from reconciler.resources.infrastructure import ClusterSpec, ImageSpec, NodeSpec, Power, StoragePoolSpec
from reconciler.resources.inventories import LEARNT, Learning
from reconciler.resources.kinds import Kind
from reconciler.resources.placementconstraint import PlacementConstraintSpec
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import (
    Binding,
    Claim,
    Epoch,
    Intent,
    NodeIntent,
    Pin,
    SchemaRecord,
    Session,
    SpecRecord,
    load,
)
from reconciler.resources.schedules import BackupScheduleSpec, SnapshotScheduleSpec
from reconciler.resources.shutdowns import ShutdownOrder
from reconciler.resources.status import VmNodeStatus
from reconciler.resources.virtualmachine import DiskSource, VirtualMachineSpec

log = logging.getLogger(__name__)


_SPECS: dict[Kind, type[Any]] = {
    Kind.VIRTUAL_MACHINE: VirtualMachineSpec,
    Kind.PLACEMENT_CONSTRAINT: PlacementConstraintSpec,
    Kind.NODE: NodeSpec,
    Kind.CLUSTER: ClusterSpec,
    Kind.STORAGE_POOL: StoragePoolSpec,
    Kind.IMAGE: ImageSpec,
    Kind.SNAPSHOT_SCHEDULE: SnapshotScheduleSpec,
    Kind.BACKUP_TARGET: BackupTargetSpec,
    Kind.BACKUP_SCHEDULE: BackupScheduleSpec,
}


class Views:
    """The cache, typed."""

    def __init__(
        self,
        cache: StoreCache,
        shut_down: Callable[[], bool] = lambda: False,
        halted: Callable[[str], ShutdownOrder | None] = lambda node: None,
    ) -> None:
        """What this node knows past the store: `shut_down()`: of an order to shut all down; `halted(node)`:
        of one to that host alone."""
        self.cache = cache
        self._shut_down = shut_down
        self._halted = halted
        self._decoded: dict[str, tuple[int, Any]] = {}
        self._specs: dict[str, tuple[int, Any]] = {}

    def record[T](self, key: str, cls: type[T]) -> T | None:
        """The record at `key`, or None when there is none or it cannot be read."""
        item = self.cache.get(key)
        if item is None:
            self._decoded.pop(key, None)
            return None
        known = self._decoded.get(key)
        if known is not None and known[0] == item.revision:
            value: T | None = known[1]
            return value
        decoded: T | None
        try:
            decoded = load(cls, item.value)
        except (InvalidInput, ValueError) as error:
            log.error("store key %s cannot be read: %s", key, error)
            decoded = None
        self._decoded[key] = (item.revision, decoded)
        return decoded

    def schema(self) -> int:
        """The store's, which the daemons of all members know; 0 when it does not say."""
        record = self.record(keys.SCHEMA, SchemaRecord)
        return record.version if record is not None else 0

    def records[T](self, prefix: str, cls: type[T]) -> dict[str, T]:
        """Those under a prefix that can be read, by the rest of their keys, sorted."""
        found = ((item.key, self.record(item.key, cls)) for item in self.cache.prefix(prefix))
        return {key.removeprefix(prefix): record for key, record in found if record is not None}

    def exists(self, key: str) -> bool:
        """Whether the store has the key, readable or not."""
        return self.cache.get(key) is not None

    def spec_record(self, kind: Kind, name: str) -> SpecRecord | None:
        return self.record(keys.spec(kind, name), SpecRecord)

    def spec[T](self, kind: Kind, name: str, cls: type[T]) -> T | None:
        """The decoded spec of an object, or None (no such object, or it cannot be read)."""
        key = keys.spec(kind, name)
        record = self.record(key, SpecRecord)
        if record is None:
            return None
        revision = self.cache.revision_of(key)
        known = self._specs.get(key)
        if known is not None and known[0] == revision:
            value: T | None = known[1]
            return value
        spec: T | None
        try:
            spec = decode(cls, record.spec, "spec")
        except InvalidInput as error:
            log.error("the spec of %s %s cannot be read: %s", kind, name, error)
            spec = None
        self._specs[key] = (revision, spec)
        return spec

    def names(self, kind: Kind) -> list[str]:
        """The names of all objects of a kind that have a spec, sorted."""
        prefix = keys.spec(kind, "")
        return [item.key.removeprefix(prefix) for item in self.cache.prefix(prefix)]

    def specs(self, kind: Kind) -> dict[str, Any]:
        """Every readable spec of a kind by name."""
        found = ((name, self.spec(kind, name, _SPECS[kind])) for name in self.names(kind))
        return {name: spec for name, spec in found if spec is not None}

    def vm(self, name: str) -> VirtualMachineSpec | None:
        """Its disks are where their records say."""
        vm = self.spec(Kind.VIRTUAL_MACHINE, name, VirtualMachineSpec)
        return self._placed(name, vm) if vm is not None and vm.disks else vm

    def _placed(self, name: str, vm: VirtualMachineSpec) -> VirtualMachineSpec | None:
        record = self.spec_record(Kind.VIRTUAL_MACHINE, name)
        places = self.places(name, record.metadata.uid) if record is not None else {}
        return placed(name, vm, places) if places is not None else None

    def places(self, name: str, uid: str) -> dict[str, DiskPlace] | None:
        """The recorded disks of a VM, by name, also those that it has no more. None: one cannot be read."""
        items = self.cache.prefix(keys.places(uid))
        found = [self.record(item.key, DiskPlace) for item in items]
        started = self.pinned(name, uid)
        known = {place.disk: self._with_iso(place, started) for place in found if place is not None}
        return known if len(known) == len(found) else None

    def awaited(self) -> Iterator[tuple[str, DiskSource]]:
        """VMs, and what their disks are still to be made of: a start does that, which may be days away."""
        for name, vm in self.specs(Kind.VIRTUAL_MACHINE).items():
            record = self.spec_record(Kind.VIRTUAL_MACHINE, name)
            places = (self.places(name, record.metadata.uid) if record is not None else None) or {}
            for disk in vm.disks:
                if disk.source is not None and not is_made(disk, places.get(disk.name)):
                    yield name, disk.source

    def _with_iso(self, place: DiskPlace, started: Mapping[str, Any]) -> DiskPlace:
        """Earlier releases did not record of what a CD is a copy: what the VM was started with says it, and
        of one that it has no more nobody does. What somebody may write to has a record of its own, and is
        none."""
        if place.iso is not None or self.exists(keys.volume(place.pool, place.image)):
            return place
        return replace(place, iso=isos(started).get(place.disk, "" if place.left else None))

    def pinned(self, name: str, uid: str) -> Mapping[str, Any]:
        """As `started_with`, as it was written; empty when none is known."""
        pin = self.record(keys.pin(name), Pin)
        return pin.spec if pin is not None and pin.uid == uid else {}

    def started_with(self, name: str, uid: str) -> VirtualMachineSpec | None:
        """The spec that the present run of the VM `uid` counts as started with; None when none is known.
        Raises InvalidInput when it cannot be read."""
        if not (spec := self.pinned(name, uid)):
            return None
        record, vm = self.spec_record(Kind.VIRTUAL_MACHINE, name), self.vm(name)
        if record is not None and spec == record.spec:
            return vm  # as nearly always
        return self._placed(name, decode(VirtualMachineSpec, spec, "spec"))

    def node_in_force(self, name: str, spec: NodeSpec | None = None) -> InForce:
        """What counts of a node: its manifest (or `spec` instead of it), and what verbs asked for."""
        said = spec or self.spec(Kind.NODE, name, NodeSpec) or NodeSpec()
        intent = self.record(keys.intent(Kind.NODE, name), NodeIntent) or NodeIntent()
        return in_force(said, as_halted(in_this_boot(intent, self.boot_id(name)), self._halted(name)))

    def boot_id(self, node: str) -> str:
        """The boot of the host in which its daemon began its last session; empty when it had none."""
        session = self.record(keys.session(node), Session)
        return session.boot_id if session is not None else ""

    def fenced(self) -> list[str]:
        """The members that are being fenced, or have not returned. A node that was deleted keeps its fence,
        since its host may wake up; nobody waits for that."""
        names = (item.key.removeprefix(keys.FENCES) for item in self.cache.prefix(keys.FENCES))
        return [name for name in names if self.exists(keys.member(name))]

    def binding(self, name: str) -> Binding | None:
        return self.record(keys.binding(name), Binding)

    def claim(self, name: str) -> Claim | None:
        return self.record(keys.claim(name), Claim)

    def intent(self, name: str) -> Intent:
        return self.record(keys.intent(Kind.VIRTUAL_MACHINE, name), Intent) or Intent()

    def failures(self, name: str, now: str) -> dict[str, Failures]:
        """What of the VM failed on which node, as far as it still counts at `now` (wall-clock time)."""
        record, prefix = self.spec_record(Kind.VIRTUAL_MACHINE, name), keys.failures(name)
        if record is None:
            return {}
        meta, reset = record.metadata, self.intent(name).reset_failures
        found = {}
        for item in self.cache.prefix(prefix):
            failed = self.record(item.key, FailureRecord)
            if (
                failed
                and failures.in_force(failed, uid=meta.uid, generation=meta.generation, reset=reset)
                and not failures.forgotten(failed.failures, now, *self.cache.seen(item.key))
            ):
                found[item.key.removeprefix(prefix)] = failed.failures
        return found

    def node_status(self, name: str) -> VmNodeStatus | None:
        return self.record(keys.node_status(Kind.VIRTUAL_MACHINE, name), VmNodeStatus)

    def session_over(self, node: str, session: int) -> bool:
        """Whether the store says that a later session of the node has begun, or a fence has ended this one.
        A store that shows less, or nothing, says no such thing (SAFETY rule 3)."""
        known = self.record(keys.session(node), Session)
        return known is not None and known.session > session

    def epoch(self) -> Epoch | None:
        """Who was the last to become master."""
        return self.record(keys.EPOCH, Epoch)

    def leads(self, node: str) -> bool:
        """Whether the node was the last to become master."""
        epoch = self.epoch()
        return epoch is not None and epoch.holder == node

    def cluster_spec(self) -> ClusterSpec:
        specs = self.specs(Kind.CLUSTER)
        return specs[min(specs)] if specs else ClusterSpec()

    def learning(self) -> Learning:
        """What is noted of the time before the store was accepted; empty without a readable record."""
        return self.record(LEARNT, Learning) or Learning()

    def earlier_clusters(self) -> tuple[str, ...]:
        """Those of all nodes that have accepted this store."""
        return self.learning().clusters

    def power_on(self) -> bool:
        """Whether VMs may run: the Cluster's `power`, and no `cluster shutdown` in force."""
        if self._shut_down() or self.exists(keys.POWER_INTENT):
            return False
        return self.cluster_spec().power is Power.ON

    def forget(self, key: str) -> None:
        """Drop what was decoded of a key that is gone."""
        self._decoded.pop(key, None)
        self._specs.pop(key, None)
