"""People who make new VMs of snapshots."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.sim.people.keeping.cloners import COPIES, Cloners
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.expect import running, wanted
from reconciler.sim.scenarios.invariants import Invariants
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import Agenda, World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


@pytest.fixture
def site() -> Iterator[Site]:
    with World(seed=3) as world:
        yield Site(world, audited=False).started()


def play(site: Site, seconds: float, pace: float) -> None:
    agenda = Agenda(seconds)
    Cloners(site.cluster, Invariants(site.cluster, rest=True).files, 3).begin(agenda, pace)
    agenda.play(site.world.schedule)
    site.world.run_for(agenda.ends + 15.0)


def test_their_vms_are_built_on_snapshots_and_run_in_the_end(site: Site) -> None:
    for vm in VMS:
        site.cluster.save("r1", f"virtualmachine-{vm}.yaml", virtual_machine(vm, disk="1Gi"))
    play(site, 40.0, 0.5)
    left = [vm for vm in COPIES if wanted(site.cluster, vm)]
    assert left
    assert all(running(site.cluster, vm) for vm in left)
    built = [name.image for name, image in site.ceph.images.images.items() if "@" in (image.parent or "")]
    assert sorted(image.partition(".")[0] for image in built) == left


def test_one_whose_snapshot_is_gone_gets_no_empty_disk_and_is_given_up(site: Site) -> None:
    text = virtual_machine("o", runStrategy="Manual", disk="1Gi", clone="web.root@gone")
    site.cluster.save("r1", "virtualmachine-o.yaml", text)
    play(site, 1.0, 1e9)
    assert site.world.log.said("its source image 'web.root' has no snapshot 'gone'")
    assert not wanted(site.cluster, "o")
    assert [name.image for name in site.ceph.images.images] == ["web.root"]
    assert not site.ceph.images.trash
