"""A person downloads a newer template over the one that clones are built on."""

from dataclasses import replace

import pytest

from reconciler.sim.scenarios.verbs import ask_to_migrate, ask_where_it_is
from reconciler.sim.scenarios.writing import document
from reconciler.sim.world import World
from tests.loops.people import People, pool, vm

pytestmark = pytest.mark.slow

GOLDEN, CLONE = "/files/golden.raw", "/files/db.root.qcow2"
DISK = "{name: root, pool: files, source: {image: debian}}"
THEN, NOW = "2026-01-01T00:00:00Z", "2026-01-31T12:00:00Z"


@pytest.fixture
def people():
    with World(seed=3) as world:
        people = People(world)
        people.files.add(GOLDEN, size=1 << 30)
        people.save("debian", document("Image", "debian", "{pool: files, image: golden}").decode())
        people.save("db", vm("db", DISK))
        people.runs("db", CLONE)
        world.run_for(3.0)
        change(people.files, GOLDEN, changed=NOW)
        yield people


def change(files, path, **fields):
    files.files[path] = replace(files.get(path), **fields)


def test_the_vm_does_not_start_before_the_old_one_is_back(people):
    people.power_cut("db")
    people.says("db", f"is built on {GOLDEN} as of {THEN}", f"touch -d {THEN} {GOLDEN}")
    assert people.disks("db") == ()
    change(people.files, GOLDEN, changed=THEN, inode=people.files.next_inode())
    people.runs("db", CLONE)


def test_nor_after_a_failed_copy_in_its_place_was_taken_back(people):
    copy = "{name: root, image: other, replaces: files/db.root, source: {import: /srv/none.raw}}"
    people.save("db", vm("db", copy))
    people.power_cut("db")
    people.says("db", "/srv/none.raw")
    people.save("db", vm("db", DISK))
    people.says("db", f"is built on {GOLDEN} as of {THEN}")


def test_it_runs_on_and_is_not_migrated(people):
    home = people.home("db")
    ask_to_migrate(people.cluster, "r1", "db")
    people.world.run_for(30.0)
    assert (people.home("db"), people.disks("db")) == (home, (CLONE,))
    assert any(f"is built on {GOLDEN}" in told for told in people.events("db"))


def test_it_has_no_backup_that_would_push_the_good_ones_out(people):
    people.save("nas", document("BackupTarget", "nas", "{directory: /mnt/nas}").decode())
    ask_where_it_is(people.cluster, "r1", "db", "backup", lambda at: at.backups.back_up("db"))
    people.world.run_for(30.0)
    assert any(f"is built on {GOLDEN}" in told for told in people.events("db"))
    assert not people.cluster.backups.jobs


def test_a_guest_that_is_taken_over_does_not_make_the_new_one_count(people):
    backup = people.world.storage.cluster.backup()
    people.put_back(backup)
    assert people.disks("db") == (CLONE,)
    people.power_cut("db")
    people.says("db", f"is built on {GOLDEN} as of {THEN}")


def test_a_new_disk_is_built_on_the_new_one(people):
    people.save("db", vm("db", DISK.replace("}}", "}, image: anew, replaces: files/db.root}")))
    people.power_cut("db")
    people.runs("db", "/files/anew.qcow2")


@pytest.mark.parametrize("mend", [{"backing": "/files/old.raw"}, {"backing": None}, {"inode": 77}])
def test_a_clone_that_a_person_has_rebased_or_replaced_is_taken_as_it_is(people, mend):
    people.files.add("/files/old.raw", size=1 << 30)
    change(people.files, "/files/old.raw", changed=NOW)
    change(people.files, CLONE, **mend)
    people.power_cut("db")
    people.runs("db", CLONE)


def test_copies_of_which_each_node_has_its_own_may_differ_in_their_times(people):
    people.save("own", pool("own", "/own", shared=False))
    for day, host in enumerate(people.cluster.hosts.values(), start=1):
        host.files.add("/own/golden.raw", size=1 << 30)
        change(host.files, "/own/golden.raw", changed=f"2026-01-0{day}T00:00:00Z")
    people.save("debian", document("Image", "debian", "{pool: own, image: golden}").decode())
    for host in ("r1", "r2"):
        people.save("web", vm("web", DISK, nodeSelector=f"{{node: {host}}}"))
        people.runs("web", "/files/web.root.qcow2")
        assert people.home("web") == host
        people.save("web", vm("web", DISK, runStrategy="Halted"), wait=10.0)
