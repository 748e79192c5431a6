"""Work on images that no VM runs on: whoever does it holds them as a VM would (SAFETY rule 6).

Invariants: an image's key is taken under the operation's id, compared with this daemon's session and with no
fence against this node, before anything happens to the image. A node says that nothing is left on it only
while no operation is under way, and begins none while it may be saying so.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager

from reconciler.loops.disks.identities import with_former
from reconciler.loops.disks.image_holders import refuse_built_on
from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.writer import conflicts
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError, ImageInUse, StoreError
from reconciler.resources.records import DiskClaim, dump

log = logging.getLogger(__name__)


class ImageOperations:
    """Of one kind, by how their ids begin. `again`: one that was broken off, on whatever node, may be done
    once more at once: what is left of it harms nobody."""

    def __init__(self, context: NodeContext, kind: str, *, again: bool = False) -> None:
        self._context = context
        self._kind = kind
        self._again = again
        self._running = context.operations

    @asynccontextmanager
    async def holding(
        self, vm: str, identities: Collection[str], *, compares: Mapping[str, int] | None = None
    ) -> AsyncIterator[None]:
        """While entered, nobody else has these images of the VM. Raises ImageInUse, HasClones and
        ConflictError (when something of `compares` has changed), StoreError."""
        operation = f"{self._kind}-{self._context.ids.uuid()}"
        held = tuple(sorted(map(keys.disk, await with_former(self._context, identities))))
        if why := self._context.held():
            raise ConflictError(f"this node may not do it now: {why}", cure="ask again, or another node")
        self._running.add(operation)
        try:
            await self._take(held, vm, operation, compares or {})
            try:
                yield
            finally:
                await self._release(held, operation)
        finally:
            self._running.discard(operation)

    async def sweep(self) -> None:
        """Release what an earlier run of this daemon, or one that could not, has left."""
        for item in self._context.views.cache.prefix(keys.DISKS):
            holder = self._context.views.record(item.key, DiskClaim)
            if holder is not None and holder.node == self._context.node and self._left_over(holder):
                await self._release((item.key,), holder.operation or "")

    async def _take(self, held: tuple[str, ...], vm: str, operation: str, more: Mapping[str, int]) -> None:
        context, views = self._context, self._context.views
        for key in held:
            there = views.record(key, DiskClaim)
            if there is not None and not (self._again and self._left_over(there)):
                raise _claimed(there)
        claim = dump(DiskClaim(node=context.node, vm=vm, uid="", operation=operation))
        same = {key: views.cache.revision_of(key) for key in held}
        result = await context.writer.commit(
            compares={**same, **more, keys.fence(context.node): 0, keys.POWER_INTENT: 0},
            puts=dict.fromkeys(held, claim),
            guards=(keys.SCHEMA, keys.session(context.node)),
        )
        lost = conflicts(result)
        if not lost:
            return
        refuse_built_on(context, lost)
        now = next((found for key in held if key in lost and (found := views.record(key, DiskClaim))), None)
        if now is not None:
            raise _claimed(now)
        if keys.fence(context.node) in lost:
            raise ConflictError("this node may not do it now: it is fenced", cure="ask another node")
        if keys.POWER_INTENT in lost:
            raise ConflictError(
                "this node may not do it now: the cluster is shut down", cure="vcl cluster start"
            )
        raise ConflictError(
            f"this node may not do it now ({', '.join(lost)} has changed)", cure="ask again, or another node"
        )

    async def _release(self, held: tuple[str, ...], operation: str) -> None:
        context = self._context
        mine = [
            key
            for key in held
            if (there := context.views.record(key, DiskClaim)) is not None and there.operation == operation
        ]
        if not mine:
            return
        compares = {key: context.views.cache.revision_of(key) for key in mine}
        guards = (keys.SCHEMA, keys.session(context.node))
        try:
            result = await context.writer.commit(compares=compares, deletes=tuple(mine), guards=guards)
        except StoreError as error:
            log.warning("%s: %s is released later: %s", operation, ", ".join(mine), error)
            return
        if conflicts(result):
            log.warning("%s: %s is released later: its record has changed", operation, ", ".join(mine))

    def _left_over(self, holder: DiskClaim) -> bool:
        operation = holder.operation or ""
        return operation.startswith(f"{self._kind}-") and operation not in self._running


def _claimed(holder: DiskClaim) -> ImageInUse:
    if holder.operation:
        return ImageInUse(f"{holder.node} works on the image ({holder.operation})", cure="wait for its end")
    return ImageInUse(
        f"the image is claimed by VM {holder.vm} on node {holder.node}",
        cure=f"vcl stop {holder.vm}, do it, then vcl start {holder.vm}",
    )
