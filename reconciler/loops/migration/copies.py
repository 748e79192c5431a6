"""What a host has of a migrating guest, by its hypervisor and by Ceph.

Invariant (SAFETY rule 7): absence counts when nothing of the copy can write any more.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.identities import images_of_pools
from reconciler.loops.host.context import NodeContext
from reconciler.planning.guests.lifecycle import is_of_run
from reconciler.planning.migration.resolving import NEVER_RAN
from reconciler.planning.migration.sides import NOT_HERE, counts_as, displaced
from reconciler.ports.controller import Adopter, Controller
from reconciler.ports.migrator import Guest, Migrator
from reconciler.resources import keys
from reconciler.resources.domains import Gone, Observed
from reconciler.resources.errors import ControllerUnavailable, MigrationRefused
from reconciler.resources.images import RbdIdentity
from reconciler.resources.migrations import Look, MigrationRecord, MigrationSide
from reconciler.resources.records import Claim, Session


@dataclass(frozen=True, slots=True, kw_only=True)
class Here:
    """One migration as this host sees it now. `revision`: of the record; `told`: of what it said itself."""

    record: MigrationRecord
    revision: int
    said: MigrationSide | None
    told: int
    claim: Claim
    guest: Guest
    controller: Controller
    migrator: Migrator


@dataclass(frozen=True, slots=True, kw_only=True)
class Sight:
    """What is here, what of it may write, whether another domain is in its place, and how it has ended."""

    look: Look = Look.UNKNOWN
    clients: tuple[str, ...]
    displaced: bool = False
    exit: str = ""


@dataclass(slots=True)
class OpenImages:
    """What the target remembers of the copy that comes."""

    open: str = ""
    """The incarnation of the copy here that was seen with all its images open."""
    told: str = ""
    """The same, once the clients that have them are in what this host says."""


class Copies:
    """The looks of one host."""

    def __init__(self, context: NodeContext, clients: NetworkClients) -> None:
        self._context = context
        self._clients = clients

    async def observe(self, here: Here) -> Observed | Gone:
        """What has the guest's name here; it need not be the guest."""
        guest, timeout = here.guest, self._context.deadlines.observe
        return await here.controller.lifecycle.observe(guest.name, uid=guest.uid, timeout=timeout)

    async def refuse_unlike_its_claim(self, here: Here) -> None:
        """The target goes by the claim's images, and an older store may have others than the guest: it would
        wait for one that is never opened, or miss the client of one. Raises MigrationRefused."""
        seen, name = await self.observe(here), here.guest.name
        if isinstance(seen, Gone) or seen.uid != here.guest.uid:
            return  # its look tells
        if not is_of_run(here.claim, seen):
            raise MigrationRefused("its record is of an earlier run", cure="ask again")
        if unheld := await self._unheld(here):
            why = f"it writes to {', '.join(unheld)}, and its record does not say so"
            raise MigrationRefused(why, cure=f"`vcl restart {name}` mends the record")
        try:
            await self._clients.opened(here.claim.disks, here.claim.clients)
        except ControllerUnavailable as error:
            cure = f"if it has that disk no more, `vcl restart {name}` mends the record"
            raise MigrationRefused(f"it is not as its record says: {error.message}", cure=cure) from error

    async def _unheld(self, here: Here) -> list[str]:
        """The guest's images in pools that its claim lacks. Of such a file only this host tells the others,
        and of such an image in Ceph nobody would see to it that this host's client is gone."""
        context, lifecycle = self._context, here.controller.lifecycle
        if here.claim.by_former_names or not isinstance(lifecycle, Adopter):
            return []
        found = await lifecycle.stranger(here.guest.name, timeout=context.deadlines.observe)
        paths = found.writable if found is not None else ()
        return [path for path in paths if await images_of_pools(context, path) - set(here.claim.disks)]

    def known(self, here: Here) -> tuple[str, ...]:
        """The clients that the guest is known to have had on this host."""
        if self._context.node == here.record.source:
            return here.claim.clients
        return here.said.clients if here.said is not None else ()

    async def look(self, here: Here, known: tuple[str, ...], images: OpenImages) -> Sight:
        """What is here now. Raises ControllerUnavailable, DiskError, NotFound."""
        said = await here.migrator.look(here.guest, timeout=self._context.deadlines.observe)
        seen = await self.observe(here)
        look = counts_as(here.record, self._context.node, said, seen)
        if look in NOT_HERE:
            # With every proof: also what its process had sent can arrive no more (rule 7).
            if left := await self._clients.lingering(replace(here.claim, clients=known)):
                await self._clients.cut_off(left)
                look = Look.UNKNOWN
        elif look is not Look.UNKNOWN and self._context.node == here.record.target:
            assert isinstance(seen, Observed)
            if look in NEVER_RAN or not here.record.outdated:  # else the claim's images may be long gone
                known = await self._arrived(here, look, seen, known, images)
        exit = str(seen.exit) if isinstance(seen, Gone) else ""
        return Sight(look=look, clients=known, displaced=displaced(here.record, said, seen), exit=exit)

    async def _arrived(
        self, here: Here, look: Look, seen: Observed, known: tuple[str, ...], kept: OpenImages
    ) -> tuple[str, ...]:
        """The clients of the copy that comes, or has come. A whole one has its images open."""
        if seen.incarnation and seen.incarnation == kept.told:
            return tuple(sorted({*known, *seen.clients}))  # the guest may be waiting: Ceph is not asked again
        session = self._context.views.record(keys.session(self._context.node), Session)
        addresses = session.addresses if session is not None else ()
        images = [disk for disk in here.claim.disks if RbdIdentity.parse(disk) is not None]
        found = await self._clients.arrived(images, addresses, here.claim.clients)
        whole = all(found.values())
        kept.open = seen.incarnation if whole else ""
        source = self._context.views.record(keys.migrating(here.record.id, here.record.source), MigrationSide)
        if look is Look.READY and not whole and (source is None or source.called):  # else it is only ended
            raise ControllerUnavailable(
                f"{here.guest.name} has not opened all its images, as far as Ceph says"
            )
        return tuple(sorted({*known, *seen.clients, *(c for clients in found.values() for c in clients)}))
