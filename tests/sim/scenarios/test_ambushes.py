"""Accidents that wait for a write to the store."""

from __future__ import annotations

from random import Random

import pytest

from reconciler.resources import keys
from reconciler.resources.transactions import Compare, Put, Txn
from reconciler.sim.scenarios.ambushes import Ambushes
from reconciler.sim.world import Agenda, World

ENDS = 300.0


async def idles(ports) -> None:
    await ports.loop.create_future()


def played(key: str, writes: list[float], only: tuple[float, ...] | None = None):
    """Host b writes the key at those times. What happened, when people acted, and how many sprang."""
    with World(seed=1) as world:
        for name in "abc":
            world.add(name, idles)
        world.power_on()
        agenda, acts = Agenda(ENDS, only), []
        agenda.now_and_then(Random(1), 10 * ENDS, lambda: acts.append(world.now))
        ambushes = Ambushes(world, agenda, 1)
        ambushes.begin(0.1)
        agenda.play(world.schedule)
        compares, puts = (Compare(key=keys.session("b"), revision=0),), (Put(key=key, value=b"{}"),)
        for at in writes:
            world.at(
                at, lambda at=at: world.storage.cluster.apply(Txn(id=f"{at}", compares=compares, puts=puts))
            )
        world.run_for(2 * ENDS)
        return [line for line in world.log.lines if line.at > 0], acts, ambushes.sprung


def test_they_hit_the_writer_most_and_within_moments_of_its_write() -> None:
    writes = [float(at) for at in range(5, 300, 5)]
    lines, _, sprung = played(keys.claim("web"), writes)
    hits = [line for line in lines if line.text.split(":")[0] in ("pause", "power off", "kill", "stop")]
    assert sprung > 10
    assert all(line.at % 5 <= 0.201 for line in hits)
    assert sum(line.text.endswith(" b") for line in hits) > len(hits) / 2


def test_nothing_of_them_happens_once_all_is_healed() -> None:
    lines, acts, sprung = played(keys.claim("web"), [ENDS - 0.5 + step / 10 for step in range(100)])
    assert sprung > 0
    assert max([*acts, *(line.at for line in lines)]) < ENDS


@pytest.mark.parametrize(("key", "only"), [("event/1", None), (keys.claim("web"), ())])
def test_none_springs_at_other_keys_or_when_it_is_left_out(key: str, only: tuple[float, ...] | None) -> None:
    assert played(key, [float(at) for at in range(5, 300, 5)], only) == ([], [], 0)
