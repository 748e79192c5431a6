"""What a host keeps on its own disk of the cluster that its daemon belongs to."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace

from reconciler.loops.assembly import Node
from reconciler.loops.membership.session import seen_of
from reconciler.loops.membership.trust import Trust
from reconciler.loops.store.whereabouts import known_vms
from reconciler.planning.fencing.homecoming import LastRun
from reconciler.planning.membership.store_memory import Seen, most
from reconciler.resources import keys
from reconciler.resources.errors import StoreError
from reconciler.resources.membership import Member

SEEN_EVERY = 30.0
"""Seconds between looks at the store."""
LOOK = 1.0
"""Seconds between looks at the members."""


class Remembering:
    """The most that was seen of the store (SAFETY rule 3); the names of the VMs and the members as soon as
    they change: a host that is fenced next can only be let in by those that it knows. `last`: this run of the
    daemon; `keep_seen` and `keep_run` put it on the disk."""

    def __init__(
        self,
        node: Node,
        trust: Trust,
        last: LastRun,
        *,
        keep_seen: Callable[[Seen], None],
        keep_run: Callable[[LastRun], None],
    ) -> None:
        self._node = node
        self._frozen, self._seen = trust.frozen, trust.seen
        self._last, self._past = last, trust.past
        self._forgot = trust.past.forgot
        self._keep_seen = keep_seen
        self._keep_run = keep_run
        self._saved: Seen | None = None

    async def run(self) -> None:
        clock, due = self._node.ports.clock, 0.0
        while True:
            if self._keep_members() and (clock.monotonic() >= due or self._is_behind()):
                await self._look()
                due = clock.monotonic() + SEEN_EVERY - LOOK / 2
            await asyncio.sleep(LOOK)

    async def save(self) -> None:
        """Keep both as they are now. Raises VclError."""
        if self._keep_members():
            await self._look()

    def _keep_members(self) -> bool:
        """False while the store does not count as the right one: first the others say what runs on them."""
        node, begun = self._node, self._node.begun
        if self._frozen or node.inventories.opening:
            return False
        last = replace(self._last, cluster_uid=begun.cluster.uid, session=begun.session)
        former = self._past.knowing(node.views.earlier_clusters()).clusters
        self._keep_run(replace(last, members=node.membership.members(), former=former))
        return True

    def _is_behind(self) -> bool:
        return self._saved is None or self._saved != self._with_names(self._saved)

    def _with_names(self, seen: Seen) -> Seen:
        views = self._node.views
        members = views.records(keys.MEMBERS, Member)
        settled = {name: replace(member, applicant=None) for name, member in members.items()}
        return replace(seen, vms=known_vms(views), members=settled)

    async def _look(self) -> None:
        node = self._node
        try:
            now = await seen_of(node.ports.store, node.begun, node.views)
        except StoreError:
            return  # what was seen before it was away is on disk; what comes after is looked at again
        if now is None:
            return
        self._forgot = self._forgot and not node.inventories.all_marked
        seen = replace(most(self._seen, self._with_names(now)), forgot=self._forgot)
        if seen != self._saved:
            await asyncio.to_thread(self._keep_seen, seen)  # no heartbeat waits for a busy disk
            self._seen = self._saved = seen
