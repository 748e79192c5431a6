"""A purge takes what the VM had made and nobody else needs."""

import pytest

from reconciler.planning.disks.purging import Others, pools_naming, spared
from reconciler.resources.infrastructure import ImageSpec
from reconciler.resources.places import BaseRecord, Built
from reconciler.resources.virtualmachine import CloneSource, Cpu, Disk, DiskSource, VirtualMachineSpec


def vm(*disks, domain_xml=None):
    return VirtualMachineSpec(cpu=Cpu(cores=1), memory=2**26, disks=disks, domain_xml=domain_xml)


def why(*, made=True, base=None, vms=None, images=None):
    others = Others(vms=vms or {}, images=images or {}, default_pool="files")
    return spared({("files", "data"), ("again", "data")}, {"/files/data.raw"}, others, base, made=made)


def test_it_goes_when_nobody_else_needs_it():
    assert why(vms={"next": vm(Disk(name="root"))}) == ""


def test_what_was_there_before_stays():
    assert why(made=False) == "it was not made for this VM, which only used it"


@pytest.mark.parametrize(
    "other",
    [
        vm(Disk(name="data", image="data")),
        vm(Disk(name="data", pool="again", image="data")),
        vm(Disk(name="copy", source=DiskSource(clone=CloneSource(image="data")))),
        vm(Disk(name="copy", pool="again", source=DiskSource(clone=CloneSource(image="data")))),
        vm(Disk(name="copy", source=DiskSource(import_path="/files/data.raw"))),
        vm(domain_xml="<domain><disk><source file='/files/data.raw'/></disk></domain>"),
    ],
    ids=[
        "as a disk",
        "by another name of the pool",
        "to copy it",
        "in its pool",
        "to import it",
        "in its own XML",
    ],
)
def test_what_another_vm_names_stays(other):
    assert why(vms={"next": other}) == "VM 'next' names it"


@pytest.mark.parametrize("spec", [ImageSpec(image="data"), ImageSpec(path="/files/data.raw")])
def test_a_template_stays(spec):
    assert why(images={"golden": spec}) == "Image 'golden' names it"


def test_what_is_built_on_it_keeps_it_in_any_pool():
    clones = tuple(Built(pool="ceph", image=f"vm{number}.root") for number in range(6))
    assert why(base=BaseRecord(clones=clones[:1])) == "ceph/vm0.root is built on it"
    assert why(base=BaseRecord(clones=clones)).endswith("ceph/vm3.root and 2 more are built on it")


def test_only_pools_by_which_somebody_names_the_image_need_a_look():
    vms = {
        "next": vm(Disk(name="data", pool="again", image="data"), Disk(name="root", pool="away")),
        "copy": vm(Disk(name="copy", pool="away", source=DiskSource(clone=CloneSource(image="data")))),
    }
    images = {"data": ImageSpec(pool="ceph"), "golden": ImageSpec(pool="away")}
    others = Others(vms=vms, images=images, default_pool="files")
    assert pools_naming("data", others) == {"again", "away", "ceph"}
