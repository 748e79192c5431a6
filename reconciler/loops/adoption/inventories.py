"""Says in the store what runs on this node without a record of it, and answers who asks.

Invariant (SAFETY rule 24): what is written speaks for this machine, and counts from the revision on that was
known before the hypervisors were looked at. Nothing is written while nothing is asked and nothing changes: in
a cluster at rest every domain has its claim.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace

from reconciler.loops.adoption.old_requests import drop_old_requests
from reconciler.loops.disks.asking.own_pools import OwnPools
from reconciler.loops.disks.identities import files_of_pools
from reconciler.loops.disks.layers import record_layers
from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.whereabouts import Whereabouts, known_vms, of_older_store, outdated
from reconciler.loops.store.writer import conflicts
from reconciler.planning.guests.known_nodes import said_off
from reconciler.planning.guests.whereabouts import asks, is_given_up, untold
from reconciler.planning.migration.steps import hosts_of
from reconciler.ports.controller import Adopter, Controller
from reconciler.resources import keys
from reconciler.resources.domains import DomainPhase, ExitReason, Gone, Observed, PauseReason
from reconciler.resources.errors import ControllerUnavailable, DiskError, NotFound, StoreError
from reconciler.resources.inventories import LEARNT, Departed, Inventory, Learning, Stray
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import Member
from reconciler.resources.records import Claim, EventType, dump

log = logging.getLogger(__name__)

RESYNC = 60.0
AGAIN = 2.0
"""Seconds until a hypervisor or a store that did not answer is asked again."""
SETTLE = 0.05
"""Seconds to gather changes before a look."""
FOR_MANIFESTS = 30.0
"""Seconds that an accepted store waits for this node's manifests: the directory may be away."""


class Inventories:
    """`run` for ever, also on a frozen node: the others may learn from it. `manifests()` returns once the
    store has what is newer in this node's directory."""

    def __init__(self, context: NodeContext, manifests: Callable[[], Awaitable[None]], own: OwnPools) -> None:
        self._context = context
        self._own = own
        self._manifests = manifests
        self._patience = context.clock.monotonic() + FOR_MANIFESTS
        self._changed = asyncio.Event()
        self._doubt = context.past.doubt
        self._others = Whereabouts(context.views, context.node)

    @property
    def opening(self) -> str:
        """Why nothing may be done yet: the round that this node asks for is not in the store."""
        return f"the store is accepted: {self._doubt}" if self._doubt else ""

    @property
    def all_marked(self) -> bool:
        """Whether this daemon has looked, and no guest without a record has an earlier cluster's mark."""
        context, said = self._context, self._said()
        looked = said.session == context.session and said.revision > 0
        return looked and all(stray.cluster_uid == context.cluster_uid for stray in said.strays)

    async def run(self) -> None:
        """Look when something may have changed, and now and then."""
        unsubscribe = self._context.views.cache.subscribe(self._note)
        try:
            async with asyncio.TaskGroup() as group:
                for controller in self._context.controllers.values():
                    group.create_task(self._listen(controller))
                await self._look_on()
        finally:
            unsubscribe()

    async def _look_on(self) -> None:
        while True:
            self._changed.clear()
            try:
                await self.step()
                pause = RESYNC
            except (StoreError, ControllerUnavailable) as error:
                log.info("inventory: %s; trying again", error)
                pause = AGAIN
            try:
                async with asyncio.timeout(pause):
                    await self._changed.wait()
                await asyncio.sleep(SETTLE)
            except TimeoutError:
                continue

    async def _listen(self, controller: Controller) -> None:
        async for event in controller.lifecycle.events():
            if not event.name or not self._claimed_here(self._context.views.claim(event.name)):
                self._changed.set()

    def _note(self, changed: frozenset[str]) -> None:
        named = self._said().names
        for key in changed:
            name = key.removeprefix(keys.CLAIMS)
            asked = key.startswith(keys.CLAIMS) and (name in named or asks(self._context.views.claim(name)))
            sought = key.startswith((keys.INVENTORIES, keys.INTENTS)) and self._sought()
            # A takeover writes this node's too, from a copy that may be behind.
            if asked or sought or key in (LEARNT, keys.inventory(self._context.node)):
                self._changed.set()
                return

    def _sought(self) -> list[Departed]:
        """The strays that any node has lost."""
        said = self._context.views.records(keys.INVENTORIES, Inventory).values()
        return [guest for inventory in said for guest in inventory.left]

    def _said(self) -> Inventory:
        context = self._context
        known = context.views.record(keys.inventory(context.node), Inventory)
        return known or Inventory(machine="", session=0)

    def _claimed_here(self, claim: Claim | None) -> bool:
        return claim is not None and self._context.node in hosts_of(claim)

    async def step(self) -> None:
        """One look. Raises StoreError, ControllerUnavailable."""
        context = self._context
        await self._begin()
        revision, before = context.views.cache.revision, self._said()
        strays = await self._strays(before)
        left = await self._left(before, strays, revision)
        after = Inventory(
            machine=context.machine_id,
            session=context.session,
            strays=strays,
            departed=self._departed(before),
            left=left,
        )
        same = replace(before, at="", revision=0) == after
        if not same or self._is_asked(before):
            await record_layers(context)
            if before.revision <= self._round():
                await self._own.step()  # first: with its answer this node is not waited for any more
            await self._write(replace(after, revision=revision))

    async def _write(self, inventory: Inventory) -> None:
        context = self._context
        await context.writer.commit(
            puts={keys.inventory(context.node): dump(replace(inventory, at=context.clock.wall()))},
            guards=(keys.SCHEMA, keys.session(context.node)),
        )

    async def _begin(self) -> None:
        """Have all nodes say what runs on them, once, when this node's store was accepted; and say that it is
        the known one, of a store that was in use before anybody asked."""
        context, cache = self._context, self._context.views.cache
        now, joined = context.clock.wall(), dict[str, Member]()
        if self._doubt:
            await self._await_manifests()
            if not await drop_old_requests(context):
                self._changed.set()
                return
            nodes = self._others.nodes()
            asked = nodes.members.union(untold(nodes))
            # They came after the backup, and may run VMs. One that was waited for has been deleted since.
            joined = {name: it for name, it in context.past.members.items() if name not in asked}
            learning = Learning(
                since=cache.revision,
                why=self._doubt,
                by=context.node,
                unheard=tuple(sorted({*asked, *joined})),
                vms=known_vms(context.views, *context.past.vms),
                said_off=said_off(context.views),
                clusters=context.past.knowing(context.views.earlier_clusters()).clusters,
            )
        elif context.past.known and not context.views.exists(LEARNT):
            learning = Learning(why="it was in use before", by=context.node, done=now)
        else:
            return
        result = await context.writer.commit(
            compares={LEARNT: cache.revision_of(LEARNT)} | {keys.member(name): 0 for name in joined},
            puts={LEARNT: dump(learning)} | {keys.member(name): dump(it) for name, it in joined.items()},
            guards=(keys.SCHEMA, keys.session(context.node)),
        )
        if conflicts(result):
            self._changed.set()
        elif self._doubt:
            self._doubt = ""
            words = (
                "the store was accepted; nothing is started or ended until all nodes have said what they run"
            )
            log.warning("%s", words)
            context.event(EventType.WARNING, Kind.CLUSTER, "cluster", "Learning", words)

    async def _await_manifests(self) -> None:
        """Or guests would be ended, moved and started by texts that have long been changed."""
        try:
            async with asyncio.timeout(self._patience - self._context.clock.monotonic()):
                await self._manifests()
        except TimeoutError:
            words = "the manifests of this node could not be read in time: the texts in the store count"
            log.warning("%s", words)
            self._context.event(EventType.WARNING, Kind.NODE, self._context.node, "ManifestsNotRead", words)

    def _round(self) -> int:
        """The revision after which all nodes are to have looked."""
        return self._context.views.learning().since

    def _is_asked(self, before: Inventory) -> bool:
        views = self._context.views
        if before.revision <= self._round():
            return True
        if any(guest.revision > before.revision for guest in self._sought()):
            return True
        names = (item.key.removeprefix(keys.CLAIMS) for item in views.cache.prefix(keys.CLAIMS))
        return any(
            asks(views.claim(name)) and views.cache.revision_of(keys.claim(name)) > before.revision
            for name in names
        )

    async def _strays(self, before: Inventory) -> tuple[Stray, ...]:
        """Every domain of vcl's that this node has no claim of, or one of an older store that lacks some of
        its files. Raises ControllerUnavailable."""
        context = self._context
        known = {(stray.name, stray.uid): stray for stray in before.strays}
        found: dict[str, Stray] = {}
        for _, controller in sorted(context.controllers.items()):
            for domain in await controller.lifecycle.inventory(timeout=context.deadlines.observe):
                never_ran = domain.pause_reason is PauseReason.STARTING
                if never_ran or not context.owns(domain):
                    continue
                claim, same = context.views.claim(domain.name), known.get((domain.name, domain.uid))
                if claim is None or not self._claimed_here(claim) or claim.uid != domain.uid:
                    found[domain.name] = await self._stray(controller, domain, same)
                elif same is not None or outdated(context.views, domain.name):
                    stray = await self._stray(controller, domain, same)
                    if await self._lacks(claim, stray.images):
                        found[domain.name] = stray
        return tuple(found[name] for name in sorted(found))

    async def _lacks(self, claim: Claim, paths: tuple[str, ...]) -> bool:
        """Whether one of these is a file of a pool that the claim may not hold."""
        try:
            files = await files_of_pools(self._context, paths)
        except DiskError as error:
            log.info("inventory: whether the files of a guest are held is not known: %s", error)
            return True
        return not files <= set(claim.disks)

    async def _stray(self, controller: Controller, domain: Observed, before: Stray | None) -> Stray:
        seen = None
        if isinstance(controller.lifecycle, Adopter):
            with contextlib.suppress(NotFound):  # it has just ended
                seen = await controller.lifecycle.stranger(
                    domain.name, timeout=self._context.deadlines.observe
                )
        return Stray(
            name=domain.name,
            uid=domain.uid,
            cluster_uid=domain.cluster_uid,
            node=domain.node,
            clients=domain.clients,
            images=seen.writable if seen is not None else (),
            since=before.since if before is not None else self._context.clock.wall(),
            runs=domain.phase is DomainPhase.RUNNING,
            paused=domain.pause_reason in (PauseReason.USER, PauseReason.IO_ERROR, PauseReason.ISOLATED),
        )

    async def _left(
        self, before: Inventory, strays: tuple[Stray, ...], revision: int
    ) -> tuple[Departed, ...]:
        """The strays that have gone to another host, or may have, until they are found or given up. What
        another node lists counts only after this one has written that it has lost it: or two nodes, between
        which it has moved, could each rely on the other's old word. Raises ControllerUnavailable."""
        views, here = self._context.views, {(stray.name, stray.uid) for stray in strays}
        found = [
            replace(guest, revision=guest.revision or revision)
            for guest in before.left
            if (guest.name, guest.uid) not in here and not self._is_listed(guest)
        ]
        for stray in before.strays:
            if (stray.name, stray.uid) not in here and await self._may_go_on(stray, before):
                word = views.intent(stray.name).reset_failures or ""
                found.append(Departed(name=stray.name, uid=stray.uid, word=word, images=stray.images))
        return tuple([guest for guest in found if not await self._is_settled(guest)])

    async def _may_go_on(self, stray: Stray, before: Inventory) -> bool:
        """An end without a reason counts under this daemon's eyes only: a host's own end leaves none."""
        ends = await self._ends(stray.name, stray.uid)
        vanished = ends == {ExitReason.UNKNOWN} and before.session == self._context.session
        return ExitReason.MIGRATED in ends or vanished

    async def _ends(self, name: str, uid: str) -> set[ExitReason | None]:
        """What the hypervisors say of a guest's end; None of one that has it."""
        context = self._context
        seen = [
            await controller.lifecycle.observe(name, uid=uid, timeout=context.deadlines.observe)
            for controller in context.controllers.values()
        ]
        return {each.exit if isinstance(each, Gone) else None for each in seen}

    def _is_listed(self, guest: Departed) -> bool:
        return any(stray.uid == guest.uid for stray in self._others.nodes().strays(guest.name).values())

    async def _is_settled(self, guest: Departed) -> bool:
        """Whether a node has claimed it in this store's own time, or a person has given it up. This node's
        own claim counts only with a domain: it may be the one that lacked the guest's files."""
        views, name = self._context.views, guest.name
        claim = views.claim(name)
        owner = claim.node if claim is not None and claim.uid == guest.uid else ""
        taken = bool(owner) and not of_older_store(views, keys.claim(name))
        if taken and owner == self._context.node:
            taken = None in await self._ends(name, guest.uid)
        return taken or is_given_up(guest, views.intent(name).reset_failures or "")

    def _departed(self, before: Inventory) -> tuple[Departed, ...]:
        """The VMs that a migration took away from the cluster's records, each with the last word of a person
        by then. Every node notes it, if none has: whichever is the first."""
        views, known = self._context.views, {each.name: each for each in before.departed}
        found = []
        for item in views.cache.prefix(keys.CLAIMS):
            name = item.key.removeprefix(keys.CLAIMS)
            claim = views.claim(name)
            if claim is None or claim.node or claim.exit != ExitReason.MIGRATED:
                continue
            noted = known.get(name)
            if noted is not None and noted.is_of(name, claim.uid, item.revision):
                found.append(noted)
            elif not self._noted(name, claim.uid, item.revision):
                word = views.intent(name).reset_failures or ""
                found.append(Departed(name=name, uid=claim.uid, word=word, revision=item.revision))
        return tuple(found)

    def _noted(self, name: str, uid: str, revision: int) -> bool:
        said = self._context.views.records(keys.INVENTORIES, Inventory).values()
        return any(d.is_of(name, uid, revision) for inventory in said for d in inventory.departed)
