"""Drops each restart, reset and resume that an accepted store has as still to do.

Invariant: that is done before the node acts on the store. The guest may have had them since the backup was
made, and a reset too many is worse than one that must be asked again.
"""

from __future__ import annotations

from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.writer import conflicts
from reconciler.planning.guests.intents import still_to_do, withdrawn
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.records import EventType, dump


async def drop_old_requests(context: NodeContext) -> bool:
    """False when a record has changed meanwhile: then it is to be tried again. Raises StoreError."""
    views = context.views
    for name in views.names(Kind.VIRTUAL_MACHINE):
        key, intent = keys.intent(Kind.VIRTUAL_MACHINE, name), views.intent(name)
        verbs = still_to_do(intent, views.claim(name))
        if not verbs:
            continue
        result = await context.writer.commit(
            compares={key: views.cache.revision_of(key)},
            puts={key: dump(withdrawn(intent))},
            guards=(keys.SCHEMA, keys.session(context.node)),
        )
        if conflicts(result):
            return False
        for verb in verbs:
            words = f"`vcl {verb} {name}` is dropped: the store was put back. Ask again if it was not done"
            context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, name, "RequestDropped", words)
    return True
