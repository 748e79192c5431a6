"""A disk that a VM has had by its domainXML alone gives way to no empty one unasked (SAFETY rule 21)."""

import pytest

from reconciler.sim.world import World
from tests.loops.people import ROOT, People, domain, vm

pytestmark = pytest.mark.slow

OLD, DATA = "/files/old.raw", "{name: data, size: 1Gi, pool: files}"
EDITS = {"vda": {"domainXML": domain(OLD)}, "root": {}}
"""By the name of the new disk: it goes over the one of the XML, or the XML goes."""


@pytest.fixture
def people():
    with World(seed=3) as world:
        people = People(world)
        people.files.add(OLD, size=2 << 30)
        people.save("db", vm("db", domainXML=domain(OLD)))
        people.runs("db", OLD)
        yield people


def restart(people, *disks, **more):
    people.save("db", vm("db", *disks, runStrategy="Halted", **more))
    people.runs("db")
    people.save("db", vm("db", *disks, **more))


@pytest.mark.parametrize("name", EDITS)
@pytest.mark.parametrize(
    ("answer", "size"),
    [("image: old", 2), ("source: {import: /files/old.raw}", 2), ("replaces: files/db.%s", 1)],
)
def test_it_is_asked_about_and_each_answer_holds(people, name, answer, size):
    disk = ROOT.replace("root", name)
    people.save("db", vm("db", disk, **EDITS[name]))
    people.says("db", f"would be the empty image files/db.{name}", f"its data may be in {OLD}")
    assert people.disks("db") == (OLD,)
    restart(people, disk, **EDITS[name])
    people.says("db", f"`source: {{import: {OLD}}}`", f"`replaces: files/db.{name}`")
    assert (people.disks("db"), list(people.files.files)) == ((), [OLD])
    people.save("db", vm("db", f"{disk[:-1]}, {answer.replace('%s', name)}}}", **EDITS[name]))
    path = OLD if answer == "image: old" else f"/files/db.{name}.raw"
    people.runs("db", path)
    assert people.files.get(path).size == size << 30


def test_a_disk_beside_it_is_not(people):
    restart(people, DATA, domainXML=domain(OLD))
    people.runs("db", "/files/db.data.raw", OLD)


def test_nor_when_its_file_has_moved(people):
    people.files.add("/files/moved.raw", size=2 << 30)
    restart(people, DATA, domainXML=domain("/files/moved.raw"))
    people.runs("db", "/files/db.data.raw", "/files/moved.raw")


@pytest.mark.parametrize(
    ("kept", "path"), [("image: old", OLD), (f"source: {{import: {OLD}}}", "/files/db.root.raw")]
)
def test_nor_when_another_disk_has_its_data(people, kept, path):
    restart(people, f"{{name: root, pool: files, {kept}}}", DATA)
    people.runs("db", path, "/files/db.data.raw")
