"""People who back VMs up and restore them, with a target that is not always well."""

from __future__ import annotations

import pytest

from reconciler.sim.people.keeping.archivists import MANIFESTS, Archivists
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import Agenda, World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_their_target_fails_backups_now_and_then_and_is_well_in_the_end() -> None:
    with World(seed=3) as world:
        cluster, agenda = Site(world).started().cluster, Agenda(120.0)
        for vm in "abcdef":
            cluster.save("r1", f"virtualmachine-{vm}.yaml", virtual_machine(vm, disk="1Gi"))
        Archivists(cluster, 4).begin(agenda, 1.0)
        agenda.play(world.schedule)
        world.run_for(agenda.ends + 0.001)
        assert world.log.said("/mnt/nas is no directory of vcl's backups")
        assert world.log.said("a block is not as it was written")
        assert cluster.backups.available
        assert not cluster.backups.damaged


def test_a_vm_that_is_restored_waits_for_the_target_and_gets_no_empty_disk() -> None:
    with World(seed=3) as world:
        site = Site(world, others=[MANIFESTS]).started()
        site.cluster.backups.available = False
        site.cluster.save("r1", "db.yaml", virtual_machine("db", disk="1Gi", backup="db/1"))
        world.run_for(30.0)
        assert world.log.said("/mnt/nas is no directory of vcl's backups; mount it")
        assert [name.image for name in site.ceph.images.images] == ["web.root"]
        site.cluster.backups.available = True
        world.run_until(lambda: running(site.cluster, "db"), 70.0, "it runs")
        assert site.ceph.restored == 1
