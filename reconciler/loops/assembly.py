"""A whole node, put together from its ports: the daemon and the simulation run the very same loops.

No decisions here: what a loop needs is named, and who is told of what.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial

from reconciler.loops.adoption.adopting import Adoptions
from reconciler.loops.adoption.inventories import Inventories
from reconciler.loops.backups.desk import BackupDesk
from reconciler.loops.backups.overdue import OverdueWatch
from reconciler.loops.backups.scheduled import ScheduledBackups
from reconciler.loops.disks.access.unlocking import DiskLocks
from reconciler.loops.disks.asking.own_pools import OwnPools
from reconciler.loops.disks.keeping import DiskKeeping
from reconciler.loops.fencing.confirmations import Confirmations
from reconciler.loops.fencing.isolation import Hold, Isolation, IsolationContext
from reconciler.loops.fencing.osds import OsdContext, OsdWatch
from reconciler.loops.fencing.rejoin import Rejoin, RejoinContext
from reconciler.loops.fencing.watchdog_proof import WatchdogFencer, facts_of
from reconciler.loops.guests.agent import Agent
from reconciler.loops.guests.node_status import NodeReporter
from reconciler.loops.host.context import NodeContext
from reconciler.loops.host.pools import Pools
from reconciler.loops.host.supervisor import Life
from reconciler.loops.logs.alarms import AlarmContext, NodeAlarms
from reconciler.loops.manifests.stopped import StoppedVms
from reconciler.loops.manifests.sync import ManifestSync, SyncPorts
from reconciler.loops.mastership.mastership import run_master, switched_off
from reconciler.loops.membership.elector import Elector, ElectorContext
from reconciler.loops.membership.own_clients import OwnClients
from reconciler.loops.membership.presence import Membership, MembershipContext
from reconciler.loops.membership.schema import SchemaRule
from reconciler.loops.membership.session import Begun
from reconciler.loops.node_ports import NodePorts
from reconciler.loops.power.departure import Departure, DepartureContext
from reconciler.loops.power.node import NodePower, NodePowerContext
from reconciler.loops.snapshots.desk import SnapshotDesk
from reconciler.loops.snapshots.schedules import ScheduledSnapshots, Schedules
from reconciler.loops.status.status_tree import StatusTreeLoop
from reconciler.loops.store.cache import StoreCache
from reconciler.loops.store.events import EventRecorder
from reconciler.loops.store.views import Views
from reconciler.loops.store.whereabouts import Whereabouts
from reconciler.loops.store.writer import Writer
from reconciler.planning.fencing.confirming import Witness
from reconciler.planning.membership.liveness import heard
from reconciler.ports.controller import Controller
from reconciler.resources import keys
from reconciler.resources.crosscheck import KnownObjects
from reconciler.resources.errors import StoreError
from reconciler.resources.kinds import Kind
from reconciler.resources.records import EventType

log = logging.getLogger(__name__)

LOOK_AGAIN = 1.0
"""Seconds between the beginnings of two looks at a store that does not answer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """The loops of one node, made and not yet running."""

    name: str
    ports: NodePorts
    begun: Begun
    cache: StoreCache
    views: Views
    writer: Writer
    events: EventRecorder
    pools: Pools
    locks: DiskLocks
    snapshots: SnapshotDesk
    backups: BackupDesk
    schedules: tuple[Schedules, Schedules]
    disks: DiskKeeping
    own_pools: OwnPools
    adoptions: Adoptions
    agent: Agent
    reporter: NodeReporter
    manifests: ManifestSync
    stopped: StoppedVms
    membership: Membership
    elector: Elector
    rejoin: Rejoin
    confirmations: Confirmations
    departure: Departure
    clients: OwnClients
    isolation: Isolation
    schema: SchemaRule
    osds: OsdWatch | None
    power: NodePower
    inventories: Inventories
    doubt: Callable[[], str]
    frozen: Callable[[], str]

    def loops(self) -> Mapping[str, Life]:
        """What is to run for ever, by name. A frozen node takes part in nothing, but can be looked at."""
        found: dict[str, Life] = {
            "store": partial(follow, self.cache),
            "agent": self.agent.run,
            "node": self.reporter.run,
            "events": self.events.run,
            "status": StatusTreeLoop(self.cache, self.ports.status, self.ports.clock).run,
            "heartbeats": self.membership.run_heart,
            "inventory": self.inventories.run,
            "own pools": self.own_pools.run,
        }
        for name, controller in self.ports.controllers.items():
            found[f"controller {name}"] = partial(hold_open, controller)
        if self.ports.transport is not None:
            found["mesh"] = self.ports.transport.run
        if self.ports.leases is not None:
            found["leases"] = self.membership.run_leases
        if self.ports.watchdog is not None and not self.doubt():  # a lease in the wrong store feeds nothing
            found["watchdog"] = partial(self.ports.watchdog.run, lambda: self.membership.renewed_at)
        found |= self.power.loops(frozen=bool(self.frozen()))
        if not self.frozen():
            if self.ports.leases is not None:
                found["isolation"] = self.isolation.run
            found["return"] = self.rejoin.run
            found["departure"] = self.departure.run
            found["locks"] = self.locks.run
            found["disks"] = self.disks.run
            found["snapshots"] = self.snapshots.run
            found["snapshot schedules"] = self.schedules[0].run
            found["backup schedules"] = self.schedules[1].run
            found["manifests"] = self._follow_manifests
            found["stopped"] = self.stopped.run
            found["election"] = self.elector.run
            found["clients"] = self.clients.run
            found["alarms"] = self._alarms().run
            found["overdue backups"] = OverdueWatch(
                self.name, self.views, self.writer, self.ports.clock, self.events.record
            ).run
            if self.osds is not None:
                found["osds"] = self.osds.run
        return found

    async def leave(self, stop: Callable[[], Awaitable[None]]) -> None:
        """The clean end of a daemon whose session stands; guests go on. `stop()` ends the loops."""
        if self.ports.watchdog is not None:
            await self.ports.watchdog.retire(self.clients.confirm)  # the copy of the store is still followed
        await stop()
        with contextlib.suppress(StoreError):
            await self.events.flush()
        with contextlib.suppress(StoreError):
            await self.membership.say_goodbye()

    def _alarms(self) -> NodeAlarms:
        return NodeAlarms(
            AlarmContext(
                node=self.name,
                clock=self.ports.clock,
                views=self.views,
                writer=self.writer,
                membership=self.membership,
                timers=self.ports.timers,
                event=self.events.record,
                fences=self.ports.fencers is not None,
            )
        )

    async def _follow_manifests(self) -> None:
        await self.stopped.begin()
        await self.manifests.run()


def assemble(
    ports: NodePorts, begun: Begun, cache: StoreCache, writer: Writer, doubt: Callable[[], str]
) -> Node:
    """Put the node together. `doubt`: why the store is not to be trusted, or nothing."""
    name, views = ports.entry.host.node, Views(cache, ports.keeper.off, ports.keeper.halted)
    events = EventRecorder(name, cache, writer, ports.clock)
    writer.guard(keys.SCHEMA, begun.schema_revision)
    writer.guard(keys.session(name), begun.session_revision)
    schema = SchemaRule(views, writer, ports.entry.member.schemas)
    schema.follow()

    def frozen() -> str:
        return doubt() or schema.problem

    bare = _node_context(ports, begun, views, writer, events, frozen)
    power = _power(ports, bare)
    membership = Membership(_membership_context(ports, begun, views, power))
    power.attach(membership)
    if (fencers := ports.fencers) is not None:
        waiting = WatchdogFencer(partial(facts_of, views, membership), ports.clock)
        ports = replace(ports, fencers=lambda: (*fencers(), waiting))
    armed = ports.watchdog.armed if ports.watchdog is not None else lambda: None
    writer.committed = membership.wake
    hold = Hold()
    manifests = _manifests(ports, views, writer, events, frozen)
    own_pools = OwnPools(bare)
    inventories = Inventories(bare, manifests.taken, own_pools)
    whereabouts = Whereabouts(
        views,
        name,
        heard=partial(_answering, ports, membership),
        opening=lambda: inventories.opening,
        shared=bare.pools.seen_by_all,
    )
    context = replace(
        bare,
        whereabouts=whereabouts,
        cut_short=power.down.cut_short,
        after_shutdown=ports.keeper.has_obeyed,
        held=lambda: hold.reason,
        shut_down=power.down.words_for,
        departs=lambda vm: power.departs() or departure.departs(vm),
    )
    agent = Agent(context)
    power.changed = agent.look_again
    departure = Departure(
        DepartureContext(
            node=name,
            boot_id=ports.entry.host.boot_id,
            clock=ports.clock,
            views=views,
            writer=writer,
            look_again=agent.look_again,
        )
    )
    rejoin = _rejoin(ports, begun, views, writer, membership, agent, hold)
    isolation = _isolation(ports, context, membership, agent, hold, rejoin, power)

    def problems() -> tuple[str, ...]:
        return tuple(why for why in (frozen(), rejoin.barred) if why)

    osds = _osds(ports, views, membership, events)
    mastership = partial(run_master, ports, views, writer, events, membership, schema, osds, whereabouts)
    elector = Elector(
        ElectorContext(
            node=name,
            clock=ports.clock,
            views=views,
            writer=writer,
            membership=membership,
            timers=ports.timers,
            problems=problems,
            run_master=mastership,
            elected=lambda reason, words: events.record(EventType.NORMAL, Kind.NODE, name, reason, words),
            switched_off=partial(switched_off, osds),
        )
    )
    snapshots = SnapshotDesk(context, agent.turns)
    backups = BackupDesk(context, snapshots, ports.backups)

    def witness() -> Witness:
        return Witness(me=name, sights=membership.sights(), ran_for=membership.ran_for())

    return Node(
        name=name,
        ports=ports,
        begun=begun,
        cache=cache,
        views=views,
        writer=writer,
        events=events,
        pools=context.pools,
        locks=DiskLocks(context),
        snapshots=snapshots,
        backups=backups,
        schedules=(
            Schedules(context, ScheduledSnapshots(context, snapshots)),
            Schedules(context, ScheduledBackups(context, backups)),
        ),
        disks=DiskKeeping(context),
        own_pools=own_pools,
        adoptions=Adoptions(context, manifests),
        agent=agent,
        reporter=NodeReporter(context, agent, ports.facts),
        manifests=manifests,
        stopped=StoppedVms(views, writer, ports.clock, ports.stopped),
        membership=membership,
        elector=elector,
        rejoin=rejoin,
        confirmations=Confirmations(views, writer, ports.clock, ports.timers, witness, events.record),
        departure=departure,
        clients=OwnClients(views, writer, name, begun, ports.ceph_clients, armed),
        isolation=isolation,
        schema=schema,
        osds=osds,
        power=power,
        inventories=inventories,
        doubt=doubt,
        frozen=frozen,
    )


def _answering(ports: NodePorts, membership: Membership) -> frozenset[str]:
    """The members whose heartbeats arrive, this node included."""
    found = (sight.name for sight in membership.others() if heard(sight, ports.timers))
    return frozenset({ports.entry.host.node, *found})


def _osds(ports: NodePorts, views: Views, membership: Membership, events: EventRecorder) -> OsdWatch | None:
    if ports.osds is None:
        return None
    return OsdWatch(
        OsdContext(
            node=ports.entry.host.node,
            clock=ports.clock,
            views=views,
            membership=membership,
            timers=ports.timers,
            osds=ports.osds,
            fencers=ports.fencers or tuple,
            policy=lambda: views.cluster_spec().fencing,
            event=events.record,
        )
    )


def _isolation(
    ports: NodePorts,
    context: NodeContext,
    membership: Membership,
    agent: Agent,
    hold: Hold,
    rejoin: Rejoin,
    power: NodePower,
) -> Isolation:
    return Isolation(
        IsolationContext(
            node=context.node,
            cluster_uid=context.cluster_uid,
            session=context.session,
            clock=ports.clock,
            views=context.views,
            membership=membership,
            timers=ports.timers,
            controllers=ports.controllers,
            hold=hold,
            event=context.event,
            unsay_empty=rejoin.unsay_empty,
            look_again=agent.look_again,
            owns=context.owns,
            shut_out=ports.shut_out,
            goes_alone=power.down.goes_alone,
        )
    )


def _rejoin(
    ports: NodePorts,
    begun: Begun,
    views: Views,
    writer: Writer,
    membership: Membership,
    agent: Agent,
    hold: Hold,
) -> Rejoin:
    host = ports.entry.host
    return Rejoin(
        RejoinContext(
            node=host.node,
            session=begun.session,
            boot_id=host.boot_id,
            machine_id=host.machine_id,
            clock=ports.clock,
            views=views,
            writer=writer,
            bearing=membership.bearing,
            empty=agent.empty,
            left=lambda: agent.left,
            begin_anew=ports.begin_anew,
            shut_out=ports.shut_out,
            ending=lambda: hold.ending,
        )
    )


def _power(ports: NodePorts, context: NodeContext) -> NodePower:
    return NodePower(
        NodePowerContext(
            node=context.node,
            owns=context.surely_owns,
            clock=ports.clock,
            ids=ports.ids,
            keeper=ports.keeper,
            controllers=ports.controllers,
            views=context.views,
            writer=context.writer,
            event=context.event,
            timers=ports.timers,
            switch=ports.switch,
            flags=ports.flags,
        )
    )


def _membership_context(ports: NodePorts, begun: Begun, views: Views, power: NodePower) -> MembershipContext:
    return MembershipContext(
        node=ports.entry.host.node,
        boot_id=ports.entry.host.boot_id,
        session=begun.session,
        version=ports.facts.version,
        schemas=ports.entry.member.schemas,
        clock=ports.clock,
        views=views,
        timers=ports.timers,
        transport=ports.transport,
        leases=ports.leases,
        health=lambda: power.health(ports.health()),
        power=power.word,
        hear_power=power.hear,
    )


def _node_context(
    ports: NodePorts,
    begun: Begun,
    views: Views,
    writer: Writer,
    events: EventRecorder,
    frozen: Callable[[], str],
) -> NodeContext:
    return NodeContext(
        node=ports.entry.host.node,
        cluster_uid=begun.cluster.uid,
        machine_id=ports.entry.host.machine_id,
        boot_id=ports.entry.host.boot_id,
        session=begun.session,
        clock=ports.clock,
        ids=ports.ids,
        views=views,
        writer=writer,
        controllers=ports.controllers,
        pools=Pools(views, ports.make_backend, ports.pools),
        event=events.record,
        frozen=frozen,
        deadlines=ports.deadlines,
        past=ports.past,
    )


def _manifests(
    ports: NodePorts, views: Views, writer: Writer, events: EventRecorder, frozen: Callable[[], str]
) -> ManifestSync:
    names = {
        Kind.STORAGE_POOL: frozenset(ports.pools),
        Kind.NODE: frozenset({ports.entry.host.node}),
    }
    return ManifestSync(
        SyncPorts(
            directory=ports.directory,
            bases=ports.bases,
            views=views,
            writer=writer,
            clock=ports.clock,
            ids=ports.ids,
            parse=ports.parse,
            builtin=KnownObjects(names=names, controllers=frozenset(ports.controllers)),
            node=ports.entry.host.node,
            # By the epoch, which wakes this loop, and not by the elector, which looks at it a moment later.
            is_master=lambda: views.leads(ports.entry.host.node),
            event=events.record,
            accepted=bool(ports.past.doubt),
            frozen=frozen,
        )
    )


async def follow(cache: StoreCache) -> None:
    """Keep the copy of the store fresh; one line in the log when that fails, and one when it works again.

    A look that waited for the store in vain is made again at once: what is under way when a stall ends is
    answered by its end.
    """
    failing, clock = False, asyncio.get_running_loop().time
    while True:
        began = clock()
        try:
            await cache.step(10.0)
        except StoreError as error:
            if not failing:
                log.warning("store: %s; trying again", error)
            failing = True
            await asyncio.sleep(max(0.05, LOOK_AGAIN - (clock() - began)))
        if failing and cache.healthy:
            log.info("store: it answers again")
            failing = False


async def hold_open(controller: Controller) -> None:
    """Open a controller and keep it; it reconnects by itself."""
    await controller.open()
    await asyncio.Event().wait()
