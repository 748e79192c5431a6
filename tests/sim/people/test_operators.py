"""People who plug disks, restart guests and shut the cluster down."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.loops.power.requests import ShutdownRequest
from reconciler.planning.guests.intents import Verb
from reconciler.sim.guests.guests import Faults
from reconciler.sim.people.operators import SPARE, Operators
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_shut_down
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import Agenda, World
from tests.loops.people import put_back
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


@pytest.fixture
def site() -> Iterator[Site]:
    with World(seed=3) as world:
        yield Site(world).started()


def test_the_spare_disk_goes_from_guest_to_guest_and_all_run_in_the_end(site: Site) -> None:
    for vm in VMS:
        site.cluster.save("r1", f"virtualmachine-{vm}.yaml", virtual_machine(vm, disk="1Gi"))
    writers, agenda = set(), Agenda(120.0)
    site.ceph.arrived.append(lambda it: it.image.image == SPARE and writers.add(it.qemu.vm))
    Operators(site.cluster, 3).begin(agenda, 1.0)
    agenda.play(site.world.schedule)
    site.world.run_for(agenda.ends + 30.0)
    assert len(writers) > 2
    for words in ("vcl pause", "vcl restart", "vcl reset", "vcl cluster start", "as second", "readOnly"):
        assert site.world.log.said(words)
    assert [vm for vm in (*VMS, "web") if not running(site.cluster, vm)] == []


@pytest.mark.parametrize("disk", [{"disk": "1Gi"}, {}], ids=["disk", "none"])
def test_it_is_not_plugged_in_among_the_devices_of_the_host(site: Site, disk) -> None:
    for vm in VMS:
        site.cluster.save("r1", f"virtualmachine-{vm}.yaml", virtual_machine(vm, device="gpu", **disk))
    agenda = Agenda(30.0)
    Operators(site.cluster, 3).begin(agenda, 1.0)
    agenda.play(site.world.schedule)
    site.world.run_for(agenda.ends)
    assert bool(site.world.log.said("plugged in")) == bool(disk)
    assert not site.world.log.said("spec.hostDevices")


def test_after_the_end_they_start_the_cluster_only_when_its_shutdown_has_ended_all_guests(site: Site) -> None:
    operators, host = Operators(site.cluster, 3), site.cluster.hosts[site.owner()]
    operators.begin(Agenda(1.0), 1e9)
    (before,) = site.cluster.guests(site.owner())
    host.suffer(Faults(unavailable=("shutdown", "destroy")))
    operators.start_all_anew()
    site.world.run_for(30.0)
    assert operators.at_work == "the shutdown has not ended web"
    host.suffer(Faults())
    site.world.run_until(lambda: not operators.at_work and running(site.cluster, "web"), 60.0, "it runs anew")
    assert before not in site.cluster.guests(site.owner())


def test_a_pause_that_an_older_store_does_not_know_lasts_until_they_resume_the_guest(site: Site) -> None:
    cluster, world = site.cluster, site.world
    cluster.save("r1", "virtualmachine-a.yaml", virtual_machine("a", disk="1Gi"))
    world.run_until(lambda: running(cluster, "a"), 30.0, "it runs")
    backup = world.storage.cluster.backup()
    ask_of_vm(cluster, "r1", Verb.PAUSE, "a")
    world.run_for(30.0)
    put_back(cluster, backup)
    assert not running(cluster, "a")
    assert world.log.said("paused outside vcl; `vcl resume a` lets it go on")
    Operators(cluster, 3).begin(Agenda(1.0), 1e9)
    world.run_until(lambda: running(cluster, "a"), 10.0, "it goes on")


def test_they_restart_a_guest_whose_disk_was_taken_out_while_it_came_and_no_daemon_ran(site: Site) -> None:
    cluster, world, plain = site.cluster, site.world, virtual_machine("a", disk="1Gi")
    cluster.save("r1", "a.yaml", plain)
    world.run_until(lambda: running(cluster, "a"), 30.0, "it runs")
    (host,) = running(cluster, "a")
    cluster.hosts[host].suffer(Faults(hang=("change",)))
    cluster.save(host, "a.yaml", plain.replace(b"}]", b"}, {name: data, pool: ceph, size: 1Gi}]"))
    world.run_until(lambda: site.claim("a").plugging, 10.0, "the disk is on its way")
    world.node(host).kill()
    cluster.hosts[host].suffer(Faults())
    cluster.save(host, "a.yaml", virtual_machine("a", disk="1Gi", note="taken out"))
    world.node(host).start()
    world.run_for(60.0)
    assert "name/ceph/a.data" in site.claim("a").disks
    Operators(cluster, 3).begin(Agenda(1.0), 1e9)
    world.run_for(30.0)
    assert running(cluster, "a")
    assert "name/ceph/a.data" not in site.claim("a").disks


def test_they_switch_the_hosts_on_that_a_shutdown_has_switched_off(site):
    ask_to_shut_down(site.cluster, "r1", ShutdownRequest(deadline=5.0, power_off=True))
    site.world.run_until(lambda: not any(node.on for node in site.world.nodes), 60.0, "all are off")
    Operators(site.cluster, 3).begin(Agenda(1.0), 1e9)
    site.world.run_until(lambda: running(site.cluster, "web"), 60.0, "it runs again")
