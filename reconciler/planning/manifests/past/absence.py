"""How long a manifest must be missing before that does something, and how long it can be taken back.

The invariant (SAFETY rule 22): nothing that runs is stopped by an absence that is younger than the Cluster's
grace; and what an absence has stopped keeps its identity, its records and its images until `kept_until`. Only
a person's `vcl delete` waits for neither.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from reconciler.planning.manifests.standing import Standings
from reconciler.planning.manifests.values import (
    SETTLE_SECONDS,
    Absences,
    Manifest,
    ObjectKey,
    StoreView,
    SyncView,
)
from reconciler.planning.wall import between, later
from reconciler.resources.crosscheck import disk_references
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Former, SpecRecord

GROUND = frozenset({Kind.CLUSTER, Kind.NODE})
"""What all VMs run on: how nodes are fenced, whether the power is on, which pool is the default."""

STORAGE = frozenset({Kind.STORAGE_POOL, Kind.IMAGE})
"""What stays for as long as a VM needs it, whatever becomes of its file."""

KEPT_SCHEMA = 3
"""Every node of a cluster whose store has this schema knows that a VM can be kept."""

LEAST_SEEN_SECONDS = 3600.0
"""For so long a master must have seen a VM kept before it believes its own clock that the time is over."""


def grace(key: ObjectKey, store: StoreView) -> float:
    """For how many seconds an object's manifest must be missing until the object goes."""
    if key.kind in GROUND or key in store.placed:
        return max(store.absence.grace_seconds, SETTLE_SECONDS)
    return SETTLE_SECONDS


def goes_at(key: ObjectKey, absences: Absences, store: StoreView) -> str:
    """When that is, as wall-clock time for people."""
    return later(absences.began[key], grace(key, store))


def missing_words(key: ObjectKey, path: str, when: str) -> str:
    """What is said of an object in its grace."""
    what = "stopped" if key.kind is Kind.VIRTUAL_MACHINE else "deleted"
    return f"{path} no longer defines it: it is {what} at {when}, unless its manifest is back by then"


def expired(view: SyncView, standings: Standings, absences: Absences) -> list[ObjectKey]:
    """The VMs that were kept for long enough, so that their deletion goes on.

    The master judges, by its own clock, what another node's clock has written. At the scale of a day that
    matters little; so that a clock which is wrong by more can lose nothing at once (a host that was off for
    days, before it has asked for the time), it must also have seen them kept for a while.
    """
    if not view.master or not view.trusted or standings.blank:
        return []
    now = view.moment.monotonic
    return [
        key
        for key, since in absences.kept.items()
        if not standings.definers.get(key)
        and key not in standings.mentioned
        and _over(view.store.objects[key].record, view.moment.wall, now - since)
    ]


def _over(record: SpecRecord, wall: str, seen: float) -> bool:
    span = between(record.metadata.deletion_timestamp, record.kept_until, otherwise=math.nan)
    return between(record.kept_until, wall, otherwise=math.nan) >= 0 and seen >= min(LEAST_SEEN_SECONDS, span)


def nameless(view: SyncView, standings: Standings) -> tuple[SpecRecord, ...]:
    """The VMs that no file defines any more and that nobody asked to delete."""
    return tuple(
        stored.record
        for key, stored in sorted(view.store.objects.items())
        if key.kind is Kind.VIRTUAL_MACHINE and stored.from_file
        if not standings.definers.get(key) and key not in view.asked.deletions
    )


def former(manifest: Manifest, path: str, lost: tuple[SpecRecord, ...], store: StoreView) -> Former | None:
    """Which of the lost VMs a new one may be, under another name: the one that was in its place in the same
    file; or one that was just like it in a file of its own. A name that never had a disk leads to the one
    before it."""
    if manifest.key.kind is not Kind.VIRTUAL_MACHINE:
        return None
    here = [record for record in lost if record.source.path == path]
    here.sort(key=lambda record: abs(record.source.line - manifest.line))
    found = next(iter(here or [record for record in lost if record.spec == manifest.spec]), None)
    if found is None:
        return None
    if found.instead is not None and found.metadata.uid not in store.owners:
        return found.instead
    return Former(name=found.metadata.name, uid=found.metadata.uid)


def others(key: ObjectKey, view: SyncView, lost: tuple[SpecRecord, ...]) -> tuple[str, ...]:
    """Of a VM that a file defines: which VMs are surely not this one under another name. From the return of
    its manifest on, they are all that were taken so meanwhile and are not `lost` by now."""
    before = view.store.objects[key]
    if not (before.kept or key in view.absences.objects):
        return before.record.others
    there = [each.record for each in view.store.objects.values() if each.from_file]
    uid = before.record.metadata.uid
    came = {each.metadata.uid for each in there if each.instead and each.instead.uid == uid}
    gone = {each.metadata.uid for each in lost}
    return tuple(sorted((came - gone).union(before.record.others)))


def users(store: StoreView) -> Mapping[ObjectKey, list[str]]:
    """The VMs, kept ones too, that need each pool and Image: for a next start, or to give up their images."""
    specs = {key: stored.record.spec for key, stored in sorted(store.objects.items())}
    clusters = (spec for key, spec in specs.items() if key.kind is Kind.CLUSTER)
    default = next(clusters, {}).get("defaultPool", "default")
    found: dict[ObjectKey, list[str]] = defaultdict(list)
    for key, stored in sorted(store.objects.items()):
        if key.kind is Kind.VIRTUAL_MACHINE:
            for needed in sorted(set(_needs(stored.record, store, specs, default))):
                found[needed].append(key.name)
    return found


def _needs(
    vm: SpecRecord, store: StoreView, specs: Mapping[ObjectKey, Mapping[str, Any]], default: str
) -> Iterator[ObjectKey]:
    for disk in vm.spec.get("disks") or ():
        pool = store.pools.get((vm.metadata.uid, disk.get("name")), default)
        for kind, name, _ in disk_references(disk, (), pool):
            yield (key := ObjectKey(kind, name))
            template = specs.get(key, {}) if kind is Kind.IMAGE else {}
            if template.get("image"):
                yield ObjectKey(Kind.STORAGE_POOL, template.get("pool", default))
