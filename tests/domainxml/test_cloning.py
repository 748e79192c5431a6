"""Domains as people have them, adopted and cloned: the two guests share nothing that only one can have."""

from dataclasses import replace

import pytest
from vcl.manifests.cloning import cloned

from reconciler.domainxml.read import describe_xml
from tests.domainxml.test_adopt_round_trip import NAMES, adopted, built

UID = "a0000000-0000-4000-8000-0000000000ff"


def pair(name, host, paths, *, again=False):
    """The XML of both guests."""
    first = adopted(name)
    meta = {"name": first.name, "uid": first.uuid or UID}
    vm = {"apiVersion": "vcl/v1", "kind": "VirtualMachine", "metadata": meta, "spec": first.spec}
    written = (disk["name"] for disk in first.spec.get("disks", ()) if not disk.get("readOnly"))
    sources, new = {disk: {"backup": {"id": "x"}} for disk in written}, first.name if again else "second"
    second = replace(first, name=new, uuid=UID.replace("a", "b"), spec=cloned(vm, sources, new, {})["spec"])
    return built(first, host, paths), built(second, host, replace(paths, nvram="/second.fd"))


@pytest.mark.parametrize("name", NAMES)
def test_a_clone_has_addresses_and_disks_of_its_own(name, host, paths):
    first, second = map(describe_xml, pair(name, host, paths))
    assert [replace(nic, mac="") for nic in second.interfaces] == [
        replace(nic, mac="") for nic in first.interfaces
    ]
    assert {nic.mac for nic in first.interfaces} & {nic.mac for nic in second.interfaces} <= {""}
    assert not {*first.writable} & {*second.writable}
    assert [disk for disk in second.disks if disk.read_only] == [
        disk for disk in first.disks if disk.read_only
    ]


@pytest.mark.parametrize("name", NAMES)
def test_a_vm_that_comes_back_has_its_addresses_and_all_its_drives(name, host, paths):
    first, second = map(describe_xml, pair(name, host, paths, again=True))
    assert second.interfaces == first.interfaces
    assert [disk.target for disk in second.disks] == [disk.target for disk in first.disks]


@pytest.mark.libvirt
def test_libvirts_schema_knows_the_clones(host, paths, validate):
    validate(pair(name, host, paths)[1] for name in NAMES)
