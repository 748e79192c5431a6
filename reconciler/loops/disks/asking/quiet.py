"""A cluster that has no disk yet may be one that is built anew from its manifests, and these arrive one after
the other: before the first disk of all is made, they must have been quiet for a while. Otherwise a VM could
get a new disk a moment before the manifest comes that says where its old one is."""

from __future__ import annotations

import asyncio

from reconciler.loops.host.context import NodeContext
from reconciler.resources import keys
from reconciler.resources.records import SpecRecord

QUIET_SECONDS = 2.0


class Quiet:
    """Follows the manifests that the store takes."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._changed = float("-inf")
        context.views.cache.subscribe(self._note)

    def _note(self, changed: frozenset[str]) -> None:
        if any(key.startswith(keys.MANIFESTS) for key in changed):
            self._changed = self._context.clock.monotonic()

    async def wait(self, record: SpecRecord) -> None:
        """Until the manifests are quiet, for a VM of a manifest in a store that knows of no disk."""
        context = self._context
        while record.source.path and not context.views.cache.prefix(keys.PLACES):
            left = self._changed + QUIET_SECONDS - context.clock.monotonic()
            if left <= 0:
                return
            await asyncio.sleep(left)
