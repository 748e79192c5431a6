"""Records of disks are added where they are missing, and dropped when nobody needs them."""

import pytest

from reconciler.planning.disks.keeping import DiskFacts, tidy, without_place
from reconciler.resources import keys
from reconciler.resources.places import BaseRecord, Built, DiskPlace
from reconciler.resources.records import VolumeRecord
from reconciler.resources.virtualmachine import Cpu, Disk, VirtualMachineSpec

NOW = "2026-03-01T12:00:00Z"
VM = VirtualMachineSpec(
    cpu=Cpu(cores=1), memory=2**26, disks=(Disk(name="root"), Disk(name="data", pool="nas"))
)
ROOT = keys.volume("files", "web.root")


def volume(uid="web-1", trashed=""):
    return VolumeRecord(identity="a/1", uid=uid, created="2026-01-01T00:00:00Z", trashed=trashed)


def place(image, parent=""):
    return DiskPlace(disk="root", pool="files", image=image, identity="a/2", parent=parent)


def names(**volumes):
    facts = DiskFacts(living=(), volumes={ROOT: volume(**volumes)})
    return [disk.name for disk in without_place("web", "web-1", VM, "files", facts)]


def test_a_disk_that_an_older_version_made_has_no_place_yet():
    assert names() == ["root"]


def test_an_image_of_an_earlier_vm_of_the_name_or_in_the_trash_is_none_that_it_had():
    assert names(uid="web-0") == []
    assert names(trashed=NOW) == []


def test_a_disk_with_a_place_is_left_alone():
    facts = DiskFacts(
        living=(),
        volumes={ROOT: volume()},
        places={keys.place("web-1", "root"): place("web.root")},
    )
    assert without_place("web", "web-1", VM, "files", facts) == ()


def test_what_a_clone_is_built_on_is_noted_beside_the_clones_known():
    golden, other = keys.base("a/golden"), Built(pool="nas", image="other")
    facts = DiskFacts(
        living=["web-1"],
        places={keys.place("web-1", "root"): place("web.root", parent="a/golden")},
        bases={golden: BaseRecord(clones=(other,))},
    )
    done = tidy(facts, NOW)
    assert done.puts == {golden: BaseRecord(clones=(Built(pool="files", image="web.root"), other))}
    assert tidy(DiskFacts(living=["web-1"], places=facts.places, bases=done.puts), NOW).puts == {}


def test_what_a_tpm_remembers_goes_with_its_vm():
    facts = DiskFacts(living=["web-1"], tpms=[keys.tpm("web-1"), keys.tpm("gone")])
    assert tidy(facts, NOW).deletes == (keys.tpm("gone"),)


def test_places_go_with_their_vm_but_not_while_a_vm_cannot_be_read():
    key = keys.place("gone", "root")
    places = {key: place("gone.root")}
    assert tidy(DiskFacts(living=["web-1"], places=places), NOW).deletes == (key,)
    assert tidy(DiskFacts(living=["gone"], places=places), NOW).deletes == ()
    assert tidy(DiskFacts(living=None, places=places), NOW).deletes == ()


@pytest.mark.parametrize(
    ("trashed", "goes"), [("2026-01-29T12:00:00Z", True), ("2026-01-31T12:00:00Z", False)]
)
def test_a_tombstone_stands_for_thirty_days(trashed, goes):
    facts = DiskFacts(living=(), volumes={ROOT: volume(trashed=trashed)})
    assert tidy(facts, NOW).deletes == ((ROOT,) if goes else ())


def test_a_clone_without_a_vm_is_looked_for():
    golden, clone = keys.base("a/golden"), Built(pool="files", image="web.root")
    bases = {golden: BaseRecord(clones=(clone,))}
    assert tidy(DiskFacts(living=(), bases=bases), NOW).orphans == ((golden, clone),)
