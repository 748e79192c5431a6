"""The clients of network images: who may write to a VM's disks from this node, and who must not be there.

SAFETY rules 5, 7 and 8: a paused domain's clients are read before it may run; a claim is emptied only when
each recorded client neither watches nor locks, or is shut out by the storage; an image that somebody else
holds is not started on. Local files cost nothing here: their clients are processes, which the controller
knows.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from reconciler.loops.disks.access.client_records import known_of
from reconciler.loops.host.context import Held, NodeContext, VmState
from reconciler.planning.disks.unlocking import identified, way_past, whose
from reconciler.planning.guests.lifecycle import COMES_UP, is_of_earlier_run, never_ran
from reconciler.resources import keys
from reconciler.resources.domains import Observed
from reconciler.resources.errors import ControllerUnavailable, DiskError, ImageInUse, PoolUnavailable
from reconciler.resources.fencing import client_host
from reconciler.resources.images import Holder, RbdIdentity, is_network_client
from reconciler.resources.records import Claim, ClaimPhase, Session, Tombstone


class NetworkClients:
    """Asks the pools of this node. Every method raises PoolUnavailable while nothing is known."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context

    async def seen(
        self, observed: Observed, images: Iterable[str], claim: Claim | None, state: VmState
    ) -> Observed:
        """The domain with the network clients of its images (identities) among its `clients`.

        While it never ran they are read afresh; state.intruder then says who else has opened an image since
        it was looked at before the start, or that its own client does not come. Raises ControllerUnavailable
        while its own are not there yet.
        """
        state.intruder = ""
        if claim is not None and is_of_earlier_run(claim, observed):
            return observed
        plugging = claim.plugging.keys if claim is not None and claim.plugging is not None else ()
        wanted = [
            identity
            for identity in images
            if identity not in plugging and RbdIdentity.parse(identity) is not None
        ]
        if not wanted:
            return observed
        recorded = tuple(c for c in claim.clients if is_network_client(c)) if claim is not None else ()
        same = claim is not None and set(observed.clients) <= set(claim.clients)
        if recorded and same and claim is not None and claim.phase is ClaimPhase.RUNNING:
            return replace(observed, clients=(*observed.clients, *recorded))
        found = [await self._read(identity) for identity in sorted(wanted)]
        for held in found:
            if not held.holders:
                why = f"{observed.name} has not opened its image {held.identity} yet, as far as Ceph says"
                if not never_ran(observed) or state.age(observed, self._context.clock.monotonic()) < COMES_UP:
                    raise ControllerUnavailable(why)
                state.intruder = why
            if never_ran(observed) and len({holder.client for holder in held.holders}) > 1:
                state.intruder = self._story(held.identity, held.holders)
        # What has run may have a copy on another node, which must not be cut off with it.
        theirs = set() if never_ran(observed) else self._of_other_nodes()
        clients: set[str] = set()
        for held in found:
            every = {holder.client for holder in held.holders}
            clients |= {client for client in every if client_host(client) not in theirs} or every
        return replace(observed, clients=(*observed.clients, *sorted(clients)))

    async def sole(self, name: str, images: Iterable[str], addresses: Collection[str]) -> tuple[str, ...]:
        """The clients of images that the running domain `name` of this host has open, which must be all there
        are: one for each image, from one of `addresses` (none known: from anywhere).

        Raises ImageInUse when somebody else holds one, DiskError when nobody does.
        """
        found: set[str] = set()
        for identity in sorted(images):
            if RbdIdentity.parse(identity) is None:
                continue
            held = await self._read(identity)
            clients = sorted({holder.client for holder in held.holders})
            if not clients:
                raise DiskError(
                    f"it runs, and nobody has its image {identity} open, as far as Ceph says",
                    cure="if its host was fenced meanwhile, it cannot write any more, and has to start anew: "
                    f"`virsh destroy {name}`; else see whether the monitors in its XML are the StoragePool's",
                )
            strange = [c for c in clients if addresses and client_host(c) not in addresses]
            if len(clients) > 1 or strange:
                raise ImageInUse(
                    self._story(identity, held.holders),
                    cure="end whoever is not this domain's QEMU (of one that is surely dead, `rbd lock rm` "
                    "removes the lock), then adopt again",
                )
            found.update(clients)
        return tuple(sorted(found))

    async def lingering(self, claim: Claim) -> tuple[Held, ...]:
        """Of a domain that is gone: the recorded clients that still watch or lock and may still write. Of an
        image that was being attached, whoever holds it from this host: it may not have been recorded."""
        recorded = {client for client in claim.clients if is_network_client(client)}
        plugging = set(claim.plugging.keys) if claim.plugging is not None else set()
        if not (recorded or plugging):
            return ()
        here = self._addresses() if plugging else ()
        left = []
        for disk in claim.disks:
            if RbdIdentity.parse(disk) is None:
                continue
            held = await self._read(disk)
            ours = tuple(
                holder
                for holder in held.holders
                if not holder.fenced
                and (holder.client in recorded or (disk in plugging and client_host(holder.client) in here))
            )
            left += [replace(held, holders=ours)] if ours else []
        return tuple(left)

    def _addresses(self) -> tuple[str, ...]:
        """This host's, as Ceph knows them."""
        session = self._context.views.record(keys.session(self._context.node), Session)
        return session.addresses if session is not None else ()

    def _of_other_nodes(self) -> set[str]:
        """Addresses that are known not to be this host's."""
        here, sessions = self._addresses(), self._context.views.records(keys.SESSIONS, Session).values()
        return {address for each in sessions for address in each.addresses if here and address not in here}

    async def opened(self, images: Iterable[str], own: Collection[str] | None = None) -> tuple[str, ...]:
        """The clients of images that a running domain has open. `own`: those that it is known by, unless
        nobody else could have the images. Raises ControllerUnavailable while its are not there."""
        found: set[str] = set()
        for identity in sorted(images):
            if RbdIdentity.parse(identity) is not None:
                clients = {holder.client for holder in (await self._read(identity)).holders}
                if not clients:
                    raise ControllerUnavailable(f"nobody has opened the image {identity} yet, as Ceph says")
                if own is not None and clients.isdisjoint(own):
                    raise ControllerUnavailable(f"another client has opened the image {identity} since")
                found |= clients
        return tuple(sorted(found))

    async def arrived(
        self, images: Iterable[str], addresses: Collection[str], others: Collection[str]
    ) -> dict[str, tuple[str, ...]]:
        """By image, the clients that have it open from one of these addresses, but for `others`: what a live
        migration has brought here. Never a client of the host that it comes from."""
        found = {}
        for identity in sorted(images):
            clients = {holder.client for holder in (await self._read(identity)).holders}
            here = {client for client in clients - set(others) if client_host(client) in addresses}
            found[identity] = tuple(sorted(here))
        return found

    async def cut_off(self, lingering: Iterable[Held]) -> None:
        """Shut them out of the storage and break their locks; their process is proven dead."""
        for held in lingering:
            await held.network.cut_off(held.holders, held.identity, timeout=self._context.deadlines.disk)

    async def clear(self, images: Iterable[str], former: Iterable[str]) -> None:
        """Before a start or a purge, under the claim: former clients of this VM, and of deleted ones, that
        still hold an image are cut off (rule 8). Raises ImageInUse when anybody else holds one."""
        known = {*former, *self.departed()}
        for identity in sorted(images):
            if RbdIdentity.parse(identity) is None:
                continue
            held = await self._read(identity)
            ours = tuple(holder for holder in held.holders if holder.client in known)
            if ours:
                await self.cut_off([replace(held, holders=ours)])
        await self.refuse_held(images)

    def departed(self) -> frozenset[str]:
        """The clients of the last runs of VMs that are deleted: each was proven dead before that."""
        stones = self._context.views.records(keys.TOMBSTONES, Tombstone).values()
        return frozenset(client for stone in stones for client in stone.former_clients)

    async def refuse_held(self, images: Iterable[str], former: Iterable[str] = ()) -> None:
        """Raises ImageInUse that tells who holds one of the images, but for this VM's former clients."""
        known = set(former)
        for identity in sorted(images):
            if RbdIdentity.parse(identity) is None:
                continue
            held = await self._read(identity)
            others = tuple(holder for holder in held.holders if holder.client not in known)
            if others:
                records = known_of(self._context.views)
                cures = dict.fromkeys(way_past(identified(holder, records)) for holder in others)
                raise ImageInUse(self._story(identity, others), cure="; ".join(cures))

    def _story(self, identity: str, holders: tuple[Holder, ...]) -> str:
        known = known_of(self._context.views)
        told = "; ".join(f"{holder.description}, {whose(identified(holder, known))}" for holder in holders)
        return f"the image {identity} is held by {told}"

    async def _read(self, identity: str) -> Held:
        for _, backend in sorted(self._context.pools.all().items()):
            if backend.network is None:
                continue
            holders = await backend.network.holders_of(identity, timeout=self._context.deadlines.disk)
            if holders is not None:
                return Held(identity=identity, holders=holders, network=backend.network)
        raise PoolUnavailable(
            f"no storage pool on this node has the image {identity}",
            cure="apply the StoragePool again that it belongs to",
        )
