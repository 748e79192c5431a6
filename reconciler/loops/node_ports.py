"""What a node is put together from: everything outside of its loops."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from reconciler.loops.fencing.watchdog import WatchdogKeeper
from reconciler.loops.guests.node_status import NodeFacts
from reconciler.loops.host.context import Deadlines
from reconciler.loops.host.pools import BackendFactory
from reconciler.loops.membership.session import Entry
from reconciler.loops.power.orders import OrderKeeper
from reconciler.planning.manifests.parsed import ParseFile
from reconciler.planning.membership.store_memory import StorePast
from reconciler.planning.timers import Timers
from reconciler.ports.backup_runner import BackupRunner
from reconciler.ports.clock import Clock, Ids
from reconciler.ports.controller import Controller
from reconciler.ports.fencer import Fencer
from reconciler.ports.leases import Leases
from reconciler.ports.manifests import BaseStore, ManifestDirectory, StatusSink, StoppedList
from reconciler.ports.osds import Osds
from reconciler.ports.power import CephFlags, HostSwitch
from reconciler.ports.store import Store
from reconciler.ports.transport import Transport
from reconciler.resources.infrastructure import StoragePoolSpec
from reconciler.resources.membership import NodeHealth


@dataclass(frozen=True, slots=True, kw_only=True)
class NodePorts:
    """Everything outside of the loops. Without `transport` and `leases` the cluster is this one node.

    `pools` need no manifest; `health` is asked at every heartbeat and must be quick. Without `fencers` nobody
    is ever fenced; they come and go with the pools, and `assemble` adds the one that waits for watchdogs.
    Without `osds` Ceph is never told that any are down.
    `ceph_pools()`: the fsid of each pool that is on Ceph; `ceph_clients()`: the addresses of all clients of
    Ceph that this process has had. `begin_anew` ends this run of the daemon and begins the next.
    `shut_out()`: the store's storage lets this host in no more. `watchdog`: this host's own.
    `keeper`: what it knows of orders to shut down; `switch`: the host's power; `flags`: Ceph's. `past`: what
    this node remembers of its store.
    """

    entry: Entry
    clock: Clock
    ids: Ids
    store: Store
    transport: Transport | None
    leases: Leases | None
    controllers: Mapping[str, Controller]
    make_backend: BackendFactory
    pools: Mapping[str, StoragePoolSpec]
    backups: BackupRunner
    directory: ManifestDirectory
    bases: BaseStore
    parse: ParseFile
    stopped: StoppedList
    status: StatusSink
    facts: NodeFacts
    health: Callable[[], NodeHealth]
    keeper: OrderKeeper
    switch: HostSwitch | None = None
    flags: CephFlags | None = None
    fencers: Callable[[], Sequence[Fencer]] | None = None
    osds: Osds | None = None
    ceph_pools: Callable[[], Mapping[str, str]] = dict
    ceph_clients: Callable[[], Iterable[str]] = tuple
    watchdog: WatchdogKeeper | None = None
    begin_anew: Callable[[], None] = lambda: None
    shut_out: Callable[[], bool] = lambda: False
    reached: Callable[[str], None] = lambda point: None
    timers: Timers = field(default_factory=Timers)
    deadlines: Deadlines = field(default_factory=Deadlines)
    past: StorePast = field(default_factory=StorePast)
