"""What a daemon without its store says to the others, and hears of them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from types import SimpleNamespace

from reconciler.loops.power.orders import OrderKeeper
from reconciler.loops.power.waiting_heart import WaitingContext, WaitingHeart
from reconciler.planning.fencing.homecoming import LastRun
from reconciler.planning.timers import Timers
from reconciler.ports.transport import Endpoint, Link, Listener, Message, Topic
from reconciler.resources.codec import decode, encode
from reconciler.resources.membership import Heartbeat, Member
from reconciler.resources.shutdowns import PowerOrders, PowerWord, ShutdownOrder
from reconciler.sim.clock import VirtualClock
from reconciler.sim.power import MemoryOrderBook

LAST = LastRun(
    boot_id="boot-0",
    machine_id="m",
    cluster_uid="ours",
    session=4,
    members={name: Member(address=f"10.0.0.{n}", rank=n) for n, name in enumerate(("r1", "r2", "r3"))},
)
KNOWN = PowerOrders(orders=(ShutdownOrder(id="a", deadline=300.0),))


class Mesh:
    """Takes everything."""

    def __init__(self) -> None:
        self.peers: Mapping[str, Endpoint] = {}
        self.sent: list[tuple[str, Heartbeat]] = []
        self.listeners: list[Listener] = []

    def connect(self, peers: Mapping[str, Endpoint]) -> None:
        self.peers = peers

    def links(self) -> Mapping[str, Link]:
        return {}

    def send(self, node: str, message: Message) -> bool:
        self.sent.append((node, decode(Heartbeat, message.body)))
        return True

    def listen(self, listener: Listener) -> Callable[[], None]:
        self.listeners.append(listener)
        return lambda: self.listeners.remove(listener)

    def hear(self, name: str, power: PowerWord) -> None:
        """A heartbeat of that node arrives."""
        heartbeat = Heartbeat(node=name, session=1, boot_id="b", sequence=1, power=power)
        for listener in self.listeners:
            listener(name, Message(topic=Topic.HEARTBEAT, body=encode(heartbeat)))

    async def run(self) -> None:
        return None


@dataclass
class Host:
    """Node r3."""

    mesh: Mesh = field(default_factory=Mesh)
    clock: VirtualClock = field(default_factory=VirtualClock)

    def __post_init__(self) -> None:
        self.keeper = OrderKeeper(MemoryOrderBook(), self.clock, "r3", "boot-1")
        self.heart = WaitingHeart(
            WaitingContext(
                node="r3",
                boot_id="boot-1",
                version="1.0",
                last=LAST,
                transport=self.mesh,
                keeper=self.keeper,
                clock=self.clock,
                timers=Timers(),
                number=1000,
            )
        )

    def said(self) -> Heartbeat:
        """To r1, now."""
        self.heart.beat()
        return [heartbeat for node, heartbeat in self.mesh.sent if node == "r1"][-1]


def test_heartbeats_go_to_all_others_in_the_last_sessions_name_and_each_is_later() -> None:
    host = Host()
    said = [host.said(), host.said()]
    assert sorted(host.mesh.peers) == ["r1", "r2"]
    assert host.mesh.peers["r2"] == Endpoint(address="10.0.0.1", port=7480)
    assert [(h.node, h.session, h.boot_id, h.sequence) for h in said] == [
        ("r3", 4, "boot-1", 1001),
        ("r3", 4, "boot-1", 1002),
    ]
    assert all(h.waits and not (h.empty or h.eligible or h.health.store) for h in said)


def test_on_a_fenced_host_it_says_whether_anything_is_left() -> None:
    host = Host()
    for left in (True, False):
        host.heart.lobby = SimpleNamespace(empty=not left, obstacle="")
        assert (host.said().waits, host.said().empty) == (False, not left)


async def test_an_order_is_heard_and_one_that_is_given_here_is_told() -> None:
    host = Host()
    tasks = [asyncio.create_task(host.heart.run()), asyncio.create_task(host.keeper.run())]
    await asyncio.sleep(0)
    host.mesh.hear("r1", PowerWord(known=KNOWN, looked="a", standing=("db",)))
    await asyncio.sleep(0.01)
    assert host.keeper.order == KNOWN.orders[0]
    assert host.heart.words()["r1"].standing == ("db",)
    assert host.mesh.sent[-1][1].power.known == KNOWN, "told at once"
    await host.keeper.learn(PowerOrders(orders=(ShutdownOrder(id="b", deadline=9.0),)), given=True)
    assert host.mesh.sent[-1][1].power.under_way == ("b",)
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def test_it_speaks_against_a_node_only_after_having_listened_for_long() -> None:
    host = Host()
    task = asyncio.create_task(host.heart.run())
    await asyncio.sleep(0)
    assert host.said().hears == ("r1", "r2")
    host.clock.advance(4.0)
    host.mesh.hear("r1", PowerWord())
    host.clock.advance(4.0)
    assert host.said().hears == ("r1",)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
