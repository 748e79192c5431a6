"""No manifest names a VM's UEFI variables; it keeps them all the same while its disks and pools change."""

from dataclasses import replace

import pytest

from reconciler.sim.guests.lifecycle import DummyLifecycle
from reconciler.sim.world import World
from tests.loops.guests.steps.test_taking_over import UefiCluster
from tests.loops.people import ROOT, People, domain, pool, vm

pytestmark = pytest.mark.slow

OLD, NEW = "/files/db.nvram.raw", "/new/db.nvram.raw"
IN_NEW = ROOT.replace("files", "new")
MOVED = IN_NEW.replace("}", ", replaces: files/db.root, source: {clone: {pool: files, image: db.root}}}")


@pytest.fixture
def people():
    """With `db`, which has run."""
    with World(seed=3) as world:
        people = People(world, UefiCluster)
        people.files.add("/files/old.vars.raw", size=1 << 20)
        start(people, ROOT)
        people.runs("db", "/files/db.root.raw", OLD)
        yield people


def start(people, *disks):
    """Anew, with these."""
    people.save("db", vm("db", *disks, firmware="uefi", runStrategy="Halted"))
    people.runs("db")
    people.save("db", vm("db", *disks, firmware="uefi"))


def retire_their_pool(people):
    people.save("new", pool("new", "/new"))
    start(people, MOVED)
    people.runs("db", "/new/db.root.raw", OLD)
    people.save("files", None, wait=15.0)
    start(people, IN_NEW)


def test_they_are_found_when_their_pool_has_another_name(people):
    people.save("files", pool("new", "/files"), wait=15.0)
    start(people, IN_NEW)
    people.runs("db", "/files/db.root.raw", OLD)
    people.delete("db")
    assert OLD not in people.files.files, "they are still the VM's own"


def test_they_are_back_when_a_failed_copy_in_their_place_is_taken_back(people):
    start(
        people, ROOT, "{name: nvram, image: other, replaces: files/db.nvram, source: {import: /srv/none.fd}}"
    )
    people.says("db", "/srv/none.fd")
    start(people, ROOT)
    people.runs("db", "/files/db.root.raw", OLD)


def test_they_stay_when_a_disk_of_one_node_comes_first(people):
    people.save("own", pool("own", "/own", shared=False))
    start(people, "{name: scratch, size: 1Gi, pool: own}", ROOT)
    people.runs("db", "/own/db.scratch.raw", "/files/db.root.raw", OLD)


@pytest.mark.parametrize(
    ("answer", "root", "size"), [("image: db.root", "db", 2), ("replaces: files/db.root", "shop", 1)]
)
def test_they_come_along_when_the_vm_is_renamed_and_keeps_its_disk(people, answer, root, size):
    people.files.files[OLD] = replace(people.files.get(OLD), size=2 << 20)
    people.save("db", vm("shop", ROOT, firmware="uefi"))
    people.says("shop", "its data may be in files/db.root")
    people.save("db", vm("shop", f"{ROOT[:-1]}, {answer}}}", firmware="uefi"), wait=120.0)
    people.runs("shop", f"/files/{root}.root.raw", "/files/shop.nvram.raw")
    assert people.files.get("/files/shop.nvram.raw").size == size << 20


class Keeping(DummyLifecycle):
    """Each node has variables of the VM from some earlier start."""

    async def render(self, request, *, timeout):
        return replace(await super().render(request, timeout=timeout), variables="/files/kept.fd")


class KeepingCluster(UefiCluster):
    def _controller(self, ports, host):
        controller = super()._controller(ports, host)
        controller.lifecycle = Keeping(host.hypervisor)
        return controller


@pytest.mark.parametrize(("firmware", "size"), [("uefi", 2 << 20), ("uefi-secure", 1 << 20), (None, 1 << 20)])
def test_those_of_a_node_come_into_a_shared_pool_if_the_vm_has_run_with_them(firmware, size):
    with World(seed=3) as world:
        people = People(world, KeepingCluster)
        people.files.add("/files/old.vars.raw", size=1 << 20)
        people.files.add("/files/kept.fd", size=2 << 20)
        people.save("own", pool("own", "/own", shared=False))
        scratch = "{name: scratch, size: 1Gi, pool: own}"
        if firmware:
            people.save("db", vm("db", scratch, firmware=firmware))
            people.runs("db", "/own/db.scratch.raw")
        start(people, ROOT, scratch)
        people.runs("db", "/files/db.root.raw", "/own/db.scratch.raw", OLD)
        assert people.files.get(OLD).size == size


@pytest.mark.parametrize(("file", "size"), [("/files/own.fd", 3), ("", 2), ("/of/another/node.fd", 1)])
def test_so_do_those_of_a_domain_xml_that_leaves_the_firmware_to_vcl(file, size):
    with World(seed=3) as world:
        people = People(world, KeepingCluster)
        for name, mib in (("old.vars.raw", 1), ("kept.fd", 2), ("own.fd", 3)):
            people.files.add(f"/files/{name}", size=mib << 20)
        own = f"<loader type='pflash'>/usr/share/code.fd</loader><nvram>{file}</nvram>"
        people.save("db", vm("db", ROOT, domainXML=domain(system=own)))
        people.runs("db", "/files/db.root.raw", *filter(None, [file]))
        people.save("db", vm("db", ROOT, firmware="uefi"))
        people.power_cut("db")
        people.runs("db", "/files/db.root.raw", OLD)
        assert people.files.get(OLD).size == size << 20


def test_when_their_pool_is_gone_a_copy_is_asked_for_and_taken(people):
    retire_their_pool(people)
    people.says("db", "its UEFI variables are files/db.nvram", "copy that image to new/db.nvram")
    assert NEW not in people.files.files
    people.files.add(NEW, size=1 << 20)
    people.runs("db", "/new/db.root.raw", NEW)


def test_or_their_pool_comes_back(people):
    retire_their_pool(people)
    people.says("db", "apply the StoragePool 'files' again")
    people.save("files", pool("files", "/files"))
    people.runs("db", "/new/db.root.raw", OLD)


def test_or_they_are_given_up_with_the_vm(people):
    retire_their_pool(people)
    people.says("db", "delete the VM and apply it again")
    people.delete("db", purge=False)
    people.save("db", vm("db", IN_NEW, firmware="uefi"))
    people.runs("db", "/new/db.root.raw", NEW)


def test_those_of_an_earlier_vm_of_its_name_are_no_copy(people):
    people.save("new", pool("new", "/new"))
    people.delete("db", purge=False)
    people.files.add(NEW, size=1 << 20)
    people.save("db", vm("db", IN_NEW.replace("root", "data"), firmware="uefi"))
    people.runs("db", "/new/db.data.raw", NEW)
    people.save("new", None, wait=15.0)
    start(people, ROOT)
    people.says("db", "its UEFI variables are new/db.nvram", "files/db.nvram, in place of another VM's")
