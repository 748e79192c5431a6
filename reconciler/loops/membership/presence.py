"""What this node tells the others of itself, and hears of them: heartbeats on the mesh, leases in the store.

Both are hints. What was heard is kept and aged in observations.py; what it means is said in planning/.
Invariant: what another machine says under a node's name is no sign of life of that node (SAFETY rule 24).
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import count
from typing import Any

from reconciler.loops.membership.applicants import Applicants
from reconciler.loops.membership.heartbeats import read_heartbeat, send_heartbeat
from reconciler.loops.membership.observations import Observations
from reconciler.loops.store.views import Views
from reconciler.planning.fencing.judging import OWN_RENEWALS
from reconciler.planning.fencing.proofs import hearsay
from reconciler.planning.membership.liveness import (
    Sight,
    audible,
    mesh_peers,
    ordered,
    patience_with,
)
from reconciler.planning.membership.machines import Machine, machine_of
from reconciler.planning.timers import Timers
from reconciler.ports.clock import Clock
from reconciler.ports.leases import Leases
from reconciler.ports.transport import Link, LinkState, Message, Topic, Transport
from reconciler.resources import keys
from reconciler.resources.codec import encode
from reconciler.resources.errors import StoreError
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import Heartbeat, Member, NodeHealth, NodeLease
from reconciler.resources.records import Session, dump
from reconciler.resources.shutdowns import PowerWord

log = logging.getLogger(__name__)

LOOKS = 2
"""Looks at the leases for each renewal."""
HASTE = 0.25
"""Seconds between renewals, and between looks, while it matters who is still there."""
WAKE_PAUSE = 0.05
"""Seconds between two wake-ups at least: one tells of every commit before it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MembershipContext:
    """`health` and `power` are asked at every heartbeat and must be quick, as must `hear_power` be, which is
    told what each heartbeat says of shutdowns. No transport: nobody else is there to hear; no leases: nobody
    is there to look."""

    node: str
    boot_id: str
    session: int
    version: str
    schemas: tuple[int, int]
    clock: Clock
    views: Views
    timers: Timers
    transport: Transport | None
    leases: Leases | None
    health: Callable[[], NodeHealth]
    power: Callable[[], PowerWord] = PowerWord
    hear_power: Callable[[PowerWord], None] = lambda word: None


@dataclass(slots=True)
class Bearing:
    """What the elector, and of `empty` and `obstacle` the return, says of this node; it goes out with every
    heartbeat and lease."""

    eligible: bool = False
    reason: str = ""
    master: str = ""
    mastering: int | None = None
    successor: str | None = None
    empty: bool = False
    obstacle: str = ""


class Membership:
    """`run_heart` and `run_leases` for ever; `sights` at any time."""

    def __init__(self, context: MembershipContext) -> None:
        self.bearing = Bearing()
        self.renewed_at: float | None = None
        """When the last acknowledged renewal was sent."""
        self._context = context
        self._observations = Observations(context.timers)
        self._applicants = Applicants()
        self._strangers: dict[str, float] = {}
        self._machine_id = ""
        self._sequence = 0
        self._renewals = 0
        self._acknowledged: deque[float] = deque(maxlen=OWN_RENEWALS)
        self._woke_at = float("-inf")
        self._lease_lock = asyncio.Lock()
        self._members: tuple[int, dict[str, Member]] = (-1, {})
        self._listeners: list[Callable[[], None]] = []
        if context.transport is not None:
            context.transport.listen(self._heard)

    @property
    def leases_read_at(self) -> float | None:
        """When the last successful look at the leases began."""
        return self._observations.leases_read_at

    def members(self) -> Mapping[str, Member]:
        """Every configured node; rank and address of a Node manifest replace the configuration's."""
        cache = self._context.views.cache
        if self._members[0] != cache.revision:
            found = {}
            for item in cache.prefix(keys.MEMBERS):
                member = self._context.views.record(item.key, Member)
                if member is not None:
                    name = item.key.removeprefix(keys.MEMBERS)
                    found[name] = self._as_manifest_says(name, member)
            self._members = (cache.revision, found)
            self._applicants.look(found, self._context.clock.monotonic())
        return self._members[1]

    def sights(self) -> tuple[Sight, ...]:
        """Every member in the order of the hierarchy, as seen now."""
        return self._seen(ordered(self.members()))

    def others(self) -> tuple[Sight, ...]:
        """The same without this node itself."""
        return self._seen(name for name in ordered(self.members()) if name != self._context.node)

    def sight(self, name: str) -> Sight | None:
        """One member as seen now, or None when it is no member."""
        return next(iter(self._seen([name] if name in self.members() else ())), None)

    def booted_anew(self, name: str) -> bool:
        """Whether the store knows a later boot of the member's host than its lease does."""
        sight = self.sight(name)
        return bool(sight and sight.lease and sight.lease.boot_id != self._context.views.boot_id(name))

    def ran_for(self) -> float:
        """Seconds for which this daemon has run without a gap."""
        return self._observations.ran_for(self._context.clock.monotonic())

    def renewals_since_change(self, name: str) -> int:
        """Renewals of this node's own lease that were sent after the other's was last seen to change, and
        acknowledged; counted up to what a judge needs."""
        changed = self._observations.lease_changed_at(name)
        return sum(1 for sent in self._acknowledged if changed is not None and sent > changed)

    def is_urgent(self) -> bool:
        """Whether the store has to say soon who lives: a node has just fallen silent, or so has this one."""
        timers, now = self._context.timers, self._context.clock.monotonic()
        ages = (self._observations.heard(name, now) or 0.0 for name in self.members())
        return any(2 * timers.mesh_heartbeat < age < 2 * timers.lease_silent for age in ages)

    async def run_heart(self) -> None:
        """Send heartbeats for ever."""
        while True:
            self.beat()
            await asyncio.sleep(self._until_next_beat())

    async def run_leases(self) -> None:
        """Renew this node's lease and read all of them, the latter twice as often: what is seen late is
        found silent late. For ever."""
        if self._context.leases is None:
            await asyncio.Event().wait()
        usual, failing = self._context.timers.lease_renew / LOOKS, False
        for turn in count():
            began, urgent = self._context.clock.monotonic(), self.is_urgent()
            pause = min(usual, HASTE) if urgent else usual
            try:
                if urgent or turn % LOOKS == 0:
                    await self.renew()
                await self.look()
                failing = False
            except StoreError as error:
                if not failing:
                    log.info("lease: %s; trying again", error)
                failing = True
            spent = self._context.clock.monotonic() - began
            await asyncio.sleep(max(pause - spent, 0.05))

    def beat(self) -> None:
        """One heartbeat to every peer; also finds out whether this node was frozen meanwhile."""
        now = self._context.clock.monotonic()
        self._observations.tick(now)
        transport = self._context.transport
        if transport is None:
            return
        send_heartbeat(transport, self._context.node, self.members(), self._heartbeat())

    async def renew(self) -> None:
        """Write this node's lease. Raises StoreUnavailable."""
        leases = self._context.leases
        if leases is None:
            return
        async with self._lease_lock:
            self._renewals += 1
            sent = self._context.clock.monotonic()
            lease = self._lease(stopped=False)
            await leases.renew(lease.node, dump(lease), timeout=self._context.timers.store_deadline)
            self.renewed_at = sent
            self._acknowledged.append(sent)

    async def say_goodbye(self) -> None:
        """Mark the lease: this daemon ends in an orderly way and its guests run on. Raises
        StoreUnavailable."""
        leases = self._context.leases
        if leases is None:
            return
        self.bearing.mastering = None
        async with self._lease_lock:
            self._renewals += 1
            lease = self._lease(stopped=True)
            await leases.renew(lease.node, dump(lease), timeout=self._context.timers.store_deadline)

    async def look(self) -> None:
        """Read every lease. Raises StoreUnavailable."""
        leases = self._context.leases
        if leases is None:
            return
        began = self._context.clock.monotonic()
        found = await leases.read(timeout=self._context.timers.store_deadline)
        self._observations.look(found, began)
        self._announce()

    def wake(self, revision: int) -> None:
        """Tell the others that the store has changed; at most every few milliseconds."""
        now = self._context.clock.monotonic()
        transport = self._context.transport
        if transport is None or now - self._woke_at < WAKE_PAUSE:
            return
        self._woke_at = now
        message = Message(topic=Topic.WAKE, body={"revision": revision})
        for name in mesh_peers(self._context.node, self.members()):
            transport.send(name, message)

    def subscribe(self, listener: Callable[[], None]) -> Callable[[], None]:
        """Call `listener` when a member changed its mind about mastership, and after each look at the leases;
        returns the undo."""
        self._listeners.append(listener)
        return lambda: self._listeners.remove(listener)

    def _heard(self, name: str, message: Message) -> None:
        if message.topic is Topic.HEARTBEAT:
            heartbeat = read_heartbeat(name, message)
            if heartbeat is None:
                return
            self._context.views.cache.hint(heartbeat.revision)
            self._context.hear_power(heartbeat.power)
            if self._is_stranger(name, Machine(boot_id=heartbeat.boot_id, machine_id=heartbeat.machine_id)):
                self._strangers[name] = self._context.clock.monotonic()
                return
            self._strangers.pop(name, None)
            if self._observations.hear(name, heartbeat, self._context.clock.monotonic()):
                self._announce()
        elif message.topic is Topic.WAKE:
            revision = message.body.get("revision")
            if isinstance(revision, int):
                self._context.views.cache.hint(revision)

    def _is_stranger(self, name: str, speaker: Machine) -> bool:
        """Whether a machine that speaks as that node is another one than the store knows by the name."""
        session = self._context.views.record(keys.session(name), Session)
        member = self.members().get(name)
        applicant = member.applicant if member is not None else None
        waits = applicant is not None and applicant.node == name and applicant.boot_id == speaker.boot_id
        return waits or speaker.differs(machine_of(session))

    def _links(self) -> Mapping[str, Link]:
        return self._context.transport.links() if self._context.transport is not None else {}

    def _silence(self, link: Link, now: float) -> float | None:
        """Not counting what this daemon, or its host, has slept through."""
        return min(now - link.unanswered, self.ran_for()) if link.unanswered is not None else None

    def _until_next_beat(self) -> float:
        """The others are told at once when a node is not heard any more."""
        timers = self._context.timers
        due = [timers.mesh_heartbeat]
        for sight in self.others():
            patience = patience_with(sight, timers)
            if sight.unanswered and patience is not None and patience >= sight.unanswered:
                due.append(patience - sight.unanswered)
        return max(0.05, min(due))

    def _announce(self) -> None:
        for listener in list(self._listeners):
            listener()

    def _seen(self, names: Iterable[str]) -> tuple[Sight, ...]:
        now, members, links = self._context.clock.monotonic(), self.members(), self._links()
        return tuple(self._sight(name, members[name].rank, links.get(name), now) for name in names)

    def _sight(self, name: str, rank: int, link: Link | None, now: float) -> Sight:
        if name == self._context.node:
            return Sight(
                name=name,
                rank=rank,
                heard=0.0,
                heartbeat=self._own_heartbeat(),
                lease=self._lease(stopped=False),
            )
        lasts = now - link.since if link is not None else 0.0
        state = link.state if link is not None else None
        refused = lasts if state is LinkState.REFUSED else None
        connected = lasts if state is LinkState.CONNECTED else None
        if self._applicants.answers_at(name, self.members()[name].address, now):
            refused = None
        if now - self._strangers.get(name, float("-inf")) <= self._context.timers.mesh_silent:
            refused = connected = None
        unanswered = self._silence(link, now) if link is not None else None
        sight = self._observations.sight(name, rank, refused, now, connected, unanswered)
        applicant = self._applicants.of(name, now)
        return sight if applicant is None else replace(sight, applicant=applicant)

    def _as_manifest_says(self, name: str, member: Member) -> Member:
        record = self._context.views.spec_record(Kind.NODE, name)
        if record is None:
            return member
        rank, address = record.spec.get("rank"), record.spec.get("address")
        return replace(
            member,
            rank=rank if isinstance(rank, int) else member.rank,
            address=address if isinstance(address, str) and address else member.address,
        )

    def _heartbeat(self) -> Mapping[str, Any]:
        self._sequence += 1
        heard = {s.name: s.heartbeat for s in self.others() if audible(s, self._context.timers)}
        told = hearsay(filter(None, heard.values())) if self.bearing.empty else 0
        body: dict[str, Any] = encode(
            replace(self._own_heartbeat(), hears=tuple(sorted(heard)), hearsay=told)
        )
        return body

    def _own_heartbeat(self) -> Heartbeat:
        context = self._context
        epoch, health = context.views.epoch(), context.health()
        if self.bearing.obstacle:
            health = replace(health, problems=(*health.problems, self.bearing.obstacle))
        return Heartbeat(
            node=context.node,
            session=context.session,
            boot_id=context.boot_id,
            machine_id=self._own_machine(),
            sequence=self._sequence,
            version=context.version,
            schemas=context.schemas,
            eligible=self.bearing.eligible,
            reason=self.bearing.reason,
            epoch=epoch.epoch if epoch is not None else 0,
            master=self.bearing.master,
            revision=max(context.views.cache.revision, 0),
            empty=self.bearing.empty,
            pauses_after=context.timers.cut_off,
            power=context.power(),
            health=health,
        )

    def _own_machine(self) -> str:
        """The id of this host, as its daemon wrote it at the start: a later session may be another host's."""
        session = self._context.views.record(keys.session(self._context.node), Session)
        if session is not None and session.boot_id == self._context.boot_id:
            self._machine_id = session.machine_id
        return self._machine_id

    def _lease(self, *, stopped: bool) -> NodeLease:
        return NodeLease(
            node=self._context.node,
            boot_id=self._context.boot_id,
            session=self._context.session,
            renewals=self._renewals,
            mastering=self.bearing.mastering,
            successor=self.bearing.successor,
            stopped=stopped,
            machine_id=self._own_machine(),
        )
