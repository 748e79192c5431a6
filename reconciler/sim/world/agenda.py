"""When the accidents of a random run happen, and which of them are left out.

Invariant: what an accident draws follows from the seed and from the time at which it was drawn, whichever
others happen. So that time names it, and a run that failed can be tried with fewer.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator
from functools import partial
from random import Random

from reconciler.sim.world.schedule import Schedule


class Agenda:
    """Accidents are drawn for so many `seconds`. `only`: these happen, and no others; `gap`: a longer time
    without any of them is cut to that. `ends`: when all are over; `drawn`: those that happen."""

    def __init__(self, seconds: float, only: Collection[float] | None = None, gap: float = math.inf) -> None:
        self._seconds = seconds
        self._moved = None if only is None else _closer([*sorted(only), seconds], gap)
        self._acts: list[tuple[float, Random, float, Callable[[], object]]] = []
        self._kinds: list[tuple[Random, float, Callable[[], object]]] = []
        self.ends = seconds if self._moved is None else self._moved[seconds]
        self.drawn: set[float] = set()

    def moments(self, random: Random, rate: float) -> Iterator[float]:
        """Times at which something happens, `rate` times a second on the average; for each of them `random`
        begins anew."""
        dice, at = Random(random.random()), 0.0
        while (at := round(at + dice.expovariate(rate), 3)) < self._seconds:
            random.seed(dice.random())
            if self._moved is None or at in self._moved:
                self.drawn.add(at)
                yield at if self._moved is None else self._moved[at]

    def now_and_then(self, random: Random, every: float, act: Callable[[], object]) -> None:
        """`act`, which draws from `random`, is to happen `every` seconds on the average."""
        self._acts += [(at, random, random.random(), act) for at in self.moments(random, 1 / every)]
        self._kinds.append((random, every, act))

    def any_act(self, dice: Random) -> Callable[[], object]:
        """One more of those that happen now and then, each as likely as it is frequent."""
        ((random, _, act),) = dice.choices(self._kinds, [1 / every for _, every, _ in self._kinds])
        return partial(_happen, random, dice.random(), act)

    def play(self, schedule: Schedule) -> None:
        """Let them happen, counted from now."""
        for at, *what in self._acts:
            schedule.call_later(at, _happen, *what)


def _happen(random: Random, seed: float, act: Callable[[], object]) -> None:
    random.seed(seed)
    act()


def _closer(times: list[float], gap: float) -> dict[float, float]:
    moved, before, cut = {}, 0.0, 0.0
    for at in times:
        cut += max(0.0, at - before - gap)
        moved[at], before = round(at - cut, 3), at
    return moved
