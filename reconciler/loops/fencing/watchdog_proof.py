"""The fencer that waits until another host's hardware watchdog has reset it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from reconciler.loops.membership.presence import Membership
from reconciler.loops.store.views import Views
from reconciler.planning.fencing.watchdog import reset_within, software
from reconciler.ports.clock import Clock
from reconciler.ports.fencer import Guard
from reconciler.resources import keys
from reconciler.resources.errors import FenceFailed, FenceNotYet
from reconciler.resources.fencing import FenceMethod, FenceOrder, Proof, WatchdogExpired
from reconciler.resources.records import Session


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchdogFacts:
    """What is known of another node's watchdog. `period` in seconds, as its daemon has set it, in that
    `session` and boot; `lease_age`: for how long this node had watched its lease stand still when it looked
    last, at `looked`; `aliases`: other names that the host has had in that boot."""

    identity: str
    period: float
    session: int
    boot_id: str
    lease_age: float
    looked: float
    aliases: tuple[str, ...] = ()


class WatchdogFencer:
    """Waits; it changes nothing. `facts`: by the node's name, None when it has no armed watchdog."""

    id = "watchdog"
    method = FenceMethod.WATCHDOG
    fsid = ""

    def __init__(self, facts: Callable[[str], WatchdogFacts | None], clock: Clock) -> None:
        self._facts = facts
        self._clock = clock
        self._armed: dict[str, tuple[int, float]] = {}
        """Of each node, in which session it is armed, and since when that is known here."""

    def unready(self, order: FenceOrder) -> str:
        """See Fencer. The wait begins when it is first found ready, while other fencers have their turn."""
        facts = self._facts(order.node)
        if facts is None:
            return f"{order.node} has no armed hardware watchdog"
        if software(facts.identity):
            return f"the watchdog of {order.node} is {facts.identity!r}, which is no proof"
        if facts.boot_id != order.boot_id:
            return f"the watchdog of {order.node} was armed in another boot than the one that is fenced"
        if facts.aliases:
            return (
                f"the watchdog of {order.node} may be fed by the lease of {facts.aliases[0]}, the same host"
            )
        if order.node not in self._armed or self._armed[order.node][0] != facts.session:
            self._armed[order.node] = facts.session, self._clock.monotonic()
        return ""

    async def fence(self, order: FenceOrder, guard: Guard, *, timeout: float) -> Proof:
        """See Fencer."""
        if why := self.unready(order):
            raise FenceFailed(why)
        facts = self._facts(order.node)
        assert facts is not None
        # A lease that stood still before the device was armed has reset nothing.
        unfed = min(facts.lease_age, facts.looked - self._armed[order.node][1])
        left = reset_within(facts.identity, facts.period) - unfed
        if left > 0:
            raise FenceNotYet(f"the watchdog of {order.node} has reset it for sure in {left:.0f} s", left)
        return WatchdogExpired(device=facts.identity, seconds=unfed)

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
    if session is None or session.watchdog is None or sight is None or membership.leases_read_at is None:
        return None
    others = views.records(keys.SESSIONS, Session).items()
    return WatchdogFacts(
        identity=session.watchdog.identity,
        period=session.watchdog.period,
        session=session.session,
        boot_id=session.boot_id,
        lease_age=sight.lease_age,
        looked=membership.leases_read_at,
        aliases=tuple(other for other, its in others if other != name and its.boot_id == session.boot_id),
    )


async def _nothing() -> None:
    return
