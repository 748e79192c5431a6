"""The fencer that waits until another host's hardware watchdog has reset it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from reconciler.loops.membership.presence import Membership
from reconciler.loops.store.views import Views
from reconciler.planning.fencing.watchdog import reset_within, software
from reconciler.ports.fencer import Guard
from reconciler.resources import keys
from reconciler.resources.errors import FenceFailed
from reconciler.resources.fencing import FenceMethod, FenceOrder, Proof, WatchdogExpired
from reconciler.resources.records import Session


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchdogFacts:
    """What is known of another node's watchdog. `period` in seconds, as its daemon has set it, in the boot
    `boot_id`; `lease_age`: for how long this node has watched its lease stand still."""

    identity: str
    period: float
    boot_id: str
    lease_age: float


class WatchdogFencer:
    """Waits; it changes nothing. `facts`: by the node's name, None when it has no armed watchdog."""

    id = "watchdog"
    method = FenceMethod.WATCHDOG
    fsid = ""

    def __init__(self, facts: Callable[[str], WatchdogFacts | None]) -> None:
        self._facts = facts

    def unready(self, order: FenceOrder) -> str:
        """See Fencer."""
        facts = self._facts(order.node)
        if facts is None:
            return f"{order.node} has no armed hardware watchdog"
        if software(facts.identity):
            return f"the watchdog of {order.node} is {facts.identity!r}, which is no proof"
        if facts.boot_id != order.boot_id:
            return f"the watchdog of {order.node} was armed in another boot than the one that is fenced"
        return ""

    async def fence(self, order: FenceOrder, guard: Guard, *, timeout: float) -> Proof:
        """See Fencer."""
        if why := self.unready(order):
            raise FenceFailed(why)
        facts = self._facts(order.node)
        assert facts is not None
        needed = reset_within(facts.period)
        if facts.lease_age < needed:
            left = needed - facts.lease_age
            raise FenceFailed(f"the watchdog of {order.node} has reset it for sure in {left:.0f} s")
        return WatchdogExpired(device=facts.identity, seconds=facts.lease_age)

    async def settle(self, order: FenceOrder, proof: Proof, *, timeout: float) -> None:
        """See Fencer."""
        await self.fence(order, _nothing, timeout=timeout)

    async def break_locks(self, order: FenceOrder, guard: Guard, *, timeout: float) -> tuple[str, ...]:
        """See Fencer."""
        return ()

    async def lift(self, order: FenceOrder, guard: Guard, *, clients: bool, timeout: float) -> None:
        """See Fencer."""

    async def close(self) -> None:
        """See Fencer."""


def facts_of(views: Views, membership: Membership, name: str) -> WatchdogFacts | None:
    """A node's watchdog, by its session and its lease."""
    session, sight = views.record(keys.session(name), Session), membership.sight(name)
    if session is None or session.watchdog is None or sight is None:
        return None
    armed = session.watchdog
    return WatchdogFacts(
        identity=armed.identity, period=armed.period, boot_id=session.boot_id, lease_age=sight.lease_age
    )


async def _nothing() -> None:
    return
