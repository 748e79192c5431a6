"""What runs on a node while it is master: placing, fencing, and raising the schema after an upgrade."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Set
from functools import partial

from reconciler.loops.fencing.facts import FencingInput
from reconciler.loops.fencing.master import Fencing, FencingContext
from reconciler.loops.fencing.osds import OsdWatch
from reconciler.loops.mastership.binding import Master
from reconciler.loops.membership.presence import Membership
from reconciler.loops.membership.schema import SchemaRule
from reconciler.loops.node_ports import NodePorts
from reconciler.loops.placement.context import MasterContext
from reconciler.loops.placement.input import DAEMON_STOPPED
from reconciler.loops.store.events import EventRecorder
from reconciler.loops.store.views import Views
from reconciler.loops.store.whereabouts import Whereabouts
from reconciler.loops.store.writer import Writer
from reconciler.planning.membership.liveness import Standing, judge
from reconciler.resources.errors import StoreError
from reconciler.resources.records import Epoch

log = logging.getLogger(__name__)

SCHEMA_PAUSE = 10.0
"""Seconds between a master's looks whether the store's schema can be raised."""


def standings(ports: NodePorts, membership: Membership) -> Mapping[str, Standing]:
    """Every member, as this node hears it."""
    me = ports.entry.host.node
    return {sight.name: judge(me, sight, ports.timers).standing for sight in membership.sights()}


def absence(ports: NodePorts, membership: Membership, node: str) -> str:
    """Why a node takes no work because of what is heard of it, or nothing."""
    standing = standings(ports, membership).get(node)
    if standing is None:
        return "is not a member of the cluster"
    if standing is Standing.STOPPED:  # after a boot its shutdown is over, and its frozen VMs still wait
        return "has booted, and is not heard yet" if membership.booted_anew(node) else DAEMON_STOPPED
    return "" if standing is Standing.READY else f"is {standing.value.lower()}"


async def run_master(
    ports: NodePorts,
    views: Views,
    writer: Writer,
    events: EventRecorder,
    membership: Membership,
    schema: SchemaRule,
    osds: OsdWatch | None,
    whereabouts: Whereabouts,
    epoch: Epoch,
) -> None:
    """The master's work while `epoch` is held: placing, and raising the schema after an upgrade."""
    master = Master(
        MasterContext(
            node=ports.entry.host.node,
            epoch=epoch,
            clock=ports.clock,
            views=views,
            writer=writer,
            event=events.record,
            absent=lambda node: absence(ports, membership, node),
            reached=ports.reached,
            whereabouts=whereabouts,
        )
    )

    async def watch() -> None:
        before = standings(ports, membership)
        while True:
            await asyncio.sleep(ports.timers.mesh_heartbeat)
            now = standings(ports, membership)
            if now != before:
                master.look_again()
            before = now

    undo = ports.keeper.subscribe(master.look_again)
    async with asyncio.TaskGroup() as group:
        beside = [group.create_task(watch()), group.create_task(_raise_schema(schema, membership))]
        if ports.fencers is not None:
            fencing = _fencing(ports, views, writer, events, membership, osds, epoch)
            beside.append(group.create_task(fencing.run()))
        try:
            await master.run()
        finally:
            undo()
            for task in beside:
                task.cancel()


def _fencing(
    ports: NodePorts,
    views: Views,
    writer: Writer,
    events: EventRecorder,
    membership: Membership,
    osds: OsdWatch | None,
    epoch: Epoch,
) -> Fencing:
    given = FencingInput(
        node=ports.entry.host.node,
        views=views,
        membership=membership,
        timers=ports.timers,
        fencers=ports.fencers or tuple,
        policy=lambda: views.cluster_spec().fencing,
        pools=ports.ceph_pools,
        switched_off=partial(switched_off, osds),
    )
    return Fencing(
        FencingContext(
            epoch=epoch,
            clock=ports.clock,
            ids=ports.ids,
            views=views,
            writer=writer,
            event=events.record,
            input=given,
            reached=ports.reached,
        )
    )


def switched_off(osds: OsdWatch | None) -> Set[str]:
    """The nodes whose hosts a fence agent has switched off in a stall of the store."""
    return osds.powered_off if osds is not None else frozenset()


async def _raise_schema(schema: SchemaRule, membership: Membership) -> None:
    while True:
        try:
            await schema.raise_for(membership.members())
        except StoreError as error:
            log.info("schema: %s", error)
        await asyncio.sleep(SCHEMA_PAUSE)
