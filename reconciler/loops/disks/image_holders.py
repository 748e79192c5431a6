"""Who has images by the store, and what is built on them: for the words of a refusal, not for decisions."""

from __future__ import annotations

from collections.abc import Iterable

from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.purging import clones_of
from reconciler.resources import keys
from reconciler.resources.errors import HasClones
from reconciler.resources.places import BaseRecord
from reconciler.resources.records import DiskClaim, load


async def holders_of(context: NodeContext, lost: tuple[str, ...]) -> str:
    """Who has the `disk/` keys among these that were asked for, past this node's copy: what won may be newer
    than that. Raises StoreError."""
    found = []
    fresh = await context.views.cache.read(lost)
    for key in sorted(fresh):
        if key.startswith(keys.DISKS):
            holder = load(DiskClaim, fresh[key].value)
            who = holder.operation or f"VM {holder.vm}"
            found.append(f"{key.removeprefix(keys.DISKS)} by {who} on {holder.node}")
    return "; ".join(found) or ", ".join(lost)


def refuse_built_on(context: NodeContext, lost: Iterable[str]) -> None:
    """Raises HasClones when a `base/` key is among those that should not have been there."""
    based = [key for key in lost if key.startswith(keys.BASES)]
    if not based:
        return
    bases = [base for key in based if (base := context.views.record(key, BaseRecord)) is not None]
    told = "; ".join(clones_of(base) for base in bases) or "others"
    one = sum(len(base.clones) for base in bases) == 1
    raise HasClones(
        f"it would write to an image on which {told} {'is' if one else 'are'} built",
        cure="use a copy (`source: {clone: {image: ...}}`), or delete the clones, from the trash too",
    )
