"""A fenced host comes back while its daemon still works on what it had."""

from __future__ import annotations

import pytest

from reconciler.resources import keys
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults, Life
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_a_host_with_many_vms_comes_back_though_a_look_at_one_of_them_is_always_under_way() -> None:
    with World(seed=3) as world:
        site = Site(world)
        for number in range(30):
            site.cluster.save("r1", f"vm{number}.yaml", virtual_machine(f"vm{number}", disk="1Gi"))
        world.run_until(lambda: len(site.ceph.counters) == 31, 60.0, "all count")
        assert len(site.on("r3")) > 8
        site.ceph.refusal_seconds = 3.0
        world.network.isolate("r3")
        world.storage.cut("r3")
        world.run_until(lambda: site.ceph.bars("r3"), 30.0, "it is fenced")
        world.network.heal()
        world.storage.heal("r3")
        world.run_until(lambda: site.record("r3") is None, 30.0, "it takes work again")
        assert not site.ceph.bars("r3")


def test_a_host_is_let_in_whose_daemon_was_stopped_in_the_middle_of_its_fencing() -> None:
    with World(seed=3) as world:
        site = Site(world).started()
        host = site.owner()
        site.ceph.blocklist.hang = True
        site.vanish(host)
        world.run_until(lambda: site.record(host) is not None, 30.0, "its fencing has begun")
        site.awake(host)
        world.node(host).stop()
        site.ceph.blocklist.hang = False
        world.run_until(lambda: site.ceph.bars(host), 60.0, "it is fenced")
        world.node(host).start()
        world.run_until(lambda: site.record(host) is None, 60.0, "it takes work again")


def test_a_fenced_host_that_stays_out_says_once_that_its_status_is_not_written() -> None:
    with World(seed=3) as world:
        site = Site(world).started()
        host = site.owner()
        site.vanish(host)
        assert site.failed_over_from(host)
        site.ceph.blocklist.hang = True
        site.awake(host)
        world.run_for(60.0)
        assert sum("its status is not written: this host" in line.text for line in world.log.lines) == 1


@pytest.mark.parametrize("appears", [False, True], ids=["never", "late"])
def test_a_creation_that_was_not_answered_keeps_a_fenced_host_out_only_until_it_is_settled(
    appears: bool,
) -> None:
    late = Faults(guests={"web": GuestFaults(start_delay=150.0)})
    with World(seed=3) as world:
        site = Site(world, faults=late if appears else Faults(hang=("create",)))
        world.run_until(lambda: world.log.said("looking again in"), 90.0, "its creation is not answered")
        host = site.owner()
        site.vanish(host)
        for each in site.cluster.hosts.values():
            each.suffer(Faults())
        assert site.failed_over_from(host)
        site.awake(host)
        world.run_until(lambda: not site.ceph.bars(host), 200.0, "it is let in")
        assert [guest.life for guest in site.cluster.guests(host)] == [Life.ENDED] * appears


def test_a_start_that_a_daemon_has_left_and_that_never_opens_its_image_is_made_again() -> None:
    with World(seed=3) as world:
        site = Site(world).started()
        host = site.owner()
        site.cluster.hosts[host].suffer(Faults(guests={ALL: GuestFaults(start_delay=8.0)}))
        by_hand.destroy(site.cluster, "web")
        world.run_until(lambda: site.cluster.guests(host)[0].life is Life.PENDING, 30.0, "it is being made")
        world.node(host).kill()
        site.cluster.hosts[host].suffer(Faults())
        world.node(host).start()
        world.run_for(30.0)
        assert site.alive_on(host)
        assert site.on(host) == []
        counted = site.counter()
        world.run_until(lambda: site.counter() > counted + 5, 120.0, "the guest counts on")


def test_a_host_is_fenced_though_a_node_that_was_deleted_had_its_address() -> None:
    with World(seed=3) as world:
        site = Site(world).started()
        home = site.owner()
        former = Put(key=keys.session("r9"), value=stored(site.cluster, keys.session(home)))
        world.storage.cluster.apply(Txn(id="former", puts=(former,)))
        world.run_for(1.0)
        world.node(home).power_off()
        assert site.failed_over_from(home)


def test_a_host_that_has_booted_does_not_lift_its_fence_over_a_guest_that_came_while_it_waited() -> None:
    """Its daemon waits since it has another name; the host was empty when that began."""
    with World(seed=3) as world:
        site = Site(world, others=(virtual_machine("db", disk="1Gi"),)).started()
        world.run_for(10.0)
        host = site.claim("db").node
        assert site.owner() not in ("", host)
        site.cluster.rename(host, "renamed")
        world.node(host).power_off()
        world.node(host).power_on()
        world.run_for(0.5)
        by_hand.migrate(site.cluster, "web", host)
        world.run_until(lambda: site.ceph.bars(host), 30.0, "it is fenced")
        world.run_for(30.0)
        assert site.alive_on(host)
        assert site.ceph.bars(host)
