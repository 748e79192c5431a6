"""Random runs that each have a mix of accidents of their own: swarm testing.

Where everything happens at once, one kind of accident hides another: no migration ends while the store is
away half of the time, and the shutdown that operators ask for mends a VM that was stuck.
"""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Any

from reconciler.sim.soak import KINDS, NEED_FENCING, Plan


def mixed(plan: Plan) -> Plan:
    """With the density, the pace and the further kinds that its seed draws."""
    dice = Random(f"{plan.seed}/swarm")
    share = dice.choice((0.2, 0.35, 0.6))
    kinds: dict[str, Any] = {kind: dice.random() < share or getattr(plan, kind) for kind in KINDS}
    kinds["fencing"] |= any(kinds[kind] for kind in NEED_FENCING)
    density, pace = dice.choice((0.005, 0.02, 0.05, 0.2)), dice.choice((0.3, 0.7, 1.5, 3.0))
    return replace(plan, density=density, pace=pace, **kinds)
