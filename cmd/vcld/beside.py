"""What the daemon sets beside a node's loops: a person's word on its way to the store, the tree of status,
the way to the other nodes' APIs, messages to people."""

from __future__ import annotations

from collections.abc import Mapping

from reconciler.adapters.http_api.node_sockets import NodeSockets, Tunnelling
from reconciler.adapters.notifications import Couriers
from reconciler.loops.assembly import Node
from reconciler.loops.host.supervisor import Life
from reconciler.loops.logs.events import EventLog
from reconciler.loops.logs.notifying import Notifying
from reconciler.loops.membership.heartbeats import endpoints
from reconciler.loops.status.liveness import Liveness
from reconciler.loops.status.status_tree import StatusTreeLoop
from reconciler.planning.status.vms import CLUSTER_NAME
from reconciler.ports.transport import Endpoint
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, EventType
from vcld.config import Config
from vcld.parts import CLOCK


def status_tree(node: Node, liveness: Liveness) -> StatusTreeLoop:
    """The tree with what this node sees of the others, in place of the one that knows the store only."""
    tree = StatusTreeLoop(node.cache, node.ports.status, CLOCK, merge=liveness.merged)

    def changed(names: frozenset[str]) -> None:
        claims = {item.key: node.views.record(item.key, Claim) for item in node.cache.prefix(keys.CLAIMS)}
        theirs = {key for key, claim in claims.items() if claim is not None and claim.node in names}
        tree.mark(frozenset(keys.member(name) for name in names) | theirs)

    liveness.subscribe(changed)
    return tree


def other_nodes(config: Config, node: Node) -> Mapping[str, Life]:
    """The loop that keeps their sockets here; none without a mesh. For when this node's own is there: then no
    other daemon has this directory."""
    transport = node.ports.transport
    if transport is None or not isinstance(transport, Tunnelling):
        return {}

    def members() -> Mapping[str, Endpoint]:
        known = node.membership.members()
        return endpoints(known, known.keys() - {node.name})

    socket = config.socket
    sockets = NodeSockets(
        transport, members, config.socket_path, group=socket.group, mode=int(socket.mode, 8)
    )
    return {"node sockets": sockets.run}


def notifying(node: Node) -> Notifying:
    """Tells people of events, while this node is master."""

    def failed(words: str) -> None:
        node.events.record(EventType.NORMAL, Kind.CLUSTER, CLUSTER_NAME, "NotDelivered", words)

    name, events = node.begun.cluster.name, EventLog(node.cache)
    return Notifying(node.name, name, events, node.views, node.writer, CLOCK, Couriers(node.name), failed)
