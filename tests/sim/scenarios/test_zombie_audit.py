"""The audit of second copies: a fence excuses one only while its daemon cannot pause it."""

import pytest

from reconciler.loops.fencing import isolation
from reconciler.planning.fencing.isolation import Decision, Measure
from reconciler.sim.guests.guests import Faults
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.invariants import InvariantBroken
from reconciler.sim.scenarios.zombie_audit import WITHIN
from reconciler.sim.world import World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


@pytest.fixture
def site():
    with World(seed=3) as world:
        yield Site(world).started()


def test_a_daemon_that_stands_still_is_excused_and_so_is_one_whose_hypervisor_fails(site):
    old = site.owner()
    site.world.node(old).pause()
    site.world.run_until(lambda: len(running(site.cluster, "web")) == 2, 60.0, "it runs twice")
    site.world.run_for(2 * WITHIN)
    site.cluster.hosts[old].suffer(Faults(unavailable=("destroy", "isolate")))
    site.world.node(old).resume()
    site.world.run_for(2 * WITHIN)
    assert len(running(site.cluster, "web")) == 2


def test_so_is_one_whose_hypervisor_is_well_again_and_has_old_calls_to_work_off(site):
    old = site.owner()
    site.world.node(old).pause()
    site.world.run_until(lambda: len(running(site.cluster, "web")) == 2, 60.0, "it runs twice")
    site.cluster.hosts[old].suffer(Faults(lag=10 * WITHIN))
    site.world.node(old).resume()
    site.world.run_for(2 * WITHIN)
    site.cluster.hosts[old].suffer(Faults())
    site.world.run_for(2 * WITHIN)
    assert len(running(site.cluster, "web")) == 2
    site.world.run_until(lambda: old not in running(site.cluster, "web"), 10 * WITHIN, "it is ended")


def test_a_copy_whose_daemon_does_not_notice_the_cut_is_found(site, monkeypatch):
    monkeypatch.setattr(isolation, "decide_isolation", lambda *_: Decision(measure=Measure.NOTHING))
    site.world.network.isolate(old := site.owner())
    site.world.storage.cut(old)
    with pytest.raises(InvariantBroken, match=f"vm web runs on {old} beside another copy"):
        site.world.run_for(30.0)
