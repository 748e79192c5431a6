"""What each node has in its own pools of the images that no record knows (planning/disks/own_pools.py): the
loop that says it, and the wait for the others' word before an image is made."""

from __future__ import annotations

import asyncio
import contextlib
import logging

from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.homes import homes_of, own_images, unmade_of
from reconciler.planning.disks.own_pools import Place, holders, refuse_second
from reconciler.planning.disks.questions import Old
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError, DiskError, ImageInvalid, StoreError
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import Member
from reconciler.resources.places import OwnImages, where
from reconciler.resources.records import Session, dump
from reconciler.resources.virtualmachine import Disk

log = logging.getLogger(__name__)

RESYNC = 15.0
SETTLE = 0.02
"""Seconds to gather changes before a look."""
PATIENCE = 10.0
"""Seconds until a node that is heard and does not answer is passed over, like a pool that is away: an older
release never does."""


def _own(context: NodeContext) -> list[str]:
    """The pools of which each node has its own; none where there is no other node."""
    return context.pools.own() if context.views.cache.prefix(keys.MEMBERS)[1:] else []


def _asked(context: NodeContext, name: str, own: list[str]) -> set[Place]:
    vm = context.views.vm(name) if own else None
    return {it for disk in unmade_of(context.views, name, vm) for it in disk.asked(own)} if vm else set()


class OwnPools:
    """Says which of them this node has, and of a VM that is bound also which it has not."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._changed = asyncio.Event()
        self._looking = asyncio.Lock()

    async def run(self) -> None:
        """For ever, also on a frozen node: the others would pass it over."""
        unsubscribe = self._context.views.cache.subscribe(self._note)
        try:
            while True:
                self._changed.clear()
                pause = RESYNC
                try:
                    await self.step()
                except StoreError as error:
                    log.info("what is in this node's own pools waits for the store: %s", error)
                    pause = 1.0
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(pause):
                        await self._changed.wait()
                    await asyncio.sleep(SETTLE)
        finally:
            unsubscribe()

    def _note(self, changed: frozenset[str]) -> None:
        if any(key.startswith((keys.BINDINGS, keys.SPECS, keys.MEMBERS)) for key in changed):
            self._changed.set()

    async def step(self) -> None:
        """One look. Raises StoreError."""
        async with self._looking:
            await self._look()

    async def _look(self) -> None:
        context, views, own = self._context, self._context.views, _own(self._context)
        key = keys.own_images(context.node)
        before = views.record(key, OwnImages) or OwnImages(session=context.session)
        images: dict[str, bool] = {}
        for name in views.names(Kind.VIRTUAL_MACHINE) if own else ():
            for place in sorted(_asked(context, name, own)):
                # What is there is said before the VM is to start: this node may be off by then.
                if (has := await self._has(*place)) or views.exists(keys.binding(name)):
                    images[where(*place)] = has
        after = OwnImages(session=context.session, images=images)
        if after != before and (images or before.images):
            await context.writer.commit(
                puts={key: dump(after)}, guards=(keys.SCHEMA, keys.session(context.node))
            )

    async def _has(self, pool: str, image: str) -> bool:
        """A pool that is away is passed over: many are there on some nodes only."""
        backend, timeout = self._context.pools.all().get(pool), self._context.deadlines.disk
        try:
            return backend is not None and await backend.inspect(image, timeout=timeout) is not None
        except DiskError as error:
            log.info("whether pool %s has an image %s is not known: %s", pool, image, error.message)
            return isinstance(error, ImageInvalid)


class Answers:
    """The nodes' word, for who is about to make an image."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._mute: set[tuple[str, int]] = set()
        """Nodes and their sessions that were waited for in vain."""

    async def wait(self, name: str) -> None:
        """Until all that are heard have looked for the images of that VM. Raises ConflictError when it is
        to start elsewhere for that: the master sees the same."""
        context, views = self._context, self._context.views
        changed = asyncio.Event()
        with contextlib.ExitStack() as stack, contextlib.suppress(TimeoutError):
            stack.callback(views.cache.subscribe(lambda _: changed.set()))
            async with asyncio.timeout(PATIENCE):
                while awaited := self._awaited(name):
                    changed.clear()
                    await changed.wait()
        for node, _ in sorted(awaited):
            log.warning("vm %s: node %s does not say which images it has, and is passed over", name, node)
        self._mute |= awaited
        vm, claim = views.vm(name), views.claim(name)
        homes = homes_of(views, name, vm) if vm is not None and not (claim and claim.node) else ()
        if homes and context.node not in homes:
            raise ConflictError(f"a disk image is on {' and '.join(homes)} only")

    def _awaited(self, name: str) -> set[tuple[str, int]]:
        context, views = self._context, self._context.views
        asked = {where(*place) for place in _asked(context, name, _own(context))}
        if not asked or context.whereabouts is None or not views.exists(keys.binding(name)):
            return set()
        nodes, said, found = context.whereabouts.nodes(), own_images(views), set()
        for node in nodes.heard & nodes.members:
            begun, own = views.record(keys.session(node), Session), said.get(node)
            session = begun.session if begun is not None else 0
            if own is not None and own.session == session:
                self._mute.discard((node, session))
                if asked <= own.images.keys():
                    continue
            found.add((node, session))
        return found - self._mute


def on_other_nodes(context: NodeContext, pool: str, image: str) -> list[Old]:
    """Images of the same name in other pools."""
    return [
        Old(whose=f"of the same name, on node {node}", pool=other, image=image)
        for other in context.pools.own()
        for node in _having(context, (other, image))
        if other != pool
    ]


def _having(context: NodeContext, place: Place) -> list[str]:
    """The other nodes that have said so, deleted ones too: such a host may come back under another name."""
    said = context.views.records(keys.OWN_IMAGES, OwnImages)
    return [node for node in holders(said, place) if node != context.node]


def refuse_second_of(context: NodeContext, vm: str, disk: Disk, pool: str, image: str) -> None:
    """Raises DiskInQuestion when another node has, or may have, what this one is about to make."""
    if pool in context.pools.own():
        silent = context.whereabouts.never_heard(vm) if context.whereabouts is not None else ()
        members = context.views.records(keys.MEMBERS, Member)
        refuse_second(disk, where(pool, image), _having(context, (pool, image)), silent, members)
