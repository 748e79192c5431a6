"""Live migration by libvirt: peer to peer, between two libvirtds that reach each other.

Invariants (SAFETY rule 17): the copy arrives paused, with a mark until it is resumed, so that it is not taken
for one that a person paused; an error counts as heard only when libvirtd itself has said it; the call is
libvirtd's, and goes on without this daemon. libvirt has no door to shut: what arrives without being waited
for is paused, and the agent ends it as a copy that the records give to another node.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
import xml.etree.ElementTree as ET
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import libvirt

from reconciler.adapters.libvirt import doors
from reconciler.adapters.libvirt.connection import failures
from reconciler.adapters.libvirt.connection.options import MigrationOptions
from reconciler.adapters.libvirt.connection.pool import is_alive
from reconciler.adapters.libvirt.connection.workers import Ticket
from reconciler.adapters.libvirt.guests.isolating import leaving
from reconciler.adapters.libvirt.guests.lifecycle import Lifecycle
from reconciler.adapters.libvirt.guests.looking import endings
from reconciler.adapters.libvirt.guests.looking.details import marked_arriving
from reconciler.adapters.libvirt.guests.looking.domains import by_uuid, is_active, namesake
from reconciler.domainxml.changing.handover import Place, ceph_confs, handed_over
from reconciler.domainxml.host import HostProfile
from reconciler.domainxml.parse import DomainXmlInvalid
from reconciler.domainxml.read import DomainFacts, describe_xml
from reconciler.ports.migrator import Guest, HandOver
from reconciler.resources.domains import Gone
from reconciler.resources.errors import (
    ControllerUnavailable,
    InvalidInput,
    MigrationRefused,
    NotFound,
    VclError,
)
from reconciler.resources.migrations import Look, Progress

log = logging.getLogger(__name__)

ABORT_SECONDS = 10.0
LONGEST = 2_000.0
"""Seconds that a guest may stand still at most, as far as QEMU goes. The master ends it before."""

_MIB = 1 << 20
_FLAGS = (
    libvirt.VIR_MIGRATE_LIVE
    | libvirt.VIR_MIGRATE_PEER2PEER
    | libvirt.VIR_MIGRATE_PAUSED
    | libvirt.VIR_MIGRATE_AUTO_CONVERGE
    | libvirt.VIR_MIGRATE_ABORT_ON_ERROR
)
_ARRIVING = frozenset((libvirt.VIR_DOMAIN_PAUSED_MIGRATION, libvirt.VIR_DOMAIN_PAUSED_STARTING_UP))
_BROKEN = frozenset((libvirt.VIR_DOMAIN_PAUSED_POSTCOPY, libvirt.VIR_DOMAIN_PAUSED_POSTCOPY_FAILED))


@dataclass(frozen=True, slots=True, kw_only=True)
class MigratingLifecycle(Lifecycle):
    """`ResourceController` and `Migrator`. `migration`: how other hosts reach this one."""

    node: str
    migration: MigrationOptions
    calls: Counter[str] = field(default_factory=Counter)
    lock: threading.Lock = field(default_factory=threading.Lock)

    async def offer(self, guest: Guest, *, timeout: float) -> str:
        """See Migrator."""
        return await self.link.run(
            lambda connection, _: self._offer(connection, guest), timeout=timeout, what=f"read {guest.name}"
        )

    async def let_in(self, guest: Guest, offer: str, *, timeout: float) -> str:
        """See Migrator. Makes the directories that the guest's files go to, and its cloud-init image."""
        given = doors.offer(offer)
        if not self.migration.connect or not self.migration.data:
            raise MigrationRefused(
                "this node has no address for migrations",
                cure="set `address` in vcld.yaml, or controllers.libvirt.migration.connect and .data",
            )
        profile = await self.profile(timeout)
        conf = await self.link.run(
            lambda connection, ticket: self._admit(connection, ticket, guest, given, profile),
            timeout=timeout,
            what=f"make ready for {guest.name}",
        )
        return doors.text(
            doors.Door(
                connect=self.migration.connect,
                data=self.migration.data,
                tls=self.migration.tls,
                node=self.node,
                root=str(self.files.root),
                conf=conf,
            )
        )

    async def shut(self, guest: Guest, *, timeout: float) -> None:
        """See Migrator. Nothing: see the module."""

    async def hand_over(self, order: HandOver, *, timeout: float) -> None:
        """See Migrator."""
        door, guest = doors.door(order.door), order.guest
        with self.lock:
            self.calls[guest.uid] += 1
        clock = asyncio.get_running_loop().time
        ends = clock() + timeout
        try:
            await self.link.run(
                lambda connection, ticket: self._hand_over(connection, ticket, order, door),
                timeout=timeout,
                what=f"migrate {guest.name}",
                ended=lambda: self._returned(guest.uid),
            )
        except ControllerUnavailable:
            if clock() >= ends:
                with contextlib.suppress(VclError):
                    await self.abort(guest, timeout=ABORT_SECONDS)
            raise

    async def job(self, guest: Guest, *, timeout: float) -> Progress | None:
        """See Migrator."""
        with self.lock:
            calling = self.calls[guest.uid] > 0
        found = await self.link.run(
            lambda connection, _: _job(connection, guest), timeout=timeout, what=f"ask how {guest.name} moves"
        )
        return found if found is not None or not calling else Progress()

    async def allow_downtime(self, guest: Guest, seconds: float, *, timeout: float) -> None:
        """See Migrator."""
        await self.link.run(
            lambda connection, ticket: _allow_downtime(connection, ticket, guest, seconds),
            timeout=timeout,
            what=f"let {guest.name} stand still for its migration",
        )

    async def abort(self, guest: Guest, *, timeout: float) -> None:
        """See Migrator."""
        await self.link.run(
            lambda connection, ticket: _abort(connection, ticket, guest),
            timeout=timeout,
            what=f"end the migration of {guest.name}",
        )

    async def look(self, guest: Guest, *, timeout: float) -> Look:
        """See Migrator."""
        if isinstance(await self.observe(guest.name, uid=guest.uid, timeout=timeout), Gone):
            run = doors.offer(guest.offer).run if guest.offer else ""
            left = await asyncio.to_thread(endings.handed_over, self._log(guest), run)
            return Look.LEFT if left else Look.ABSENT
        return await self.link.run(
            lambda connection, _: self._look(connection, guest), timeout=timeout, what=f"look at {guest.name}"
        )

    # On worker threads from here on.

    def _log(self, guest: Guest) -> Path:
        return self.options.log_dir / f"{guest.name}.log"

    def _offer(self, connection: libvirt.virConnect, guest: Guest) -> str:
        document = _running(connection, guest).XMLDesc(libvirt.VIR_DOMAIN_XML_MIGRATABLE)
        facts = _facts(document)
        if facts.host_devices:
            raise MigrationRefused(f"it has {facts.host_devices} device(s) of this host")
        cpu = ET.fromstring(connection.getCapabilities()).find("host/cpu")
        return doors.text(
            doors.Offer(
                document=document,
                host_cpu=ET.tostring(cpu, encoding="unicode") if cpu is not None else "",
                run=endings.run_of(self._log(guest)),
                seed=self._seed(guest, facts),
            )
        )

    def _seed(self, guest: Guest, facts: DomainFacts) -> str:
        """The very bytes: the guest may have the image mounted, and one that is made anew is another."""
        path = self.files.paths(guest.name).seed_image
        if all(disk.source != path for disk in facts.disks):
            return ""
        try:
            return doors.packed(Path(path).read_bytes())
        except OSError as error:
            cure = f"`vcl restart {guest.name}` makes it anew"
            raise MigrationRefused(
                f"cannot read its cloud-init image {path}: {error.strerror}", cure=cure
            ) from error

    def _returned(self, uid: str) -> None:
        with self.lock:
            self.calls[uid] -= 1

    def _admit(
        self,
        connection: libvirt.virConnect,
        ticket: Ticket,
        guest: Guest,
        given: doors.Offer,
        profile: HostProfile,
    ) -> bool:
        """Whether the Ceph configuration is here that the guest's definition names."""
        facts = _facts(given.document)
        if namesake(connection, guest.name, guest.uid) is not None:
            raise MigrationRefused(
                f"node {self.node} has another domain called {guest.name}",
                cure=f"rename the VM, or end and remove that domain (virsh undefine {guest.name})",
            )
        wanted = profile.runs(facts.architecture or profile.architecture)
        if facts.virtualization != wanted:
            raise MigrationRefused(f"it runs with {facts.virtualization}, and here it would with {wanted}")
        _compare_cpu(connection, given, facts, profile)
        ticket.step()
        try:
            self.files.make_directories(given.document)
            self.files.trim_log(guest.name)
            if given.seed:
                self.files.put_seed(guest.name, doors.unpacked(given.seed))
        except OSError as error:
            raise MigrationRefused(f"cannot write {error.filename}: {error.strerror}") from error
        return all(Path(conf.get("file", "")).is_file() for conf in ceph_confs(ET.fromstring(given.document)))

    def _hand_over(
        self, connection: libvirt.virConnect, ticket: Ticket, order: HandOver, door: doors.Door
    ) -> None:
        guest = order.guest
        domain = _running(connection, guest)
        try:
            document = self._for_target(domain, door)
        except (DomainXmlInvalid, InvalidInput) as error:
            raise MigrationRefused(f"cannot migrate {guest.name}: {error}") from error
        wanted: dict[str, object] = {
            libvirt.VIR_MIGRATE_PARAM_URI: door.data,
            libvirt.VIR_MIGRATE_PARAM_DEST_XML: document,
        }
        if order.bandwidth:
            wanted[libvirt.VIR_MIGRATE_PARAM_BANDWIDTH] = max(1, order.bandwidth // _MIB)
        flags = _FLAGS | (libvirt.VIR_MIGRATE_TLS if door.tls else 0)
        if domain.isPersistent():
            flags |= libvirt.VIR_MIGRATE_UNDEFINE_SOURCE
        ticket.step()
        try:
            # Before the call, since a quiet guest is over sooner than anybody can say so afterwards.
            domain.migrateSetMaxDowntime(_milliseconds(order.downtime))
            domain.migrateToURI3(door.connect, wanted, flags)
        except libvirt.libvirtError as error:
            if not is_alive(connection):
                raise  # made up by the library here: nobody has said how it ended
            raise failures.not_migrated(error, name=guest.name) from error
        finally:
            self.cache.forget(guest.uid)

    def _for_target(self, domain: libvirt.virDomain, door: doors.Door) -> str:
        live = domain.XMLDesc(libvirt.VIR_DOMAIN_XML_MIGRATABLE | libvirt.VIR_DOMAIN_XML_SECURE)
        here = Place(node=self.node, root=str(self.files.root))
        return marked_arriving(handed_over(live, here, door.place))

    def _look(self, connection: libvirt.virConnect, guest: Guest) -> Look:
        if namesake(connection, guest.name, guest.uid) is not None:
            return Look.ABSENT
        domain = _running(connection, guest)
        state, reason = domain.state()
        self.cache.forget(guest.uid)
        arrived = self.cache.details(domain, None).arrived
        if state == libvirt.VIR_DOMAIN_SHUTOFF:
            return Look.INCOMING  # active all the same: it is being made
        if state != libvirt.VIR_DOMAIN_PAUSED:
            return Look.RUNNING
        if reason in _BROKEN:
            return Look.BROKEN
        if reason in _ARRIVING:
            return Look.INCOMING if arrived else Look.PAUSED
        return Look.READY if arrived else Look.RUNNING


def _running(connection: libvirt.virConnect, guest: Guest) -> libvirt.virDomain:
    domain = by_uuid(connection, guest.uid)
    if domain is None or not is_active(domain):
        raise NotFound(f"libvirt does not run {guest.name}")
    return domain


def _facts(document: str) -> DomainFacts:
    try:
        return describe_xml(document)
    except DomainXmlInvalid as error:
        raise MigrationRefused(f"its definition cannot be read: {error}") from error


def _compare_cpu(
    connection: libvirt.virConnect, given: doors.Offer, facts: DomainFacts, profile: HostProfile
) -> None:
    """Refuse before anything begins. What libvirt cannot compare, it judges itself when the guest comes."""
    cpu = ET.fromstring(given.document).find("cpu")
    mode = cpu.get("mode", "custom") if cpu is not None else ""
    try:
        if mode == "custom" and cpu is not None:
            result = connection.compareHypervisorCPU(
                profile.emulator or None,
                facts.architecture or None,
                facts.machine or None,
                facts.virtualization or None,
                ET.tostring(cpu, encoding="unicode"),
                0,
            )
        elif mode == "host-passthrough" and given.host_cpu:
            result = connection.compareCPU(given.host_cpu, 0)
        else:
            return
    except libvirt.libvirtError as error:
        if not failures.is_answer(error):
            raise
        log.info("the CPU of a guest cannot be compared: %s", failures.text(error))
        return
    if result == libvirt.VIR_CPU_COMPARE_INCOMPATIBLE:
        model = facts.cpu_model or facts.cpu_mode
        raise MigrationRefused(
            f"its CPU ({model}) has features that this node's has not",
            cure="give it a cpu.model that all nodes have, and restart it",
        )


def _job(connection: libvirt.virConnect, guest: Guest) -> Progress | None:
    domain = by_uuid(connection, guest.uid)
    if domain is None or not is_active(domain):
        return None
    try:
        stats = leaving(domain)
    except libvirt.libvirtError as error:
        if failures.is_missing(error) or error.get_error_code() == libvirt.VIR_ERR_OPERATION_INVALID:
            return None  # it has just ended here
        raise
    if stats is None:
        return None
    return Progress(
        total=int(stats.get("memory_total", 0)),
        left=int(stats.get("memory_remaining", 0)),
        rate=int(stats.get("memory_bps", 0)),
        downtime=float(stats.get("downtime", 0)) / 1000,
        passes=int(stats.get("memory_iteration", 0)),
    )


def _allow_downtime(connection: libvirt.virConnect, ticket: Ticket, guest: Guest, seconds: float) -> None:
    _to_job(connection, ticket, guest, lambda domain: domain.migrateSetMaxDowntime(_milliseconds(seconds)))


def _milliseconds(downtime: float) -> int:
    return round(1000 * min(downtime, LONGEST))


def _abort(connection: libvirt.virConnect, ticket: Ticket, guest: Guest) -> None:
    _to_job(connection, ticket, guest, lambda domain: domain.abortJob())


def _to_job(
    connection: libvirt.virConnect,
    ticket: Ticket,
    guest: Guest,
    action: Callable[[libvirt.virDomain], object],
) -> None:
    """Unless it has none, or none any more."""
    domain = by_uuid(connection, guest.uid)
    if domain is None or _job(connection, guest) is None:
        return
    ticket.step()
    try:
        action(domain)
    except libvirt.libvirtError as error:
        over = failures.is_missing(error) or error.get_error_code() == libvirt.VIR_ERR_OPERATION_INVALID
        if not over:
            raise
