"""All that one node has to do with shutting the cluster down and starting it again, put together.

No decisions here: what each part needs is named. A subscription to the keeper, which outlives the session, is
undone when the session's loops end.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace

from reconciler.loops.host.context import Departs, RecordEvent
from reconciler.loops.host.supervisor import Life
from reconciler.loops.membership.presence import Membership
from reconciler.loops.power.down import Machines, PowerDown, PowerDownContext
from reconciler.loops.power.ends import EndsContext, PowerEnds
from reconciler.loops.power.flags import FlagsContext, PowerFlags
from reconciler.loops.power.orders import OrderKeeper
from reconciler.loops.power.requests import PowerContext, PowerRequests
from reconciler.loops.power.store import PowerStore
from reconciler.loops.store.homes import writes_only_on
from reconciler.loops.store.views import Views
from reconciler.loops.store.writer import Writer
from reconciler.planning.membership.liveness import Sight, heard
from reconciler.planning.migration.steps import hosts_of
from reconciler.planning.placement.master import SHUT_DOWN_ALONE
from reconciler.planning.timers import Timers
from reconciler.ports.clock import Clock, Ids
from reconciler.ports.controller import Controller
from reconciler.ports.power import CephFlags, HostSwitch
from reconciler.resources import keys
from reconciler.resources.domains import Observed
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import NodeHealth
from reconciler.resources.shutdowns import PowerWord


@dataclass(frozen=True, slots=True, kw_only=True)
class NodePowerContext:
    """Without `flags` there is no Ceph to tell; without a `switch` the host stays on."""

    node: str
    owns: Callable[[Observed], bool]
    clock: Clock
    ids: Ids
    keeper: OrderKeeper
    controllers: Mapping[str, Controller]
    views: Views
    writer: Writer
    event: RecordEvent
    timers: Timers
    switch: HostSwitch | None = None
    flags: CephFlags | None = None


class NodePower:
    """`attach` it to the membership before anything runs."""

    def __init__(self, context: NodePowerContext) -> None:
        self._context = context
        self._membership: Membership | None = None
        self.changed: Callable[[], None] = _nothing
        """Told when an order has come, or has ended."""
        self.store = PowerStore(context.keeper, context.views, context.writer)
        self.flags: PowerFlags | None = None
        if context.flags is not None:
            self.flags = PowerFlags(
                FlagsContext(
                    keeper=context.keeper,
                    views=context.views,
                    writer=context.writer,
                    ceph=context.flags,
                    mine=self._first_here,
                )
            )
        self.down = PowerDown(
            PowerDownContext(
                node=context.node,
                owns=context.owns,
                clock=context.clock,
                keeper=context.keeper,
                controllers=context.controllers,
                machines=self._machines,
                event=context.event,
                words=self.words,
                paused_by_vcl=self._paused_by_vcl,
                only_here=self._only_here,
                unfinished=self._unfinished,
                switch=context.switch,
            )
        )
        self.ends = PowerEnds(
            EndsContext(
                node=context.node,
                clock=context.clock,
                down=self.down,
                views=context.views,
                writer=context.writer,
                event=context.event,
            )
        )
        self.requests = PowerRequests(
            PowerContext(
                node=context.node,
                clock=context.clock,
                ids=context.ids,
                keeper=context.keeper,
                down=self.down,
                views=context.views,
                writer=context.writer,
                store=self.store,
                event=context.event,
                words=self.words,
                heard=self._heard,
            )
        )

    def attach(self, membership: Membership) -> None:
        """By which orders are told to the others, and heard of."""
        self._membership = membership

    def departs(self) -> Departs | None:
        """Why this node runs no VM, while its host alone is shut down; power_down.py ends its guests."""
        if self._context.keeper.halted(self._context.node) is None:
            return None
        return Departs(reason=f"host {self._context.node} is shut down; it starts elsewhere")

    def health(self, found: NodeHealth) -> NodeHealth:
        """With what the others are to see of a host that alone is shut down."""
        order = self._context.keeper.halted(self._context.node)
        if order is None:
            return found
        why = f" ({order.reason})" if order.reason else ""
        return replace(found, problems=(*found.problems, f"this host {SHUT_DOWN_ALONE}{why}"))

    def loops(self, *, frozen: bool) -> Mapping[str, Life]:
        """What is to run. A frozen node's guests are ended too; it writes nothing."""
        found: dict[str, Life] = {"shutdown": self._run_down, "orders": self._context.keeper.run}
        if not frozen:
            found["orders in the store"] = self.store.run
            found["ends of VMs"] = self.ends.run
            if self.flags is not None:
                found["flags of Ceph"] = self.flags.run
        return found

    def word(self) -> PowerWord:
        """What the next heartbeat says."""
        return self._context.keeper.word(*self.down.word())

    def hear(self, word: PowerWord) -> None:
        """What a heartbeat says."""
        self._context.keeper.hear(word)

    def words(self) -> Mapping[str, PowerWord]:
        """The last word of every other member; an empty one of a member that was never heard."""
        beats = {sight.name: sight.heartbeat for sight in self._sights()}
        return {
            name: beat.power if beat is not None else PowerWord()
            for name, beat in beats.items()
            if name != self._context.node
        }

    async def _run_down(self) -> None:
        """Also tell the others at once what is new."""
        membership = self._membership
        keeper = self._context.keeper
        beat = membership.beat if membership is not None else _nothing
        with _subscribed(keeper, beat), _subscribed(keeper, self.changed):
            await self.down.run()

    def _sights(self) -> tuple[Sight, ...]:
        return self._membership.sights() if self._membership is not None else ()

    def _heard(self) -> frozenset[str]:
        return frozenset(sight.name for sight in self._sights() if heard(sight, self._context.timers))

    def _first_here(self) -> bool:
        """Whether this node is the first in the hierarchy of those that it hears."""
        there = self._heard() | {self._context.node}
        return next((s.name for s in self._sights() if s.name in there), "") == self._context.node

    def _machines(self) -> Machines:
        views = self._context.views
        specs, hosts, me = views.specs(Kind.VIRTUAL_MACHINE), self._hosts(), self._context.node
        if self._context.keeper.local:
            hosts = {vm: (me,) for vm, nodes in hosts.items() if me in nodes}
        return Machines(
            priorities={vm: spec.priority for vm, spec in specs.items()},
            start_after={vm: spec.start_after for vm, spec in specs.items() if spec.start_after},
            hosts=hosts,
        )

    def _hosts(self) -> dict[str, tuple[str, ...]]:
        """By VM that somebody owns."""
        views = self._context.views
        names = (item.key.removeprefix(keys.CLAIMS) for item in views.cache.prefix(keys.CLAIMS))
        owned = {vm: views.claim(vm) for vm in names}
        return {vm: hosts_of(claim) for vm, claim in owned.items() if claim is not None and claim.node}

    def _paused_by_vcl(self, vm: str) -> bool:
        claim = self._context.views.claim(vm)
        at_home = claim is not None and claim.node == self._context.node and claim.migration is None
        return at_home and claim is not None and claim.paused

    def _only_here(self, vm: str) -> bool:
        spec = self._context.views.vm(vm)
        return spec is not None and writes_only_on(self._context.views, vm, spec, self._context.node)

    def _unfinished(self) -> str:
        """An emptied claim needs no proof of the next boot; worth a wait only while the store answers."""
        views, node = self._context.views, self._context.node
        if not views.cache.healthy:
            return ""
        mine = [vm for vm, hosts in self._hosts().items() if node in hosts]
        if mine:
            return f"the store still names this node as the owner of {', '.join(sorted(mine)[:4])}"
        if not (self._context.keeper.local or views.exists(keys.POWER_INTENT)):
            return "the shutdown is not in the store yet"
        flags = self.flags.unfinished() if self.flags is not None else ""
        return flags or self.ends.unfinished()


def _nothing() -> None:
    """Nobody else is there to be told."""


@contextlib.contextmanager
def _subscribed(keeper: OrderKeeper, listener: Callable[[], None]) -> Iterator[None]:
    undo = keeper.subscribe(listener)
    try:
        yield
    finally:
        undo()
