"""A host that has died, and was taken out of the cluster for good."""

from __future__ import annotations

import pytest

from reconciler.loops.reports.cluster import fencing_of
from reconciler.loops.status.fencing_samples import fencing_samples
from reconciler.resources.rebalancing import RebalanceScope
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.verbs import ask_to_forget, ask_to_migrate, ask_to_rebalance
from reconciler.sim.scenarios.writing import document
from reconciler.sim.world import World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def told_of_fences(site: Site) -> tuple[list[str], float]:
    loops = site.cluster.loops("r1")
    (count,) = (each.value for each in fencing_samples(loops.views) if each.name == "vcl_nodes_fenced")
    return list(fencing_of(loops)), count


def test_it_stays_fenced_and_nothing_waits_for_its_return() -> None:
    with World(seed=3) as world:
        site = Site(world).started()
        site.cluster.add("r4")
        world.node("r4").power_on()
        world.run_for(10.0)
        ask_to_migrate(site.cluster, "r1", "web", "r4")
        world.run_for(10.0)
        world.node("r4").power_off()
        world.run_for(30.0)
        assert told_of_fences(site) == (["r4"], 1)
        ask_to_forget(site.cluster, "r1", "r4")
        (home,) = running(site.cluster, "web")
        spec = f"{{type: NodeAntiAffinity, vms: {{names: [web]}}, nodes: {{names: [{home}]}}}}"
        site.cluster.save("r1", "away.yaml", document("PlacementConstraint", "away", spec))
        world.run_for(3.0)
        ask_to_rebalance(site.cluster, "r1", RebalanceScope.REPAIR)
        world.run_until(lambda: site.owner() != home, 30.0, "it is rebalanced")
        assert told_of_fences(site) == ([], 0)
        assert site.record("r4") is not None
        assert site.ceph.bars("r4")
