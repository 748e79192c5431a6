"""Guests that misbehave, and hypervisors that take their time."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.sim.guests.guests import Faults
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.site.moods import Moods
from reconciler.sim.world import Agenda, World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


@pytest.fixture
def site() -> Iterator[Site]:
    with World(seed=3) as world:
        yield Site(world).started()


def test_a_start_waits_for_a_slow_ceph(site: Site) -> None:
    site.ceph.lags = dict.fromkeys(site.cluster.hosts, 4.0)
    site.cluster.save("r1", "db.yaml", virtual_machine("db", disk="1Gi"))
    assert site.world.run_until(lambda: running(site.cluster, "db"), 60.0, "it runs") > 4.0


def test_vcl_meets_each_kind_of_trouble_and_all_guests_run_in_the_end(site: Site) -> None:
    vms, agenda = ("a", "b", "c", "d", "e"), Agenda(600.0)
    for vm in vms:
        text = virtual_machine(vm, liveness="{periodSeconds: 2, timeoutSeconds: 1}", disk="1Gi")
        site.cluster.save("r1", f"{vm}.yaml", text)
    Moods(site.cluster, 3).begin(agenda, 1.0)
    agenda.play(site.world.schedule)
    site.world.run_for(agenda.ends + 0.001)
    assert all(host.faults == Faults() for host in site.cluster.hosts.values())
    assert site.ceph.lags == {}
    said = ("its QEMU process died", "kernel panicked", "ended by itself", "guest hangs", "told to fail")
    assert [words for words in (*said, "did not answer") if not site.world.log.said(words)] == []
    site.world.run_until(lambda: all(running(site.cluster, vm) for vm in vms), 120.0, "all run")
