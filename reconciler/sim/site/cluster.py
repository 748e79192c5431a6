"""A simulated vcl cluster: on each host of a World the very loops that the daemon runs, assembled as there.

Outside of the loops are twins: the manifest directory and what the node remembers of it are on the host's
disk, the guests of the dummy hypervisor in its memory (they outlive the daemon, and not the power).

A host is hardware: `hosts` are named by it, and so is all that happens to it. Its daemon is configured with
the name of a node, at first the same; `rename` changes that, and `install` puts another machine under a name.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from random import Random

from reconciler.loops.assembly import Node as Loops
from reconciler.loops.assembly import assemble
from reconciler.loops.fencing.lobby import OwnKey
from reconciler.loops.fencing.watchdog import WatchdogKeeper
from reconciler.loops.guests.node_status import NodeFacts
from reconciler.loops.host.supervisor import Life, Supervisor
from reconciler.loops.membership.session import (
    Begun,
    Entry,
    HostIdentity,
    NotAdmitted,
    begin,
    patiently,
)
from reconciler.loops.membership.trust import Trust, trust
from reconciler.loops.node_ports import NodePorts as LoopPorts
from reconciler.loops.power.orders import OrderKeeper
from reconciler.loops.remembering import Remembering
from reconciler.loops.reports.cluster import view_of
from reconciler.loops.status.liveness import Liveness
from reconciler.loops.status.status_tree import StatusTreeLoop
from reconciler.loops.store.cache import StoreCache
from reconciler.loops.store.writer import Writer
from reconciler.planning.fencing.homecoming import (
    LastRun,
    after_arrival,
    last_session,
    may_let_itself_in,
    speaks_for,
    way_in,
)
from reconciler.planning.manifests.parsed import ParseFile
from reconciler.planning.timers import Timers
from reconciler.ports.controller import Controller
from reconciler.ports.disks import DiskBackend
from reconciler.ports.fencer import Fencer
from reconciler.ports.osds import Osds
from reconciler.resources import keys
from reconciler.resources.errors import HostFenced, InvalidInput
from reconciler.resources.infrastructure import StoragePoolSpec
from reconciler.resources.membership import MESH_PORT, Member, NodeHealth
from reconciler.resources.records import dump
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.backup_runner import SimBackups
from reconciler.sim.controller import DummyController, DummyOptions
from reconciler.sim.disks import SimDisks, SimFiles
from reconciler.sim.guests.guests import Guest
from reconciler.sim.guests.hypervisor import DummyHypervisor
from reconciler.sim.guests.lag import Lag
from reconciler.sim.guests.shelf import MemoryShelf
from reconciler.sim.guests.wire import GuestWire
from reconciler.sim.manifests import (
    MemoryManifestDirectory,
)
from reconciler.sim.power import SimFlags, SimSwitch
from reconciler.sim.site.ceph import SiteCeph
from reconciler.sim.site.hosts import Host
from reconciler.sim.site.lobby import WaitingRoom
from reconciler.sim.site.ports import POOL_NAME, POOL_SPEC, SiteFencer, SiteGuests, SiteRbd
from reconciler.sim.site.watchdog import SimWatchdog
from reconciler.sim.site.wire import site_of
from reconciler.sim.world import NodePorts, World
from reconciler.sim.world.links.transport import SimTransport

SWITCH_SECONDS = 2.0
GIB = 1 << 30
_Entered = tuple[Begun, Trust, StoreCache]


class SimCluster:
    """`names` are the hosts in the order of the hierarchy; `parse` reads manifests as the daemon does."""

    def __init__(
        self,
        world: World,
        names: tuple[str, ...],
        parse: ParseFile,
        *,
        timers: Timers | None = None,
        fencers: Callable[[NodePorts], Iterable[Fencer]] | None = None,
        let_in: Callable[[str], None] = lambda address: None,
        osds: Callable[[NodePorts], Osds | None] = lambda ports: None,
        site: SiteCeph | None = None,
        reached: Callable[[str, str], None] = lambda name, point: None,
    ) -> None:
        """`fencers`: those of each run of a daemon; without any, nobody is ever fenced. `let_in`: a host
        takes its own address off the blocklists. `osds`: its way to Ceph's OSDs. `site`: the world's Ceph:
        guests may have disks in the pool `ceph` then, and its blocklist is the fencer.
        `reached(host, point)`: see FencingContext."""
        self.world = world
        self.site = site
        self._reached = reached
        self._fencers = fencers or _fencers_of(site)
        self._let_in = let_in
        if site is not None:
            self._let_in = site.let_in
            site.guests = self.guests
        self._osds = osds
        self.wire = GuestWire(site_of(world, site, self.host_of))
        self.files = SimFiles()
        self.backups = SimBackups()
        """What all hosts have mounted."""
        self.switched_off: list[str] = []
        """The hosts that a shutdown has switched off, until somebody sees to them."""
        self.nvram_template = ""
        """The file with the UEFI variables that guests begin with, on each host from its next start on."""
        self.flags = SimFlags()
        """Of the world's Ceph, where there is one."""
        self.hosts: dict[str, Host] = {}
        self.nodes: dict[str, str] = {}
        """By each name that a host has had, which one it is."""
        self.excused: set[str] = set()
        """The incarnations of guests that people have destroyed, or that have ended or hung by themselves."""
        self.watchers: list[Callable[[str, str, bytes | None], None]] = []
        """Told of each `save`, before it happens."""
        self._parse = parse
        self._timers = timers or Timers()
        for name in names:
            self.add(name)

    def add(self, name: str, *, rank: int | None = None, node: str = "", address: str | None = None) -> None:
        """One more host, by default the last in the hierarchy; off. `node`: see Host."""
        self.hosts[name] = Host(
            rank=len(self.hosts) if rank is None else rank,
            node=node or name,
            machine_id=f"machine-{name}",
            directory=MemoryManifestDirectory(
                node=node or name, now=lambda: self.world.node(name).wall.now().timestamp()
            ),
            files=SimFiles(fsid=name, mounted=self.files),
        )
        self.nodes[node or name] = name
        self.world.add(name, self._program, address=address)

    def install(self, name: str, *, node: str, same_address: bool = False) -> None:
        """Another machine, the host `name`, is set up as that node; off. `same_address`: as it was."""
        before = self.host_of(node)
        address = self.world.node(before).address if same_address else None
        self.add(name, rank=self.hosts[before].rank, node=node, address=address)

    def replace(self, name: str) -> None:
        """Another machine in its place, alike, with its address and a copy of its manifests, and no more."""
        before = self.hosts[name]
        self.hosts[name] = Host(
            rank=before.rank,
            node=before.node,
            machine_id=f"{before.machine_id}+",
            directory=before.directory,
            bases=before.bases,
            stopped=before.stopped,
            devices=before.devices,
            watchdog=before.watchdog,
            files=SimFiles(fsid=name, mounted=self.files),
        )

    def rename(self, name: str, node: str) -> None:
        """The host's daemon is called so from its next start on."""
        self.hosts[name].node = node
        self.nodes[node] = name

    def host_of(self, node: str) -> str:
        """The host that was set up last as that node, or that was. KeyError when none was ever called so."""
        return self.nodes[node]

    def found(self) -> None:
        """Register every host, as `vcl init` does: a majority is counted over all of them from the start."""
        hosts = self.hosts.items()
        puts = tuple(
            Put(key=keys.member(host.node), value=dump(self._member(name, host))) for name, host in hosts
        )
        self.world.storage.cluster.apply(Txn(id="founding", puts=puts))

    def guests(self, name: str) -> tuple[Guest, ...]:
        """The guests on a host as they are now, whether or not a daemon runs."""
        node = self.world.node(name)
        shelf = node.memory.get("guests")
        return shelf.settled(node.monotonic) if node.on and isinstance(shelf, MemoryShelf) else ()

    def loops(self, name: str) -> Loops | None:
        """The running daemon's loops; None while none runs or it has not got that far."""
        loops, node = self.hosts[name].running, self.world.node(name)
        return loops if loops is not None and node.running and loops.ports.clock is node.clock else None

    def masters(self) -> Mapping[str, int]:
        """The nodes that believe to be master, with their epochs."""
        found = {}
        for name, host in self.hosts.items():
            # Asked after every event: most are not master, and that is seen before whether they run.
            if host.running is None or host.running.elector.epoch is None:
                continue
            loops = self.loops(name)
            if loops is not None and loops.elector.epoch is not None:
                found[loops.name] = loops.elector.epoch.epoch
        return dict(sorted(found.items())) if len(found) > 1 else found

    def save(self, name: str, path: str, data: bytes | None) -> None:
        """A user saves a file on a host, or (None) removes it; whether or not a daemon runs."""
        for watcher in self.watchers:
            watcher(name, path, data)
        directory = self.hosts[name].directory
        if data is None:
            directory.files.pop(path, None)
        else:
            directory.save(path, data)
        directory.hint()

    def ask(self, name: str, call: Callable[[NodePorts], Coroutine[None, None, object]]) -> None:
        """A request to the host's daemon. It ends with the session, as vcld's API does."""
        requests = self.hosts[name].requests
        requests.add(task := self.world.node(name).spawn(call))
        task.add_done_callback(requests.discard)

    async def _program(self, ports: NodePorts) -> None:
        """One life of the daemon; a session that a fence has ended is followed by another."""
        host = self.hosts[ports.name]
        if host.node != ports.name:
            wire = SimTransport(self.world.network, ports.loop, host.node, host=ports.name)
            ports = replace(ports, transport=wire)
        keeper = OrderKeeper(host.orders, ports.clock, host.node, ports.boot_id)
        arm = partial(SimWatchdog, self.world, ports.name, host.watchdog)
        dog = WatchdogKeeper(arm, ports.clock) if host.watchdog else None
        while await self._run(ports, keeper, dog):
            pass

    async def _run(self, ports: NodePorts, keeper: OrderKeeper, dog: WatchdogKeeper | None) -> bool:
        """Whether to begin anew."""
        host = self.hosts[ports.name]
        host.running, host.refused, host.clients, host.requests = None, "", [], set()
        host.directory = _opened_again(host.directory, host.node)
        identity = self._entry(ports, host)
        now = _run_of(ports, host)
        key = OwnKey(lambda: may_let_itself_in(host.last_run, now, bool(self.guests(ports.name))))
        accept, host.accepts = host.accepts, False

        async def listed() -> bool:
            return self.site is None or self.site.bars(ports.name)

        async def lift() -> None:
            self._let_in(ports.address)

        async def attempt() -> _Entered:
            await key.turn(listed, lift)
            after = last_session(host.seen, host.last_run)
            begun = await begin(ports.store, identity, ports.clock, ports.ids, after=after)
            trusted = await trust(ports.store, host.seen, begun, accept=accept)
            cache = StoreCache(ports.store)
            await cache.step(0.0)
            return begun, trusted, cache

        try:
            begun, trusted, cache = await self._begun(ports, host, keeper, attempt)
        except InvalidInput as error:
            host.refused = str(error)
            ports.log(f"does not start: {error.message}")
            return False
        host.last_run = after_arrival(host.last_run, now, begun.session)
        if trusted.frozen:
            ports.log(f"frozen: {trusted.frozen}")
        host.seen = trusted.first or host.seen
        over = asyncio.Event()
        loops = host.running = self._assemble(
            (ports, keeper, dog), host, identity, begun, cache, trusted, over
        )
        supervisor = Supervisor(ports.clock, ports.ids)
        supervisor.start({**loops.loops(), **_beside(host, loops, trusted)})
        try:
            await over.wait()
            await supervisor.stop()
        except asyncio.CancelledError:  # SIGTERM
            await loops.leave(supervisor.stop)
            raise
        for request in host.requests:
            request.cancel()
        return over.is_set()

    async def _begun(
        self,
        ports: NodePorts,
        host: Host,
        keeper: OrderKeeper,
        attempt: Callable[[], Awaitable[_Entered]],
    ) -> _Entered:
        """A session, once the store answers."""
        last, now, barred = host.last_run, _run_of(ports, host), False

        async def asking() -> _Entered:
            nonlocal barred
            try:
                return await attempt()
            except NotAdmitted:
                barred = True
                raise
            except HostFenced as error:
                error.cure = way_in(last, now)
                raise

        async with contextlib.AsyncExitStack() as stack:
            if last is not None and speaks_for(last, now):
                room = WaitingRoom(
                    node=host.node,
                    ports=ports,
                    last=last,
                    controller=self._controller(ports, host),
                    keeper=keeper,
                    timers=self._timers,
                    switch=SimSwitch(lambda: self._goes_off(ports.name)),
                    site=self.site,
                    barred=lambda: barred,
                )
                await stack.enter_async_context(room.open())
            return await patiently(asking, "beginning a session")

    def _controller(self, ports: NodePorts, host: Host) -> Controller:
        shelf = ports.memory.setdefault("guests", MemoryShelf())
        host.hypervisor = DummyHypervisor(shelf=shelf, faults=host.faults, tpms=host.tpms)
        if self.nvram_template and self.nvram_template not in host.files.files:
            host.files.add(self.nvram_template, size=528 << 10)
        controller = DummyController(
            hypervisor=host.hypervisor,
            options=DummyOptions(
                cpus=16,
                memory=64 * GIB,
                devices=host.devices,
                processor=host.processor,
                nvram_template=self.nvram_template,
            ),
            wire=(self.wire, host.node),
        )
        if self.site is None:
            return controller
        guests = SiteGuests(controller, self.site, ports.name)
        lag = Lag(host.hypervisor, Random(f"{self.world.seed}/{ports.name}/{self.world.now}"))
        guests.lifecycle, guests.guest = lag.of(guests.lifecycle), lag.of(guests.guest)
        return guests

    def put(self, host: str, guest: Guest) -> None:
        """It is so there, and the host's hypervisor tells the daemon that listens."""
        self.world.node(host).memory.setdefault("guests", MemoryShelf()).change(guest)
        loops = self.loops(host)
        if loops is None:
            return
        dummy = loops.ports.controllers["dummy"]

        async def look(_: object) -> None:
            dummy.hypervisor.get(guest.name)  # type: ignore[attr-defined]

        self.world.node(host).spawn(look)

    def _entry(self, ports: NodePorts, host: Host) -> Entry:
        return Entry(
            host=HostIdentity(
                node=host.node,
                boot_id=ports.boot_id,
                machine_id=host.machine_id,
                addresses=(ports.address,),
            ),
            member=self._member(ports.name, host),
            cluster="sim",
            alone=False,
        )

    def _member(self, name: str, host: Host) -> Member:
        return Member(
            address=self.world.node(name).address,
            port=MESH_PORT,
            rank=host.rank,
            version=host.release.version,
            schemas=host.release.schemas,
        )

    def _assemble(
        self,
        given: tuple[NodePorts, OrderKeeper, WatchdogKeeper | None],
        host: Host,
        entry: Entry,
        begun: Begun,
        cache: StoreCache,
        trusted: Trust,
        over: asyncio.Event,
    ) -> Loops:
        ports, keeper, dog = given
        fencers = tuple(self._fencers(ports))
        fences = bool(fencers) or any(each.watchdog for each in self.hosts.values())
        outside = LoopPorts(
            entry=entry,
            clock=ports.clock,
            ids=ports.ids,
            store=ports.store,
            transport=ports.transport,
            leases=ports.leases,
            controllers={"dummy": self._controller(ports, host)},
            make_backend=lambda name, spec: self._pool(ports, name, spec),
            backups=self.backups,
            pools={POOL_NAME: POOL_SPEC} if self.site is not None else {},
            ceph_pools=lambda: self._ceph_pools(host),
            ceph_clients=lambda: host.clients,
            directory=host.directory,
            bases=host.bases,
            stopped=host.stopped,
            parse=self._parse,
            status=host.status,
            facts=NodeFacts(version=host.release.version, address=ports.address, cpus=16, memory=64 * GIB),
            health=lambda: NodeHealth(store=cache.healthy),
            keeper=keeper,
            switch=SimSwitch(lambda: self._goes_off(ports.name)),
            flags=self.flags if self.site is not None else None,
            timers=self._timers,
            fencers=(lambda: fencers) if fences else None,
            osds=self._osds(ports),
            watchdog=dog,
            begin_anew=over.set,
            shut_out=lambda: self.site is not None and not cache.healthy and self.site.shuts_out(ports.name),
            reached=lambda point: self._reached(ports.name, point),
            past=trusted.past,
        )
        writer = Writer(ports.store, cache, ports.ids)
        return assemble(outside, begun, cache, writer, lambda: trusted.frozen)

    def _goes_off(self, name: str) -> None:
        """Its host, a moment after it was told to: whoever tells it runs there."""
        self.world.schedule.call_later(SWITCH_SECONDS, self.world.node(name).power_off)
        self.world.schedule.call_later(SWITCH_SECONDS, self.switched_off.append, name)

    def _pool(self, ports: NodePorts, name: str, spec: StoragePoolSpec) -> DiskBackend:
        """A pool of the world's Ceph, or a directory, of all hosts or of each its own."""
        if spec.directory is not None:
            host = self.hosts[ports.name]
            files = (host.files.mounted if spec.directory.shared else None) or host.files
            return SimDisks(files, spec.directory.path, spec.directory.format, host=host.files)
        if self.site is None or spec.rbd is None:
            raise InvalidInput(f"pool '{name}' is not simulated", cure="use guests without disks")
        return SiteRbd(
            self.site, ports.name, spec.rbd.pool, files=self.hosts[ports.name].files, backups=self.backups
        )

    def _ceph_pools(self, host: Host) -> Mapping[str, str]:
        """The fsid of each pool that a host knows."""
        if self.site is None or host.running is None:
            return {}
        specs = host.running.pools.specs().items()
        return {name: self.site.images.fsid for name, spec in specs if spec.rbd is not None}


def _run_of(ports: NodePorts, host: Host) -> LastRun:
    return LastRun(boot_id=ports.boot_id, machine_id=host.machine_id, node=host.node)


def _fencers_of(site: SiteCeph | None) -> Callable[[NodePorts], Sequence[Fencer]]:
    return lambda ports: (SiteFencer(site, ports.name),) if site is not None else ()


def _opened_again(before: MemoryManifestDirectory, node: str) -> MemoryManifestDirectory:
    """The same directory for another process: its hints went to the one before."""
    found = MemoryManifestDirectory(node=node, now=before.now)
    found.files, found.marker, found.faults = before.files, before.marker, before.faults
    found.modified = before.modified
    return found


def _beside(host: Host, loops: Loops, trusted: Trust) -> Mapping[str, Life]:
    """What the daemon runs besides the node's loops."""
    clock = loops.ports.clock
    liveness = Liveness(lambda: view_of(loops), clock, loops.ports.timers.mesh_heartbeat)
    tree = StatusTreeLoop(loops.cache, host.status, clock, merge=liveness.merged)
    liveness.subscribe(lambda names: tree.mark(frozenset(keys.member(name) for name in names)))
    beside: dict[str, Life] = {"liveness": liveness.run, "status": tree.run}
    if host.last_run is not None:
        keep_seen, keep_run = partial(setattr, host, "seen"), partial(setattr, host, "last_run")
        remembering = Remembering(loops, trusted, host.last_run, keep_seen=keep_seen, keep_run=keep_run)
        beside["seen"] = remembering.run
    return beside
