"""A guest is taken over with what it writes to, also while its manifest asks for disks that are not made."""

from dataclasses import replace

import pytest

from reconciler.resources import keys
from reconciler.resources.records import Claim, load
from reconciler.sim.controller import DummyHost, DummyOptions
from reconciler.sim.guests.lifecycle import DummyLifecycle
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from tests.loops.disks.test_keeping import upgraded
from tests.loops.disks.test_older_store import edit_while_all_are_off
from tests.loops.people import ROOT, People, default_pool, pool, vm

pytestmark = pytest.mark.slow

OWN = "<domain><devices><disk type='file'><source file='/files/old.root.raw'/></disk></devices></domain>"
COPY = "{name: data, pool: files, source: {clone: {pool: files, image: old.vars}}}"
EDITS = {
    "none": vm("db", ROOT, domainXML=OWN),
    "added": vm("db", ROOT, ROOT.replace("root", "data"), domainXML=OWN),
    "cloned": vm("db", ROOT, COPY, domainXML=OWN),
    "cloned of no pool": vm("db", ROOT, COPY.replace("files, image", "none, image"), domainXML=OWN),
    "grown": vm("db", ROOT.replace("1Gi", "2Gi"), domainXML=OWN),
    "UEFI": vm("db", ROOT, domainXML=OWN, firmware="uefi"),
}


class Plain(DummyLifecycle):
    """As of a controller that is no Adopter: it does not tell what a guest writes to."""

    stranger = None


class UefiCluster(SimCluster):
    def _controller(self, ports, host):
        controller = super()._controller(ports, host)
        controller.host = DummyHost(host.hypervisor, DummyOptions(nvram_template="/files/old.vars.raw"))
        return controller


class PlainCluster(UefiCluster):
    def _controller(self, ports, host):
        controller = super()._controller(ports, host)
        controller.lifecycle = Plain(host.hypervisor)
        return controller


def forgotten(people, edit):
    """What `db` holds while it runs, and a store that has never heard of it; all daemons are off."""
    people.save("old", vm("old", ROOT, ROOT.replace("root", "vars")), wait=10.0)
    people.delete("old", purge=False)
    backup = people.world.storage.cluster.backup()
    people.save("db", EDITS["none"])
    people.runs("db", "/files/db.root.raw", "/files/old.root.raw")
    people.world.run_for(3.0)
    for host in people.cluster.hosts:
        people.world.node(host).stop()
    people.world.run_for(3.0)
    for host in people.cluster.hosts:
        people.cluster.save(host, "db.yaml", EDITS[edit].encode())
    return held(people), backup


def held(people):
    claim = people.stored(keys.claim("db"))
    assert claim is not None, people.status("db")
    return set(load(Claim, claim).disks)


@pytest.mark.parametrize("edit", EDITS)
@pytest.mark.parametrize("cluster", [UefiCluster, PlainCluster])
def test_it_holds_again_what_it_held(cluster, edit):
    with World(seed=3) as world:
        people = People(world, cluster)
        before, backup = forgotten(people, edit)
        people.put_back(backup)
        assert held(people) == before


def test_it_is_taken_over_though_its_next_start_would_ask_about_its_uefi_variables():
    """Without their record they are looked for in another pool than the one in which the guest has them."""
    with World(seed=3) as world:
        people = People(world, UefiCluster)
        people.save("new", pool("new", "/new"))
        people.save("cluster", default_pool("new"))
        people.save("old", vm("old", ROOT.replace("root", "vars")), wait=10.0)
        people.delete("old", purge=False)
        backup = world.storage.cluster.backup()
        people.save("db", vm("db", ROOT, firmware="uefi"), wait=15.0)
        images = {key for key in held(people) if not key.startswith("name/")}
        assert len(images) == 2
        edit_while_all_are_off(people, db=vm("db", ROOT.replace("files", "new"), firmware="uefi"))
        people.put_back(backup)
        assert held(people) == images
        people.save("db", vm("db", ROOT, firmware="uefi", runStrategy="Halted"))
        people.runs("db")
        people.save(
            "db", vm("db", ROOT.replace("root", "data").replace("files", "new"), ROOT, firmware="uefi")
        )
        people.says("db", "disk 'nvram' would be the new image new/db.nvram", "files/db.nvram")


@pytest.mark.parametrize("edit", EDITS)
def test_the_definition_goes_that_could_start_a_second_copy(edit):
    with World(seed=3) as world:
        people = People(world, UefiCluster)
        _, backup = forgotten(people, edit)
        home = people.home("db")
        (guest,) = (it for it in people.cluster.guests(home) if it.name == "db")
        people.cluster.put(home, replace(guest, defined=True, node="elsewhere"))
        people.put_back(backup)
        (now,) = (it for it in people.cluster.guests(home) if it.name == "db")
        assert (now.incarnation, now.defined, now.node) == (guest.incarnation, False, home)


@pytest.mark.parametrize("edit", EDITS)
@pytest.mark.parametrize("cluster", [UefiCluster, PlainCluster])
def test_a_guest_of_schema_2_holds_all_its_images_by_the_names_of_today(cluster, edit):
    with World(seed=3) as world:
        people = People(world, cluster)
        before, _ = forgotten(people, "none")
        for host in people.cluster.hosts:
            world.node(host).start()
        people.save("db", EDITS[edit], wait=20.0)
        with upgraded(people):
            assert not before <= held(people)
        world.run_for(40.0)
        assert before <= held(people)
