"""Another machine takes the name and the address of one that a fence agent has switched off."""

import pytest

from reconciler.sim.fencer import SimPowerFencer
from reconciler.sim.people.hosts.technicians import confirm_down
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.site.ports import SiteFencer
from reconciler.sim.world import World
from reconciler.testing.confirming import manual_fencer
from tests.loops.people import pool
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_a_persons_word_takes_it_off_the_blocklist():
    with World(seed=3) as world:

        def fencers(ceph, ports):
            agent = SimPowerFencer(lambda node: world.node(node).power_off())
            return SiteFencer(ceph, ports.name), agent, manual_fencer(ports)

        on_a_file = virtual_machine("web", disk="1Gi", pool="files")
        site = Site(world, fencers=fencers, vm=on_a_file, others=[pool("files", "/files").encode()])
        world.run_until(site.owner, 30.0, "it runs")
        victim = site.owner()
        asked = min({"r1", "r2"} - {victim})
        world.node(victim).power_off()
        world.run_for(30.0)
        assert site.record(victim).powered_off
        site.cluster.replace(victim)
        world.node(victim).power_on()
        world.run_for(30.0)
        assert site.ceph.bars(victim)
        confirm_down(site.cluster, asked, victim)
        world.run_until(lambda: site.record(victim) is None, 60.0, "it has come in")
        assert site.cluster.loops(victim) is not None
