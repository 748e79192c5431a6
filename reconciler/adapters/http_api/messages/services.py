"""What the API needs of the daemon. The handlers carry requests to these and answers back: they decide
nothing."""

from __future__ import annotations

import secrets
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

from reconciler.loops.access.users import Users
from reconciler.loops.adoption.adopting import Adoptions
from reconciler.loops.backups.desk import BackupDesk
from reconciler.loops.disks.access.unlocking import DiskLocks
from reconciler.loops.fencing.confirmations import Confirmations
from reconciler.loops.guests.intents import Intents
from reconciler.loops.logs.cluster_log import ClusterLog
from reconciler.loops.logs.events import EventLog
from reconciler.loops.membership.members import Members
from reconciler.loops.migration.rebalance_requests import RebalanceRequests
from reconciler.loops.migration.requests import MigrationRequests
from reconciler.loops.placement.plans import Plans
from reconciler.loops.power.requests import PowerDesk
from reconciler.loops.snapshots.desk import SnapshotDesk
from reconciler.loops.status.objects import Objects
from reconciler.loops.status.usage import UsageDesk
from reconciler.ports.controller import Console, Guest
from reconciler.ports.manifests import ManifestService
from reconciler.ports.metrics import MetricsSource
from reconciler.resources.kinds import Kind


@dataclass(frozen=True, slots=True, kw_only=True)
class Limits:
    """Seconds and bytes. `read` and `change` are the deadlines of simple calls, `apply` that of manifests;
    `stall`: how long a reader of a stream may take nothing; `bookmark`: the longest silence of a watch."""

    read: float = 10.0
    change: float = 20.0
    apply: float = 60.0
    stall: float = 30.0
    bookmark: float = 10.0
    body: int = 16 * 2**20
    tail: int = 2**20


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiServices:
    """The daemon's parts. The callables answer at once.

    `console_for`, `guest_for`: those of the controller that runs the VM of this name on this node, or None
    (it runs elsewhere, or its controller has none). `read_only`: why nothing may be changed now, or empty (a
    store that is not to be trusted). `version`: the answer of /version. `live`, `ready`: what is wrong, one
    line each; nothing is well. `status`: the answer of /apis/vcl/v1/status. `placement`: that of
    /apis/vcl/v1/placement, for which the controllers are asked. `members`: takes nodes out of the cluster;
    None where nobody is a member. `confirmations`: takes a person's word that a node is down; None where
    nobody is fenced. `logs`: None when this daemon keeps no log for readers. `plans`: what would happen; None
    where nothing is placed. `migrations`: takes requests for live ones; None likewise. `adoptions`: makes
    existing domains VMs; None without controllers. `power`: shuts the cluster down; None where nothing can
    be. `rebalancing`: moves VMs to where they are better off; None where nothing is placed. `usage`: what
    this node and its VMs use; None where that is not measured. `users`: who may use the API from elsewhere;
    without them nobody may. `note(about, message)`: records as an event who did what, of this node when it is
    about no object. `secret`: this node's, for the tickets of browsers. `way`: the path of the socket
    that leads to a node's API; None for no member."""

    objects: Objects
    manifests: ManifestService
    intents: Intents
    events: EventLog
    console_for: Callable[[str], Console | None]
    guest_for: Callable[[str], Guest | None]
    version: Callable[[], Mapping[str, Any]]
    live: Callable[[], tuple[str, ...]]
    ready: Callable[[], tuple[str, ...]]
    status: Callable[[], Mapping[str, Any]]
    placement: Callable[[], Awaitable[Mapping[str, Any]]]
    members: Members | None = None
    confirmations: Confirmations | None = None
    logs: ClusterLog | None = None
    disks: DiskLocks | None = None
    snapshots: SnapshotDesk | None = None
    backups: BackupDesk | None = None
    adoptions: Adoptions | None = None
    plans: Plans | None = None
    migrations: MigrationRequests | None = None
    power: PowerDesk | None = None
    rebalancing: RebalanceRequests | None = None
    usage: UsageDesk | None = None
    users: Users | None = None
    secret: bytes = field(default_factory=secrets.token_bytes)
    note: Callable[[tuple[Kind, str] | None, str], None] = lambda about, message: None
    way: Callable[[str], str | None] = lambda node: None
    metrics: MetricsSource = tuple
    read_only: Callable[[], str] = str
    limits: Limits = field(default_factory=Limits)


SERVICES = web.AppKey("services", ApiServices)
