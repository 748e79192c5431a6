"""When another host's watchdog is a proof."""

from dataclasses import replace

import pytest

from reconciler.loops.fencing.watchdog_proof import WatchdogFacts, WatchdogFencer
from reconciler.planning.fencing.watchdog import MARGIN
from reconciler.resources.errors import FenceFailed
from reconciler.resources.fencing import FenceOrder, WatchdogExpired
from reconciler.testing.fencer_contract import CountingGuard

ORDER = FenceOrder(id="id", node="r3", incident="r3-5", boot_id="boot-1")
FACTS = WatchdogFacts(identity="iTCO_wdt", period=10.0, boot_id="boot-1", lease_age=25.0)


def watchdog(facts: WatchdogFacts | None) -> WatchdogFencer:
    return WatchdogFencer(lambda node: facts)


async def test_others_wait_two_periods_and_a_margin() -> None:
    proof = await watchdog(FACTS).fence(ORDER, CountingGuard(), timeout=1.0)
    assert proof == WatchdogExpired(device="iTCO_wdt", seconds=25.0)
    early = replace(FACTS, lease_age=2 * 10.0 + MARGIN - 0.1)
    with pytest.raises(FenceFailed, match="for sure in 0 s"):
        await watchdog(early).fence(ORDER, CountingGuard(), timeout=1.0)


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (None, "no armed hardware watchdog"),
        (replace(FACTS, identity="Software Watchdog"), "which is no proof"),
        (replace(FACTS, identity=""), "which is no proof"),
        (replace(FACTS, boot_id="boot-0"), "in another boot"),
    ],
)
async def test_a_watchdog_that_cannot_be_counted_on_is_no_proof(
    facts: WatchdogFacts | None, why: str
) -> None:
    assert why in watchdog(facts).unready(ORDER)
    with pytest.raises(FenceFailed, match=why):
        await watchdog(facts).fence(ORDER, CountingGuard(), timeout=1.0)
