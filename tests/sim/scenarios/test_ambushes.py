"""Accidents that wait for a write to the store."""

from __future__ import annotations

from functools import partial
from random import Random

import pytest

from reconciler.resources import keys
from reconciler.resources.transactions import Compare, Put, Txn
from reconciler.sim.guests.guests import Faults
from reconciler.sim.scenarios.ambushes import Ambushes
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda, World
from reconciler.testing.manifests import parse

ENDS = 1000.0
WRITES = [float(at) for at in range(5, int(ENDS), 5)]


def played(key: str, writes: list[float], only: tuple[float, ...] | None = None):
    """Host b writes the key at those times. What happened, when people acted, and how many sprang."""
    with World(seed=1) as world:
        cluster = SimCluster(world, ("a", "b", "c"), parse)
        for node in world.nodes:
            node.power_on = lambda: None  # or its daemon would write too
        agenda, acts = Agenda(ENDS, only), []
        agenda.now_and_then(Random(1), 10 * ENDS, lambda: acts.append(world.now))
        ambushes = Ambushes(cluster, agenda, 1)
        ambushes.begin(0.1)
        agenda.play(world.schedule)
        compares, puts = (Compare(key=keys.session("b"), revision=0),), (Put(key=key, value=b"{}"),)
        for at in writes:
            world.at(at, partial(world.storage.cluster.apply, Txn(id=f"{at}", compares=compares, puts=puts)))
        world.run_for(2 * ENDS)
        assert all(host.faults == Faults() for host in cluster.hosts.values())
        return [line for line in world.log.lines if not line.node and line.at > 0], acts, ambushes.sprung


def test_they_hit_the_writer_most_and_within_moments_of_its_write() -> None:
    lines, _, sprung = played(keys.claim("web"), WRITES)
    hits = [line for line in lines if line.text.startswith(("store: cut for ", "store: stalled for "))]
    hits = [line for line in hits if not line.text.endswith("all")]
    assert sprung > len(hits) > 5
    assert any("the hypervisor of" in line.text for line in lines)
    assert all(line.at % 5 <= 0.201 for line in hits)
    assert sum(line.text.endswith(" b") for line in hits) > len(hits) / 2


def test_nothing_of_them_happens_once_all_is_healed() -> None:
    lines, acts, sprung = played(keys.claim("web"), [ENDS - 0.5 + step / 10 for step in range(100)])
    assert sprung > 0
    assert max([*acts, *(line.at for line in lines)]) <= ENDS


@pytest.mark.parametrize(("key", "only"), [("event/1", None), (keys.claim("web"), ())])
def test_none_springs_at_other_keys_or_when_it_is_left_out(key: str, only: tuple[float, ...] | None) -> None:
    assert played(key, WRITES, only) == ([], [], 0)
