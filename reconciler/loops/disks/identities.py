"""The keys by which claims hold images, and those of stores of schema 2, which began with a file system's id.

Invariant: while a daemon of such a release may be at work, or a guest runs on that it has claimed, whoever
holds an image holds it by both names, so that neither release lets a second writer to it.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable

from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.preparing import name_key
from reconciler.ports.disks import RenamedPool
from reconciler.resources import keys
from reconciler.resources.errors import DiskError, ImageInvalid, ImageMissing
from reconciler.resources.images import RbdIdentity, RbdName
from reconciler.resources.records import Claim

RENAMED = 3
"""The first schema with the names of today."""


async def identity_of(context: NodeContext, path: str) -> str:
    """The key of the image behind a path, as a claim holds it. Raises DiskError."""
    if not path.startswith("/"):
        return await _network_key(context, path)
    pools = context.pools.all()
    try:
        return await pools[min(pools)].identify(path, timeout=context.deadlines.disk)
    except ImageMissing, ValueError:
        return name_key(f"node-{context.node}", path.strip("/").replace("/", "|"))


async def _network_key(context: NodeContext, path: str) -> str:
    """The key of a network disk that a domainXML brings along: its identity, if it is in a pool of ours,
    so that no VM of the pool has it too; else its name, one image for the whole cluster."""
    for _, backend in sorted(context.pools.all().items()):
        if backend.network is not None and RbdName.parse(path) is not None:
            try:
                return await backend.identify(path, timeout=context.deadlines.disk)
            except ImageInvalid, ImageMissing:
                continue
    return f"network/{path}"


def directories(context: NodeContext, *, shared: bool) -> tuple[str, ...]:
    """How the paths in directory pools begin, or in `shared` ones."""
    pools = [spec.directory for spec in context.pools.specs().values() if spec.directory is not None]
    return tuple(f"{pool.path.rstrip('/')}/" for pool in pools if pool.shared or not shared)


async def files_of_pools(context: NodeContext, paths: Iterable[str], *, shared: bool = False) -> set[str]:
    """The keys of those that lie in a directory pool, or in a `shared` one. Raises DiskError."""
    within = directories(context, shared=shared)
    return {await identity_of(context, path) for path in paths if path.startswith(within)}


async def images_of_pools(context: NodeContext, path: str) -> set[str]:
    """The key of what is behind a path, if it is in a pool of either kind. Raises DiskError."""
    if RbdName.parse(path) is None:
        return await files_of_pools(context, [path])
    return set(filter(RbdIdentity.parse, [await identity_of(context, path)]))


async def with_former(context: NodeContext, identities: Iterable[str]) -> frozenset[str]:
    """These and, as long as they count, their former names."""
    found = set(identities)
    if not _count(context):
        return frozenset(found)
    for backend in context.pools.all().values():
        if isinstance(backend, RenamedPool):
            # A pool that does not answer has none of the images that were just looked at.
            with contextlib.suppress(DiskError):
                for identity in tuple(found):
                    found.add(await backend.formerly(identity, timeout=context.deadlines.disk))
    return frozenset(found)


def _count(context: NodeContext) -> bool:
    """Asked of all claims until it is over: then nobody makes such claims any more."""
    if context.pools.former_names:
        claims = context.views.records(keys.CLAIMS, Claim).values()
        old = context.views.schema() < RENAMED
        context.pools.former_names = old or any(claim.by_former_names for claim in claims)
    return context.pools.former_names
