"""A purge of an image that has only the name of the one that was made for the VM (SAFETY rule 23)."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.resources import keys
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, pool, vm

FILE = "/files/web.root.raw"
LOG = "{name: log, size: 1Gi, pool: files}"
WEBS = "{name: root, size: 1Gi, pool: files, image: web.root, replaces: files/web.root}"


@pytest.fixture
def people() -> Iterator[People]:
    """`web` has run, and is off."""
    with World(seed=3) as world:
        people = People(world)
        runs_once(people, "web", ROOT)
        yield people


def runs_once(people: People, name: str, disk: str, file: str = FILE) -> None:
    people.save(name, vm(name, disk))
    people.runs(name, file)
    people.save(name, vm(name, disk, runStrategy="Halted"), wait=10.0)


def copied_back(people: People) -> None:
    """A person puts a backup in its place."""
    people.files.add(FILE, size=people.files.files.pop(FILE).size)


def is_kept(people: People, started: bool) -> None:
    later, trashed = people.files.get(FILE).inode, list(people.files.trashed)
    if started:
        runs_once(people, "web", ROOT)
    people.delete("web")
    assert people.files.trashed == trashed
    assert people.files.get(FILE).inode == later
    assert any("kept files/web.root: " in event for event in people.events("web"))


@pytest.mark.parametrize("older_store", [False, True])
@pytest.mark.parametrize("started", [False, True])
def test_a_backup_in_its_place_goes_with_the_vm(people: People, started: bool, older_store: bool) -> None:
    if older_store:
        people.put_back(people.world.storage.cluster.backup())
        runs_once(people, "web", ROOT)
    copied_back(people)
    if started:
        runs_once(people, "web", ROOT)
    people.delete("web")
    assert people.files.trashed == ["/files/.trash/web.root.raw.1"]


@pytest.mark.parametrize("started", [False, True])
def test_the_disk_of_a_vm_that_an_older_store_has_not_heard_of_stays(people: People, started: bool) -> None:
    backup = people.world.storage.cluster.backup()
    people.delete("web")
    runs_once(people, "later", WEBS)
    people.delete("later", purge=False)
    people.put_back(backup)
    is_kept(people, started)


@pytest.mark.parametrize("called", ["files", "alias"])
@pytest.mark.parametrize("started", [False, True])
def test_an_image_stays_that_another_vm_has_had_first(people: People, started: bool, called: str) -> None:
    people.save("alias", pool("alias", "/files"))
    copied_back(people)
    runs_once(people, "later", WEBS.replace("pool: files", f"pool: {called}"))
    people.delete("later", purge=False)
    is_kept(people, started)


def test_of_two_vms_that_make_one_image_at_once_by_two_names_of_its_pool_only_the_first_has_made_it(
    people: People,
) -> None:
    people.save("alias", pool("alias", "/files"))
    names = {"a": "files", "b": "alias"}
    for name, called in names.items():
        people.save(name, vm(name, f"{{name: root, size: 1Gi, pool: {called}, image: data}}"), wait=0.0)
    people.world.run_for(10.0)
    first, second = sorted(names, key=people.disks, reverse=True)
    assert len(people.world.storage.cluster.list(keys.PLACES).items) == 3, "both have begun to make it"
    people.delete(first, purge=False)
    people.runs(second, "/files/data.raw")
    people.delete(second)
    assert people.files.trashed == []


def test_an_image_stays_that_came_while_the_vm_had_no_such_disk(people: People) -> None:
    runs_once(people, "web", LOG.replace("}", ", replaces: files/web.root}"), "/files/web.log.raw")
    copied_back(people)
    people.save("web", vm("web", ROOT, LOG))
    people.runs("web", FILE, "/files/web.log.raw")
    people.delete("web")
    assert people.files.trashed == ["/files/.trash/web.log.raw.1"]


def test_an_image_that_is_made_after_an_older_store_goes_with_its_vm(people: People) -> None:
    people.put_back(people.world.storage.cluster.backup())
    runs_once(people, "db", ROOT, "/files/db.root.raw")
    people.delete("db")
    assert people.files.trashed == ["/files/.trash/db.root.raw.1"]


def test_an_image_stays_that_another_vm_has_until_it_is_said_which_one_that_is_to_have(
    people: People,
) -> None:
    runs_once(people, "next", WEBS)
    people.save("new", pool("new", "/new"))
    people.save("next", vm("next", "{name: root, size: 1Gi, pool: new}"))
    people.says("next", "disk 'root' is files/web.root, and the manifest has it in new/web.root")
    people.delete("web")
    assert "kept files/web.root: VM 'next' has it" in people.events("web")


def test_a_purge_does_not_wait_for_the_next_try_of_a_start_that_keeps_failing(people: People) -> None:
    people.save("next", vm("next", WEBS))
    people.runs("next", FILE)
    people.save("web", vm("web", ROOT))
    people.says("web", "held by another VM", "(6 times)")
    asked = people.world.now
    people.delete("web")
    assert people.world.now - asked < 5.0
