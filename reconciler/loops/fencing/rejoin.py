"""A fenced node's way back: everything of the cluster on it ends first, then it says so, then it begins anew.

Invariants (SAFETY rules 4, 15): a session that a fence intent has ended commits nothing and is never taken up
again; the next one begins only when it is certain that nothing of the cluster runs here; and return/NODE is
written in a session that began after the intent, once that is certain in it too.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from reconciler.loops.membership.presence import Bearing
from reconciler.loops.store.views import Views
from reconciler.loops.store.writer import Writer, conflicts
from reconciler.planning.fencing.homecoming import kept_out_by
from reconciler.planning.membership.machines import Machine, machine_of
from reconciler.planning.migration.steps import hosts_of
from reconciler.ports.clock import Clock
from reconciler.resources import keys
from reconciler.resources.errors import StoreError
from reconciler.resources.fencing import FenceRecord, ReturnRecord
from reconciler.resources.membership import Member
from reconciler.resources.records import Claim, dump

log = logging.getLogger(__name__)

LOOK = 0.5
REST = 2.0
"""Seconds between looks when nothing has changed: a store that shuts this host out says nothing."""
ENDED_WITHIN = 30.0
"""Seconds after which a guest that is left will not be ended without a person."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RejoinContext:
    """`empty()`: nothing of the cluster runs here, for certain. `begin_anew()`: end this run of the daemon
    and begin the next one; guests are not touched. `shut_out()`: the storage lets this host in no more.
    `ending()`: this node ends its guests, because it alone has lost the store. `left()`: the guests that
    `empty` has found."""

    node: str
    session: int
    boot_id: str
    machine_id: str
    clock: Clock
    views: Views
    writer: Writer
    bearing: Bearing
    empty: Callable[[], Awaitable[bool]]
    begin_anew: Callable[[], None]
    shut_out: Callable[[], bool] = lambda: False
    ending: Callable[[], bool] = lambda: False
    left: Callable[[], tuple[str, ...]] = tuple


class Rejoin:
    """`run` for ever; does nothing on a member that is not fenced."""

    def __init__(self, context: RejoinContext) -> None:
        self._context = context
        self._changed = asyncio.Event()
        self._left_since: float | None = None

    @property
    def lost(self) -> bool:
        """Whether this session was ended by a fence intent (or by another daemon's start)."""
        return self._context.views.session_over(self._context.node, self._context.session)

    @property
    def fenced(self) -> bool:
        """Whether a fencing of this node is recorded."""
        return self._context.views.exists(keys.fence(self._context.node))

    @property
    def barred(self) -> str:
        """Why this node must not be master: it would have to fence itself. Once it has shown that nothing is
        left on it, it may be - two fenced nodes and a dead one must not be without a master for ever."""
        if self.lost:
            return "this node was fenced"
        shown = self._context.views.record(keys.returned(self._context.node), ReturnRecord)
        if self.fenced and (shown is None or shown.session != self._context.session):
            return "this node was fenced, and has not shown yet that nothing is left on it"
        return ""

    async def run(self) -> None:
        """Look whenever the store's copy changes, and twice a second while there is something to do."""
        node = self._context.node
        mine = {keys.session(node), keys.fence(node), keys.member(node)}
        unsubscribe = self._context.views.cache.subscribe(
            lambda changed: self._changed.set() if changed & mine else None
        )
        try:
            while True:
                self._changed.clear()
                waiting = await self.step()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(LOOK if waiting else REST):
                        await self._changed.wait()
        finally:
            unsubscribe()

    async def step(self) -> bool:
        """One look; whether to look again soon."""
        context = self._context
        await self._answer()
        if not self._concerned():
            context.bearing.empty = False
            self._tell_of(())
            if self._deleted_with_vms():
                log.warning("node %s was deleted just as it got a VM: it joins again", context.node)
                context.begin_anew()
            return False
        # Shut out, it reads no newer record: this machine may have been fenced since the one before it.
        another = not (self.lost or context.shut_out()) and self._was_another()
        empty = not another and await context.empty()
        context.bearing.empty = empty and self._concerned()
        fenced = self.fenced or context.shut_out()
        self._tell_of(context.left() if fenced and not another else ())
        if not context.bearing.empty and not another:
            return True
        if self.lost:
            log.warning("node %s was fenced, and nothing is left on it: beginning anew", context.node)
            context.begin_anew()
            return True
        if not self.fenced:
            return True
        try:
            await self._show()
        except StoreError as error:
            log.info("return: %s", error)
        return True

    def _tell_of(self, left: tuple[str, ...]) -> None:
        """A guest without a record is never ended (SAFETY rule 9), and keeps its host out. That goes out with
        the heartbeats: the store takes nothing from here."""
        context, now = self._context, self._context.clock.monotonic()
        if not left or self._left_since is None:
            self._left_since, context.bearing.obstacle = now if left else None, ""
        elif now - self._left_since >= ENDED_WITHIN:
            words = kept_out_by(context.node, left)
            if words != context.bearing.obstacle:
                log.warning("node %s: %s", context.node, words)
            context.bearing.obstacle = words

    async def _answer(self) -> None:
        """Tell another machine that wants this node's name that it is taken: see
        planning/membership/machines.py."""
        context, key = self._context, keys.member(self._context.node)
        member = context.views.record(key, Member)
        last = member.applicant if member is not None else None
        if member is None or last is None or self.lost or last.answered >= last.tries:
            return
        if last.node != context.node or last.boot_id == context.boot_id:
            return
        try:
            await context.writer.commit(
                compares={key: context.views.cache.revision_of(key)},
                puts={key: dump(replace(member, applicant=replace(last, answered=last.tries)))},
                guards=(keys.SCHEMA, keys.session(context.node)),
            )
        except StoreError as error:
            log.info("another machine wants to be %s, and is not answered: %s", context.node, error)

    def _concerned(self) -> bool:
        """Whether this node starts nothing now, so that `empty` stays true once it is."""
        return self.lost or self.fenced or self._context.shut_out() or self._context.ending()

    def _deleted_with_vms(self) -> bool:
        """A deletion cannot compare a claim that comes meanwhile, and who is no member is never fenced: the
        VM could not fail over. A new session makes its node a member."""
        node, views = self._context.node, self._context.views
        if views.exists(keys.member(node)) or not self._context.writer.holds(keys.session(node)):
            return False
        return any(node in hosts_of(claim) for claim in views.records(keys.CLAIMS, Claim).values())

    def _was_another(self) -> bool:
        """Whether the fencing is about another machine, which is proven to be off. Guests that run here are
        none of its: they began before an older store was put back, and go on."""
        fence = self._context.views.record(keys.fence(self._context.node), FenceRecord)
        if fence is None or not fence.released or not fence.host_proofs:
            return False
        here = Machine(boot_id=self._context.boot_id, machine_id=self._context.machine_id)
        return machine_of(fence).differs(here)

    def unsay_empty(self) -> None:
        """Before the agent may start a guest again."""
        self._context.bearing.empty = False

    async def _show(self) -> None:
        """Say, once in a session, that nothing is left here."""
        context = self._context
        key = keys.returned(context.node)
        known = context.views.record(key, ReturnRecord)
        if known is not None and known.session == context.session:
            return
        record = ReturnRecord(
            session=context.session,
            boot_id=context.boot_id,
            machine_id=context.machine_id,
            at=context.clock.wall(),
        )
        result = await context.writer.commit(
            compares={key: context.views.cache.revision_of(key)},
            puts={key: dump(record)},
            guards=(keys.SCHEMA, keys.session(context.node)),
        )
        if not conflicts(result):
            log.info("node %s has shown that nothing is left on it", context.node)
