"""What becomes of a manifest file by accident stops no VM that cannot come back as it was, on its own disks
(SAFETY rules 21 and 22)."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.records import SpecRecord, load
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, vm

pytestmark = pytest.mark.slow


WEB = "/files/web.root.raw"
DB = "/files/db.root.raw"
BOTH = vm("web", ROOT, deletionPolicy="Delete") + "---\n" + vm("db", ROOT, deletionPolicy="Delete")


@pytest.fixture
def people() -> Iterator[People]:
    with World(seed=3) as world:
        made = People(world)
        for number in range(4):
            made.save(f"other{number}", vm(f"other{number}", runStrategy="Halted"), wait=0.5)
        yield made


def uid(people: People, name: str) -> str:
    value = people.stored(keys.spec(Kind.VIRTUAL_MACHINE, name))
    return load(SpecRecord, value or b"{}").metadata.uid


def inodes(people: People) -> dict[str, int]:
    return {path: file.inode for path, file in people.files.files.items()}


@pytest.mark.parametrize("file", ["web", "webserver"])
def test_a_vm_with_a_new_name_is_asked_about_its_disks(people: People, file: str) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", WEB)
    people.cluster.save("r1", "web.yaml", None)
    people.save(file, vm("webserver", ROOT))
    asked = people.says("webserver", "would be the new image files/webserver.root", "files/web.root")
    assert "VM 'web'" in asked
    assert people.disks("web") == (WEB,)
    people.save(file, vm("webserver", "{name: root, size: 1Gi, pool: files, image: web.root}"))
    people.runs("webserver", WEB)
    assert people.disks("web") == ()
    assert sorted(people.files.files) == [WEB]


def test_a_vm_that_gets_its_old_name_back_has_not_noticed(people: People) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", WEB)
    before = uid(people, "web")
    people.save("web", vm("webserver", ROOT), wait=20.0)
    people.save("web", vm("web", ROOT), wait=120.0)
    assert people.disks("web") == (WEB,)
    assert uid(people, "web") == before
    assert sorted(people.files.files) == [WEB]


@pytest.mark.parametrize("left", ["", "\0" * len(BOTH)], ids=["empty", "NUL bytes"])
def test_what_a_crash_leaves_of_a_file_stops_nothing(people: People, left: str) -> None:
    people.save("apps", BOTH)
    people.runs("db", DB)
    people.save("apps", left, wait=300.0)
    assert (people.disks("web"), people.disks("db")) == ((WEB,), (DB,))
    people.save("apps", BOTH)
    assert (people.disks("web"), people.disks("db")) == ((WEB,), (DB,))


@pytest.mark.parametrize("seconds", [30.0, 300.0])
def test_the_half_that_a_copy_had_not_brought_comes_back_as_it_was(people: People, seconds: float) -> None:
    people.save("apps", BOTH)
    people.runs("db", DB)
    before, who = inodes(people), uid(people, "db")
    people.save("apps", BOTH.partition("---\n")[0], wait=seconds)
    assert people.disks("web") == (WEB,)
    assert people.disks("db") == ((DB,) if seconds < 60 else ())
    people.save("apps", BOTH)
    people.runs("db", DB)
    assert inodes(people) == before
    assert uid(people, "db") == who


def test_a_rebase_that_waits_for_its_person_stops_nothing(people: People) -> None:
    people.save("web", vm("web", ROOT))
    people.save("new", vm("new", ROOT))
    people.runs("new", "/files/new.root.raw")
    before = uid(people, "new")
    people.cluster.save("r1", ".git/rebase-merge/done", b"")
    people.save("new", None, wait=600.0)
    assert people.disks("new") == ("/files/new.root.raw",)
    people.save("new", vm("new", ROOT))
    people.cluster.save("r1", ".git/rebase-merge/done", None)
    people.world.run_for(120.0)
    assert people.disks("new") == ("/files/new.root.raw",)
    assert uid(people, "new") == before
