"""The daemon's life: lock, store, session, loops, API; and a clean end that leaves the guests running."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import signal
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import Any

from reconciler.adapters.ceph.bindings import require_rados
from reconciler.adapters.host.event_loop import first_of
from reconciler.adapters.host.instance_lock import InstanceLock
from reconciler.adapters.host.machine.health import HealthProbe
from reconciler.adapters.host.machine.usage import host_usage
from reconciler.adapters.http_api import ApiServices, build_app, serve, waiting_app
from reconciler.adapters.logs.file import LogFile
from reconciler.adapters.logs.handler import ClusterLogHandler
from reconciler.adapters.manifests.directory import LocalManifestDirectory
from reconciler.adapters.store.seen import SeenFile
from reconciler.loops.assembly import Node, assemble
from reconciler.loops.guests.intents import Intents
from reconciler.loops.host.supervisor import Supervisor
from reconciler.loops.logs.cluster_log import ClusterLog
from reconciler.loops.logs.events import EventLog
from reconciler.loops.manifests.apply import Manifests
from reconciler.loops.mastership.mastership import absence
from reconciler.loops.membership.members import Members
from reconciler.loops.membership.session import Begun, begin, patiently
from reconciler.loops.membership.trust import Trust, trust
from reconciler.loops.migration.rebalance_requests import RebalanceRequests
from reconciler.loops.migration.requests import MigrationRequests
from reconciler.loops.placement.plans import Plans
from reconciler.loops.power.orders import OrderKeeper
from reconciler.loops.power.requests import PowerDesk
from reconciler.loops.remembering import Remembering
from reconciler.loops.reports.cluster import fencing_of, view_of
from reconciler.loops.reports.placement import placement_of
from reconciler.loops.reports.troubles import Troubles
from reconciler.loops.status.liveness import Liveness
from reconciler.loops.status.losses import Losses
from reconciler.loops.status.objects import Objects
from reconciler.loops.status.usage import UsageDesk
from reconciler.loops.store.cache import StoreCache
from reconciler.loops.store.writer import Writer
from reconciler.planning.fencing.homecoming import last_session
from reconciler.planning.membership.liveness import Standing
from reconciler.ports.controller import Controller
from reconciler.resources import keys
from reconciler.resources.codec import encode
from reconciler.resources.errors import StoreError, VclError
from reconciler.resources.infrastructure import StoragePoolSpec
from reconciler.resources.membership import NodeHealth
from reconciler.resources.rebalancing import RebalanceRecord
from reconciler.resources.records import SchemaRecord
from vcld.access import https_port, note, secret_of, users_of, way_to
from vcld.beside import notifying, other_nodes, status_tree
from vcld.config import Config, StoreType
from vcld.fencing import Fencers, agent_watch, keeper_of
from vcld.measuring import samples, scrape_port
from vcld.parts import CLOCK, IDS, Outside, Way, entry, node_ports, open_store, version_info
from vcld.storeless.homecoming import Homecoming, ShutOut
from vcld.storeless.lobby import heard_meanwhile, waiting_for_the_fence
from vcld.storeless.power_alone import PowerAlone, keeper_here, obeying

log = logging.getLogger(__name__)

STORE_RETRY = 5.0
"""Seconds between attempts to open a cluster's store."""
ENDING = 60
"""Whole seconds for a session's end. A library that hangs then must not keep the node away: the process is
killed, and the service manager starts it again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Entered:
    """A store that has taken this run's session."""

    outside: Outside
    begun: Begun
    cache: StoreCache
    trust: Trust


@contextlib.asynccontextmanager
async def _closed_on_error(outside: Outside) -> AsyncIterator[None]:
    try:
        yield
    except BaseException:
        await outside.close()
        raise


class Daemon:
    """One vcld. `run` returns after `stop`. `said`: what Python's logging says, for the cluster log."""

    def __init__(self, config: Config, said: ClusterLogHandler, *, accept_store: bool = False) -> None:
        self._config = config
        self._said = said
        self._accept_store = accept_store
        self._stop = asyncio.Event()
        self._anew = asyncio.Event()
        self._homecoming = Homecoming(config)
        self._watchdog = keeper_of(config, CLOCK)
        self._frozen = ""
        self._supervisor = Supervisor(CLOCK, IDS)
        self._node: Node | None = None
        self._seen_file = SeenFile(config.state_path / "seen.json")
        self._orders: OrderKeeper | None = None

    def stop(self) -> None:
        """End cleanly: the API first, then the loops; guests go on."""
        self._stop.set()

    async def run(self, ready: Callable[[], None] = lambda: None) -> None:
        """Run until `stop`. Raises VclError when it cannot start."""
        self._make_directories()
        lock = InstanceLock(self._config.state_path / "vcld.lock")
        lock.acquire()
        try:
            # Before anything else: a file that cannot be read is never taken for "VMs may run".
            self._orders = keeper_here(self._config)
            while not self._stop.is_set() and await self._live(ready):
                log.info("beginning anew, with another session")
        finally:
            lock.release()

    async def _live(self, ready: Callable[[], None]) -> bool:
        """One session; whether another one is to follow."""
        self._anew = asyncio.Event()
        entered = await self._enter()
        if entered is None:
            return False
        try:
            self._homecoming.arrived(entered.begun.session)
            await self._with_store(entered, ready)
        finally:
            self._node = None
            await entered.outside.close()
            signal.alarm(0)
        return self._anew.is_set()

    async def _enter(self) -> _Entered | None:
        """A cluster's store is waited for: Ceph may come up after this host. None when told to stop first."""
        if self._config.store.type is StoreType.SQLITE:
            alone = await open_store(self._config)
            async with _closed_on_error(alone):
                return await patiently(lambda: self._begin(alone), "beginning a session")
        require_rados()
        why = ""

        async def attempt() -> _Entered:
            nonlocal why
            try:
                await self._homecoming.let_in()
                # With a connection of its own each time: a fence may hit the client of this one just now,
                # which is shut out for good then, while another one is let in.
                outside = await open_store(self._config)
                async with _closed_on_error(outside):
                    return await self._begin(outside)
            except StoreError as error:
                self._homecoming.note(error)
                why = str(error)
                raise

        opening = asyncio.create_task(patiently(attempt, "opening the store", STORE_RETRY))
        stopping = asyncio.create_task(self._stop.wait())
        waits = {opening, stopping}
        try:
            done, _ = await asyncio.wait(waits, timeout=1.0, return_when=asyncio.FIRST_COMPLETED)
            if not done:
                last = self._homecoming.last()
                async with heard_meanwhile(self._config, self._homecoming, self._keeper) as heart:
                    desk = PowerAlone(self._config, self._keeper, last, heart)
                    async with (
                        self._waiting_room(lambda: why, desk),
                        obeying(desk),
                        waiting_for_the_fence(self._config, self._homecoming, heart),
                    ):
                        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            return opening.result() if opening.done() else None
        finally:
            for task in waits:
                task.cancel()
            await asyncio.gather(*waits, return_exceptions=True)

    @property
    def _keeper(self) -> OrderKeeper:
        assert self._orders is not None
        return self._orders

    async def _begin(self, outside: Outside) -> _Entered:
        """Raises StoreError."""
        known = self._seen_file.load()
        after = last_session(known, self._homecoming.last())
        begun = await begin(outside.store, entry(self._config, outside.addresses()), CLOCK, IDS, after=after)
        trusted = await trust(outside.store, known, begun, accept=self._accept_store)
        cache = StoreCache(outside.store)
        await cache.step(0.0)
        return _Entered(outside=outside, begun=begun, cache=cache, trust=trusted)

    @contextlib.asynccontextmanager
    async def _waiting_room(self, why: Callable[[], str], desk: PowerDesk) -> AsyncIterator[None]:
        """Tell whoever asks what this daemon waits for."""
        socket = self._config.socket
        runner = await serve(
            waiting_app(why, desk), self._config.socket_path, group=socket.group, mode=int(socket.mode, 8)
        )
        try:
            yield
        finally:
            await runner.cleanup()

    def _make_directories(self) -> None:
        config = self._config
        for path in (config.state_path, config.run_path, config.manifests_path, config.status_path):
            try:
                path.mkdir(parents=True, exist_ok=True, mode=0o755)
            except OSError as error:
                raise VclError(
                    f"cannot make the directory {path}: {error.strerror}",
                    cure="run vcld as root, or name other directories in its configuration",
                ) from error

    async def _with_store(self, entered: _Entered, ready: Callable[[], None]) -> None:
        outside, begun, cache = entered.outside, entered.begun, entered.cache
        self._frozen = entered.trust.frozen
        if self._frozen:
            log.error("frozen: %s", self._frozen)
        if entered.trust.first is not None:
            self._seen_file.save(entered.trust.first)
        if entered.trust.past.doubt:
            log.warning("accepting the store: %s", entered.trust.past.doubt)
        writer = Writer(outside.store, cache, IDS)
        probe = HealthProbe(self._config.state_path)
        directory = LocalManifestDirectory(self._config.manifests_path, node=entry(self._config).host.node)
        fencers = Fencers(self._config, outside.store, self._pool_specs)
        shut_out = ShutOut(outside.addresses, fencers.listed, lambda: node.cache.healthy, self._anew.set)
        way = Way(
            health=lambda: self._health(probe),
            begin_anew=self._anew.set,
            shut_out=lambda: shut_out.known,
            watchdog=self._watchdog,
            keeper=self._keeper,
            past=entered.trust.past,
        )
        ports = node_ports(self._config, begun, outside, fencers, directory, way)
        node = self._node = assemble(ports, begun, cache, writer, lambda: self._frozen)
        remembering = Remembering(
            node,
            entered.trust,
            self._homecoming.now,
            keep_seen=self._seen_file.save,
            keep_run=self._homecoming.remember,
        )
        log.info("vcld on node %s, session %d, cluster %s", node.name, begun.session, begun.cluster.uid)
        liveness = Liveness(lambda: view_of(node), CLOCK, ports.timers.mesh_heartbeat)
        async with self._cluster_log(node) as logs:
            loops = {
                "seen": remembering.run,
                "health": probe.run,
                "log": logs.run,
                "liveness": liveness.run,
                "status": status_tree(node, liveness).run,
                "notifications": notifying(node).run,
            }
            if self._config.mesh is not None:
                loops["fence agents"] = agent_watch(node, fencers).run
                if fencers.clusters is not None:
                    loops |= {"fencers": fencers.clusters.run, "shut out": shut_out.run}
            losses = Losses(node.views, CLOCK, partial(absence, node.ports, node.membership))
            services = self._services(node, logs, liveness, losses)
            troubles = Troubles(services.status, CLOCK)
            services = replace(services, status=troubles.status)
            loops |= {"losses": losses.run, "troubles": troubles.run}
            self._supervisor.start({**node.loops(), **loops})
            try:
                await self._until_stopped(node, services, directory, remembering, ready)
            finally:
                await fencers.close()

    @contextlib.asynccontextmanager
    async def _cluster_log(self, node: Node) -> AsyncIterator[ClusterLog]:
        """The log of all nodes; this one's last words are in its file at the end."""
        file = LogFile(self._config.state_path / "log")
        logs = ClusterLog(
            node.name,
            node.begun.session,
            CLOCK,
            node.ports.transport,
            archive=file,
            members=node.membership.members,
        )
        self._said.connect(logs.add)
        try:
            yield logs
        finally:
            self._said.disconnect()
            await file.close()

    async def _until_stopped(
        self,
        node: Node,
        services: ApiServices,
        directory: LocalManifestDirectory,
        remembering: Remembering,
        ready: Callable[[], None],
    ) -> None:
        try:
            await self._serve(node, services, ready)
        finally:
            signal.alarm(ENDING)
            if self._anew.is_set():  # a session that is over has nothing to say
                await self._supervisor.stop()
            else:
                await node.leave(self._supervisor.stop)
            await remembering.save()
            if not node.inventories.opening:
                self._accept_store = False  # a person has said so of this store, not of what may come next
            await directory.close()
            await self._close_all(node)

    def _pool_specs(self) -> Mapping[str, StoragePoolSpec]:
        return self._node.pools.specs() if self._node is not None else {}

    def _health(self, probe: HealthProbe) -> NodeHealth:
        """What the heartbeats tell of this node."""
        node = self._node
        if node is None:
            return probe.health
        controllers = (f"controller {n}: {why}" for n, why in sorted(node.agent.controller_errors.items()))
        return replace(
            probe.health,
            store=node.cache.healthy,
            problems=(*probe.health.problems, *controllers, *self._failed_loops()),
        )

    async def _serve(self, node: Node, services: ApiServices, ready: Callable[[], None]) -> None:
        socket = self._config.socket
        runner = await serve(
            build_app(services),
            self._config.socket_path,
            group=socket.group,
            mode=int(socket.mode, 8),
        )
        try:
            ports = {**scrape_port(self._config, services), **https_port(self._config, runner, services)}
            self._supervisor.start({**other_nodes(self._config, node), **ports})
            ready()
            await first_of(self._stop, self._anew)
            log.info("stopping; guests are left running")
        finally:
            await runner.cleanup()

    def _services(self, node: Node, logs: ClusterLog, liveness: Liveness, losses: Losses) -> ApiServices:
        objects = Objects(node.cache, liveness.line)
        liveness.subscribe(objects.seen_anew)

        def controller_of(vm: str) -> Controller | None:
            spec = node.views.vm(vm)
            return node.ports.controllers.get(spec.controller) if spec is not None else None

        def console_for(vm: str) -> Any:
            controller = controller_of(vm)
            return controller.console if controller is not None else None

        def guest_for(vm: str) -> Any:
            controller = controller_of(vm)
            return controller.guest if controller is not None else None

        def standing(name: str) -> Standing | None:
            line = liveness.line(name)
            return Standing(line.standing) if line is not None else None

        manifests = Manifests(node.manifests)
        absent = partial(absence, node.ports, node.membership)
        plans = Plans(node.views, CLOCK, node.manifests.reader, manifests, absent)
        return ApiServices(
            objects=objects,
            manifests=manifests,
            intents=Intents(node.views, node.writer, CLOCK, IDS, node.power.requests.let_back),
            events=EventLog(node.cache),
            console_for=console_for,
            guest_for=guest_for,
            version=lambda: version_info(node.name),
            live=self._failed_loops,
            ready=lambda: self._problems(node),
            status=lambda: self._status(node, liveness),
            placement=lambda: self._placement(node, liveness),
            read_only=node.frozen,
            usage=UsageDesk(node.name, objects, node.ports.controllers, host_usage, CLOCK),
            users=users_of(node),
            secret=secret_of(self._config),
            note=partial(note, node),
            way=partial(way_to, self._config, node),
            metrics=partial(samples, node, objects, losses),
            members=Members(node.views, node.writer, standing),
            confirmations=node.confirmations,
            logs=logs,
            disks=node.locks,
            snapshots=node.snapshots,
            backups=node.backups,
            adoptions=node.adoptions,
            plans=plans,
            migrations=MigrationRequests(node.views, node.writer, CLOCK, IDS, absent),
            power=node.power.requests,
            rebalancing=RebalanceRequests(node.views, node.writer, CLOCK, IDS, plans, node.events.record),
        )

    async def _placement(self, node: Node, liveness: Liveness) -> dict[str, Any]:
        found: dict[str, Any] = encode(await placement_of(node, liveness))
        return found

    def _failed_loops(self) -> tuple[str, ...]:
        return tuple(f"loop {name}: {why}" for name, why in sorted(self._supervisor.failed.items()))

    def _problems(self, node: Node) -> tuple[str, ...]:
        """Why this node is not ready, one line each."""
        found = list(self._failed_loops())
        if not node.cache.healthy:
            found.append("the store does not answer")
        if node.frozen():
            found.append(node.frozen())
        found += [f"controller {n}: {why}" for n, why in sorted(node.agent.controller_errors.items())]
        return tuple(found)

    def _status(self, node: Node, liveness: Liveness) -> dict[str, Any]:
        return {
            "node": node.name,
            "session": node.begun.session,
            "master": node.elector.epoch is not None,
            "epoch": node.elector.epoch.epoch if node.elector.epoch is not None else None,
            "frozen": node.frozen(),
            "problems": list(self._problems(node)),
            "cluster": {"name": node.begun.cluster.name, **encode(liveness.view())},
            "timers": encode(node.ports.timers),
            "fencing": fencing_of(node),
            "power": node.power.requests.view(),
            "rebalance": _rebalance(node),
            "store": self._store_status(node),
            "agent": {"queued": node.agent.queued},
            "manifests": {
                "directory": str(self._config.manifests_path),
                **asdict(node.manifests.status()),
            },
            "controllers": {
                name: node.agent.controller_errors.get(name, "ok") for name in sorted(node.ports.controllers)
            },
            "pools": {name: str(why) for name, why in sorted(node.pools.errors.items())},
        }

    def _store_status(self, node: Node) -> dict[str, Any]:
        store = self._config.store
        schema = node.views.record(keys.SCHEMA, SchemaRecord)
        where = (
            f"{store.pool}/{store.namespace}/{store.object}"
            if store.type is StoreType.RADOS
            else str(self._config.store_path)
        )
        return {
            "type": store.type.value,
            "path": where,
            "revision": node.cache.revision,
            "healthy": node.cache.healthy,
            "schema": schema.version if schema is not None else None,
        }

    async def _close_all(self, node: Node) -> None:
        for controller in node.ports.controllers.values():
            try:
                async with asyncio.timeout(5.0):
                    await controller.close()
            except (VclError, TimeoutError) as error:
                log.warning("controller %s: closing: %s", controller.name, error)
        await asyncio.to_thread(node.pools.close)


def _rebalance(node: Node) -> dict[str, Any]:
    record = node.views.record(keys.REBALANCE, RebalanceRecord)
    return dict(encode(record)) if record is not None else {}
