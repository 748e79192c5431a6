"""What an import gives: manifests, and what a person should know of each."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field
from itertools import chain, count
from typing import Any

from reconciler.domainxml.adopting.adopt import Places, suggest_name
from reconciler.resources.errors import VclError
from reconciler.resources.images import RbdName
from reconciler.resources.infrastructure import PoolType, RbdPool, StoragePoolSpec
from reconciler.resources.kinds import Kind

LONGEST_STOP = 86400
"""The most that `terminationGracePeriodSeconds` may be."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifest:
    """One object as it is to be written. `source`: the file it is from; `remarks`: what could not be carried
    over, and what is to be done before it is applied; from its second line on a remark is a command."""

    kind: Kind
    name: str
    spec: Mapping[str, Any]
    source: str
    remarks: tuple[str, ...] = ()
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)

    def object(self) -> dict[str, Any]:
        """As YAML has it."""
        notes = {"labels": dict(self.labels), "annotations": dict(self.annotations)}
        metadata = {"name": self.name, **{key: value for key, value in notes.items() if value}}
        return {
            "apiVersion": "vcl/v1",
            "kind": self.kind.value,
            "metadata": metadata,
            "spec": dict(self.spec),
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """All that a kind of files gave. `notes`: remarks that belong to no one manifest; `errors`: one for each
    guest that no manifest could be made of."""

    manifests: tuple[Manifest, ...] = ()
    notes: tuple[str, ...] = ()
    errors: tuple[VclError, ...] = ()


def free_name(wish: str, taken: Container[str], *ends: str) -> str:
    """A name like the wish that is not taken: with one of `ends` behind it, or else a number, if need be."""
    plain = suggest_name(wish)
    further = (f"{plain[: 62 - len(end)]}-{end}" for end in chain(filter(None, ends), map(str, count(2))))
    return next(name for name in chain([plain], further) if name not in taken)


def with_pools(places: Places, wanted: Iterable[tuple[str, RbdName]]) -> tuple[Places, tuple[str, ...]]:
    """The places, with a StoragePool for each Ceph pool that has none, and the names of the new ones.

    `wanted`: a name that the pool may get, and an image in it. Without the pool, a disk would stay in
    domainXML, where vcl neither makes nor moves nor backs up its image.
    """
    pools = dict(places.pools)
    made: list[str] = []
    for name, image in wanted:
        there = {(spec.rbd.pool, spec.rbd.namespace) for spec in pools.values() if spec.rbd is not None}
        if (image.pool, image.namespace) in there:
            continue
        free = free_name(name, pools)
        pools[free] = StoragePoolSpec(
            type=PoolType.RBD, rbd=RbdPool(pool=image.pool, namespace=image.namespace)
        )
        made.append(free)
    return Places(pools=pools, default=places.default), tuple(made)


def pool_of(places: Places, image: RbdName) -> str:
    """The name of the StoragePool that an image is in; there is one after `with_pools`."""
    return min(
        name
        for name, spec in places.pools.items()
        if spec.rbd is not None and (spec.rbd.pool, spec.rbd.namespace) == (image.pool, image.namespace)
    )


def pool_manifests(places: Places, made: Iterable[str], source: str) -> list[Manifest]:
    """The new StoragePools, with what to look at before they are applied."""
    remark = (
        "new: if there is a StoragePool for this Ceph pool already, delete this one and write the other's "
        "name into the disks; /etc/ceph/ceph.conf has to lead every node to this Ceph"
    )
    found = []
    for name in made:
        rbd = places.pools[name].rbd
        assert rbd is not None  # made by `with_pools`
        where = {"pool": rbd.pool, **({"namespace": rbd.namespace} if rbd.namespace else {})}
        spec = {"type": "rbd", "rbd": where}
        found.append(Manifest(kind=Kind.STORAGE_POOL, name=name, spec=spec, source=source, remarks=(remark,)))
    return found
