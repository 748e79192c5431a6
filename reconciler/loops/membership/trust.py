"""Whether the store that a session began on is the one that this node knew
(planning/membership/store_memory.py)."""

from __future__ import annotations

from dataclasses import dataclass, replace

from reconciler.loops.membership.session import Begun
from reconciler.planning.membership.store_memory import ACCEPT, Seen, StorePast, accepted, doubt, joining
from reconciler.ports.store import Store


@dataclass(frozen=True, slots=True, kw_only=True)
class Trust:
    """`frozen`: why nothing may be changed, or empty; `seen`: what later sights of the store are added to.
    `first`: what has to be on the host's disk before any loop runs."""

    seen: Seen | None
    past: StorePast
    frozen: str = ""
    first: Seen | None = None


async def trust(store: Store, known: Seen | None, begun: Begun, *, accept: bool = False) -> Trust:
    """Compare the store with what this node has seen before. `accept`: a person says that it is the right
    one, whatever it shows, and all nodes are asked what runs on them. Raises StoreError."""
    then = await store.txn_at(known.revision) if known is not None else None
    why = doubt(known, begun.seen, then)
    past = (
        StorePast(clusters=(known.cluster_uid, *known.clusters), forgot=known.forgot)
        if known
        else StorePast()
    )
    if accept:
        seen = accepted(known, begun.seen) if known is not None and why else known
        vms = known.vms if known is not None else ()
        members = known.members if known is not None and known.cluster_uid == begun.cluster.uid else {}
        past = replace(past, doubt=why or "a person asked for it", vms=vms, members=members)
        return Trust(seen=seen, past=past, first=joining(known, begun.seen) if known and why else None)
    past = replace(past, known=known is not None and not why)
    # Until it is accepted or proves to be the right one: its numbers grow from here on.
    doubted = replace(known, doubted=True, session=begun.session) if known and why else None
    return Trust(seen=known, past=past, frozen=f"{why}: {ACCEPT}" if why else "", first=doubted)
