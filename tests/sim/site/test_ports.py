"""A host's QEMUs as clients of the world's Ceph."""

from __future__ import annotations

import pytest

from reconciler.sim.guests.guests import ALL, Faults, GuestFaults
from reconciler.sim.world import World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_a_start_fails_when_its_host_is_blocklisted_while_the_qemu_comes_up() -> None:
    with World(seed=3) as world:
        site = Site(world, faults=Faults(guests={ALL: GuestFaults(start_delay=5.0)}))
        world.run_until(lambda: site.owner() and site.cluster.guests(site.owner()), 30.0, "it comes up")
        home = site.owner()
        site.ceph.blocklist.add(f"{world.node(home).address}:0/0", 60.0)
        world.run_for(6.0)
        assert not world.log.said("unexpected error")
        assert (site.alive_on(home), site.on(home)) == (False, [])
