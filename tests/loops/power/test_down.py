"""One host ends the guests of its controllers, and goes off itself when nothing can run there any more."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import pytest

from reconciler.loops.power.down import Machines, PowerDown, PowerDownContext
from reconciler.loops.power.orders import LISTEN, OrderKeeper
from reconciler.resources.domains import PauseReason
from reconciler.resources.shutdowns import PowerOrders, ShutdownOrder
from reconciler.sim.clock import VirtualClock
from reconciler.sim.controller import DummyController
from reconciler.sim.guests.guests import Faults, Guest, GuestFaults
from reconciler.sim.power import MemoryOrderBook, SimSwitch

DEADLINE = 60.0
AT_ONCE = {"*": GuestFaults(shutdown_delay=0.0)}


class Host:
    """r1, with the guest `web` under one controller and `db` under another, and an order to shut down."""

    def __init__(self, hosts: Mapping[str, Sequence[str]], book: MemoryOrderBook | None = None) -> None:
        self.clock = VirtualClock()
        self.controllers = {"one": DummyController(), "two": DummyController()}
        self.keeper = OrderKeeper(book or MemoryOrderBook(), self.clock, "r1", "boot1")
        self.switch = SimSwitch(lambda: None)
        self.down = PowerDown(
            PowerDownContext(
                node="r1",
                owns=lambda domain: domain.cluster_uid == "c1",
                clock=self.clock,
                keeper=self.keeper,
                controllers=self.controllers,
                machines=lambda: Machines(hosts=hosts),
                event=lambda *words: None,
                switch=self.switch,
            )
        )
        for name, controller in (("web", "one"), ("db", "two")):
            guest = Guest(name=name, uid=name, cluster_uid="c1", node="r1", pause=PauseReason.NONE)
            self.controllers[controller].hypervisor.put(guest, "Started")
            self.controllers[controller].hypervisor.faults = Faults(guests=AT_ONCE)

    async def shut_down(self) -> None:
        order = ShutdownOrder(id="a", deadline=DEADLINE, power_off=True)
        await self.keeper.learn(PowerOrders(orders=(order,)), given=True)

    async def after(self, seconds: float) -> None:
        """Let time pass, and look twice."""
        self.clock.advance(seconds)
        await self.down.step()
        await self.down.step()

    def runs(self) -> list[str]:
        return [guest.name for each in self.controllers.values() for guest in each.hypervisor.alive()]


@pytest.mark.parametrize("claimed", [True, False])
async def test_guests_of_a_controller_that_does_not_answer_may_run_and_hold_the_host(claimed: bool) -> None:
    host = Host({"web": ("r1",), "db": ("r1",)} if claimed else {})
    host.controllers["two"].hypervisor.faults = Faults(unavailable=("inventory",))
    await host.shut_down()
    await host.down.step()
    assert host.runs() == ["db"], "what is seen is ended all the same"
    assert host.down.word() == ("", ()), "the others are not told that this is all"
    assert ("db" in host.down.standing.where) is claimed
    for seconds in (1.0, DEADLINE):
        await host.after(seconds)
        assert (host.switch.told, host.down.standing.silent) == (0, ("r1",))
    await host.after(15.0)
    assert host.switch.told == 1, "batteries run out"


async def test_a_host_goes_off_when_every_controller_says_that_nothing_runs() -> None:
    host = Host({})
    await host.shut_down()
    await host.after(0.0)
    assert (host.runs(), host.switch.told) == ([], 1)


@pytest.mark.parametrize("news", ["none", "it is over", "another order"])
async def test_a_daemon_that_begins_listens_before_it_goes_on_with_an_order_on_its_disk(news: str) -> None:
    book = MemoryOrderBook()
    await Host({}, book).shut_down()
    host = Host({}, book)
    await host.after(LISTEN - 0.5)
    assert (host.runs(), host.switch.told) == (["web", "db"], 0)
    if news == "it is over":
        await host.keeper.learn(PowerOrders(ended=("a",)))
    if news == "another order":
        await host.keeper.learn(PowerOrders(orders=(ShutdownOrder(id="b", deadline=DEADLINE),)), given=True)
    await host.after(0.0 if news == "another order" else 0.5)
    assert (host.runs(), host.switch.told) == ((["web", "db"], 0) if news == "it is over" else ([], 1))


@pytest.mark.parametrize("obeys", [True, False])
async def test_a_guest_that_came_by_hand_is_asked_and_waited_for_and_never_ended(obeys: bool) -> None:
    """It has the mark of the node that it came from until it is taken over, which takes a store."""
    host = Host({})
    hypervisor = host.controllers["one"].hypervisor
    hypervisor.put(
        Guest(name="moved", uid="m", cluster_uid="c1", node="r2", pause=PauseReason.NONE), "Started"
    )
    if not obeys:
        hypervisor.faults = Faults(guests={**AT_ONCE, "moved": GuestFaults(refuses_shutdown=True)})
    await host.shut_down()
    for seconds in (0.0, DEADLINE):
        await host.after(seconds)
        assert (host.runs(), host.switch.told > 0) == (([], True) if obeys else (["moved"], False))
    await host.after(15.0)
    assert host.switch.told
