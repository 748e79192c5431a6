"""People who write rules for placement."""

from __future__ import annotations

import pytest

from reconciler.sim.people.stewards import Stewards
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import Agenda, World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_vcl_takes_their_rules_and_all_vms_run_when_they_have_taken_them_back() -> None:
    with World(seed=3) as world:
        cluster, agenda = Site(world).started().cluster, Agenda(60.0)
        for vm in VMS:
            cluster.save("r1", f"virtualmachine-{vm}.yaml", virtual_machine(vm, disk="1Gi", memory="4Gi"))
        stewards = Stewards(cluster, 3)
        stewards.begin(agenda, 0.5)
        agenda.play(world.schedule)
        world.run_for(agenda.ends - 1.0)
        assert stewards.at_work.endswith("still has a rule")
        for words in ("Node/r1: configured", "PlacementConstraint/one: configured", "rebalancing begins"):
            assert world.log.said(words)
        assert not world.log.said("not taken")
        world.run_for(30.0)
        assert not stewards.at_work
        assert [vm for vm in VMS if not running(cluster, vm)] == []


def test_they_leave_the_vms_of_other_people_alone() -> None:
    with World(seed=3) as world:
        manual = virtual_machine("web", disk="1Gi", runStrategy="Manual")
        cluster = Site(world, vm=manual).cluster
        Stewards(cluster, 3).begin(Agenda(1.0), 1e9)
        world.run_for(10.0)
        assert cluster.hosts["r1"].directory.files["web.yaml"] == manual
