"""A QEMU that fails after it has opened its images leaves a watch in Ceph, for half a minute."""

import pytest

from reconciler.sim.guests.guests import ALL, Faults, GuestFaults
from reconciler.sim.site.ceph import NO_MEMORY
from reconciler.sim.world import World
from tests.sim.site.site import Site


def failing(world: World, reason: str) -> tuple[Site, str]:
    """The VM does not start on the node that gets it first; that node."""
    site = Site(world, faults=Faults(guests={ALL: GuestFaults(start_failures=1000, failure_reason=reason)}))
    world.run_until(lambda: bool(world.log.said("tried again in")), 30.0, "it fails")
    home = world.log.said("tried again in")[0].node
    for name in site.cluster.hosts.keys() - {home}:
        site.cluster.hosts[name].suffer(Faults())
    return site, home


@pytest.mark.parametrize(("reason", "seconds"), [(NO_MEMORY, 120.0), ("BridgeMissing", 15.0)])
def test_the_node_tells_the_true_cause_each_time_and_gives_the_vm_up(reason: str, seconds: float) -> None:
    with World(seed=1) as world:
        site, home = failing(world, reason)
        world.run_until(lambda: site.counter() > 0, seconds, "it runs")
        assert site.owner() != home
        told = world.log.said("; tried again in", node=home)
        assert [f"vm web: {reason}:" in line.text for line in told] == [True] * 3
        assert site.ceph.blocklist.entries == {}
