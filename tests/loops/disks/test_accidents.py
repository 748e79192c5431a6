"""What people do to manifests and pools never puts a VM that has run on a blank disk, and never takes an
image from somebody who needs it (SAFETY rules 21 and 23)."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, default_pool, domain, pool, vm

pytestmark = pytest.mark.slow


DATA = "{name: data, size: 1Gi, pool: files, image: data}"


@pytest.fixture
def people() -> Iterator[People]:
    with World(seed=3) as world:
        yield People(world)


def test_another_default_pool_is_for_disks_to_come(people: People) -> None:
    people.save("new", pool("new", "/new"))
    people.save("cluster", default_pool("files"))
    people.save("web", vm("web", "{name: root, size: 1Gi}"))
    people.runs("web", "/files/web.root.raw")
    people.save("cluster", default_pool("new"))
    people.save("shop", vm("shop", "{name: root, size: 1Gi}"))
    people.runs("shop", "/new/shop.root.raw")
    people.power_cut("web")
    people.runs("web", "/files/web.root.raw")


def test_the_former_default_pool_outlasts_its_file_while_a_disk_is_in_it(people: People) -> None:
    people.save("new", pool("new", "/new"))
    people.save("cluster", default_pool("files"))
    people.save("web", vm("web", "{name: root, size: 1Gi}"))
    people.runs("web", "/files/web.root.raw")
    people.save("cluster", default_pool("new"))
    people.save("files", None, wait=120.0)
    people.power_cut("web")
    people.runs("web", "/files/web.root.raw")


def test_a_disk_under_another_name_is_asked_about_and_kept(people: People) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("web", vm("web", ROOT.replace("root", "system")))
    assert "`pool: files, image: web.root`" in people.says("web", "before you say whether it is 'root'")
    people.power_cut("web")
    asked = people.says("web", "disk 'system'", "files/web.root", "its disk 'root' until now")
    assert "write `pool: files, image: web.root`" in asked
    people.save("web", vm("web", "{name: system, size: 1Gi, pool: files, image: web.root}"))
    people.runs("web", "/files/web.root.raw")
    assert sorted(people.files.files) == ["/files/web.root.raw"]


def test_of_two_disks_that_went_the_one_whose_image_follows_its_name_is_offered(people: People) -> None:
    people.save("web", vm("web", ROOT, DATA))
    people.runs("web", "/files/web.root.raw", "/files/data.raw")
    people.save("web", vm("web", ROOT.replace("root", "system")))
    people.power_cut("web")
    asked = people.says("web", "disk 'system'", "files/web.root (its disk 'root'", "files/data (its disk")
    assert "to go on with the first, write `pool: files, image: web.root`" in asked


def test_a_disk_that_is_renamed_just_after_it_was_moved_is_asked_about(people: People) -> None:
    """Its new image is there, and the VM has not got as far as to record that."""
    people.save("new", pool("new", "/new"))
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("web", vm("web", ROOT, runStrategy="Halted"), wait=10.0)
    source = "replaces: files/web.root, source: {clone: {pool: files, image: web.root}}"
    people.save("web", vm("web", f"{{name: root, pool: new, {source}}}"), wait=0.0)
    people.world.run_until(lambda: "/new/web.root.raw" in people.files.files, 30.0, "it is copied")
    for name in people.cluster.hosts:
        people.world.node(name).kill()
    people.save("web", vm("web", "{name: system, size: 1Gi, pool: new}"))
    for name in people.cluster.hosts:
        people.world.node(name).start()
    people.says("web", "disk 'system'", "new/web.root (its disk 'root' until now)")


def test_a_guest_keeps_for_a_while_the_disk_that_half_a_file_has_lost(people: People) -> None:
    whole = vm("web", ROOT, DATA).replace(f"[{ROOT}, {DATA}]", f"\n    - {ROOT}\n    - {DATA}")
    both = ("/files/web.root.raw", "/files/data.raw")
    people.save("web", whole)
    people.runs("web", *both)
    people.save("web", whole[: whole.index(f"    - {DATA}")], wait=50.0)
    assert people.disks("web") == both
    people.save("web", whole, wait=30.0)
    assert people.disks("web") == both
    people.save("web", vm("web", ROOT), wait=50.0)
    assert people.disks("web") == both
    assert "its manifest has no disk 'data' any more: it is taken from the guest in 60 s" in people.events(
        "web"
    )
    people.runs("web", both[0])


def test_a_disk_that_gets_an_earlier_name_back_is_not_the_image_that_it_had_then(people: People) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    new = "{name: system, size: 1Gi, pool: files, replaces: files/web.root}"
    people.save("web", vm("web", new))
    people.power_cut("web")
    people.runs("web", "/files/web.system.raw")
    people.save("web", vm("web", ROOT))
    people.power_cut("web")
    asked = people.says("web", "disk 'root' would be files/web.root again", "its disk 'system' until now")
    assert "`pool: files, image: web.system`" in asked
    people.save("web", vm("web", ROOT.replace("}", ", replaces: files/web.system}")))
    people.runs("web", "/files/web.root.raw")


@pytest.mark.parametrize("missing", [10.0, 90.0], ids=["in its grace", "when it was stopped"])
def test_a_vm_that_came_when_one_like_it_went_is_another_one_once_both_are_there(
    people: People, missing: float
) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("web", None, wait=0.5)
    people.save("shop", vm("shop", ROOT))
    people.says(
        "shop", "its data may be in files/web.root (disk 'root' of VM 'web', whose manifest went when"
    )
    people.world.run_for(missing)
    assert people.disks("shop") == ()
    people.save("web", vm("web", ROOT))
    people.runs("shop", "/files/shop.root.raw")
    people.runs("web", "/files/web.root.raw")


def test_a_disk_in_another_pool_is_asked_about_and_moved_when_that_is_meant(people: People) -> None:
    people.save("other", pool("other", "/other"))
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("web", vm("web", "{name: root, size: 1Gi, pool: other}"))
    assert "a restart moves nothing" in people.says("web", "disk 'root' stays files/web.root")
    people.power_cut("web")
    asked = people.says("web", "is files/web.root, and the manifest has it in other/web.root")
    answer = "replaces: files/web.root"
    source = "source: {clone: {pool: files, image: web.root}}"
    assert answer in asked
    assert source in asked
    people.save("web", vm("web", f"{{name: root, size: 1Gi, pool: other, {answer}, {source}}}"))
    people.runs("web", "/other/web.root.raw")
    assert (
        people.files.get("/other/web.root.raw").allocated == people.files.get("/files/web.root.raw").allocated
    )
    # The answer stays in the manifest, and does nothing more.
    people.power_cut("web")
    people.runs("web", "/other/web.root.raw")


@pytest.mark.parametrize("origin", ["size: 1Gi", "source: {import: /srv/data.raw}"])
def test_a_disk_with_data_that_is_protected_is_not_taken_for_a_cd(people: People, origin: str) -> None:
    people.files.add("/srv/data.raw", size=1 << 30)
    people.save("other", pool("other", "/other"))
    data = f"name: data, {origin}"
    people.save("web", vm("web", ROOT, f"{{{data}, pool: files}}"))
    people.runs("web", "/files/web.root.raw", "/files/web.data.raw")
    protected = f"{data}, bus: sata, readOnly: true"
    people.save("web", vm("web", ROOT, f"{{{protected}, pool: files}}"))
    people.power_cut("web")
    people.runs("web", "/files/web.root.raw")
    people.save("web", vm("web", ROOT, f"{{{protected}, pool: other}}"))
    people.says("web", "disk 'data' stays files/web.data: a restart moves nothing")
    people.power_cut("web")
    people.says("web", "disk 'data' is files/web.data, and the manifest has it in other/web.data")
    assert "/other/web.data.raw" not in people.files.files


def test_a_pool_that_lies_elsewhere_starts_nothing_on_a_blank_disk(people: People) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("files", pool("files", "/elsewhere"))
    people.power_cut("web")
    people.says("web", "image 'web.root' was there before")
    people.save("files", pool("files", "/files"))
    people.runs("web", "/files/web.root.raw")


def test_two_vms_that_name_one_image_the_first_goes_and_the_image_stays(people: People) -> None:
    people.save("old", vm("old", DATA))
    people.runs("old", "/files/data.raw")
    inode = people.files.get("/files/data.raw").inode
    people.save("old", vm("old", DATA, runStrategy="Halted"), wait=10.0)
    people.save("next", vm("next", DATA, runStrategy="Halted"))
    people.delete("old")
    assert "kept files/data: VM 'next' names it" in people.events("old")
    people.save("next", vm("next", DATA))
    people.runs("next", "/files/data.raw")
    assert people.files.get("/files/data.raw").inode == inode


def test_who_names_a_purged_image_is_told_where_it_went_and_gets_no_blank_one(people: People) -> None:
    people.save("old", vm("old", DATA))
    people.runs("old", "/files/data.raw")
    people.delete("old")
    assert people.files.trashed == ["/files/.trash/data.raw.1"]
    people.save("next", vm("next", DATA))
    asked = people.says("next", "files/data went into the trash with VM 'old'")
    assert "mv -n /files/.trash/data.raw.1 /files/data.raw" in asked
    people.files.files["/files/data.raw"] = people.files.files.pop("/files/.trash/data.raw.1")
    people.runs("next", "/files/data.raw")


@pytest.mark.parametrize("known", [True, False], ids=["it is", "it may be: its manifest is still to come"])
def test_an_image_stays_that_is_named_by_another_name_of_its_pool(people: People, known: bool) -> None:
    if known:
        people.save("again", pool("again", "/files"))
    people.save("old", vm("old", DATA))
    people.runs("old", "/files/data.raw")
    people.save("next", vm("next", DATA.replace("pool: files", "pool: again"), runStrategy="Halted"))
    people.delete("old")
    assert "kept files/data: VM 'next' names it" in people.events("old")
    assert people.files.trashed == []


@pytest.mark.parametrize(
    "named",
    [
        vm("next", "{name: root, pool: files, source: {clone: {image: data}}}", runStrategy="Halted"),
        vm("next", "{name: root, pool: files, source: {import: /link/data.raw}}", runStrategy="Halted"),
        vm("next", domainXML=domain("/link/data.raw"), runStrategy="Halted"),
        "apiVersion: vcl/v1\nkind: Image\nmetadata: {name: next}\nspec: {path: /link/data.raw}\n",
    ],
    ids=["to be copied in its pool", "to be imported", "in a domainXML", "as a template"],
)
def test_an_image_stays_by_whichever_way_it_is_named(people: People, named: str) -> None:
    people.save("new", pool("new", "/new"))
    people.save("cluster", default_pool("new"))
    people.save("old", vm("old", DATA))
    people.runs("old", "/files/data.raw")
    people.files.files["/link/data.raw"] = people.files.get("/files/data.raw")
    people.files.pools["/link"] = people.files.pools["/files"]
    people.save("next", named)
    people.delete("old")
    assert any(told.endswith("'next' names it") for told in people.events("old"))
    assert people.files.trashed == []


@pytest.mark.parametrize("path", ["/files", "/other"], ids=["another name of it", "another pool"])
def test_who_names_a_purged_image_without_its_pool_is_told_where_it_went(people: People, path: str) -> None:
    people.save("other", pool("other", path))
    people.save("old", vm("old", DATA))
    people.runs("old", "/files/data.raw")
    people.delete("old")
    people.save("cluster", default_pool("other"))
    people.save("next", vm("next", "{name: data, size: 1Gi, image: data}"))
    asked = people.says("next", "may be in files/data (in the trash since VM 'old' was purged")
    assert "mv -n /files/.trash/data.raw.1 /files/data.raw" in asked
    people.save("next", vm("next", "{name: data, size: 1Gi, image: data, replaces: files/data}"))
    people.runs("next", f"{path}/data.raw")


IMAGE = "apiVersion: vcl/v1\nkind: Image\nmetadata: {name: golden}\nspec: {pool: files, image: golden.root}\n"


def test_a_template_is_not_written_under_its_clones_with_or_without_its_image_manifest(
    people: People,
) -> None:
    people.save("other", pool("other", "/other"))
    people.save("golden", vm("golden", ROOT))
    people.runs("golden", "/files/golden.root.raw")
    people.save("golden", vm("golden", ROOT, runStrategy="Halted"), wait=10.0)
    people.save("image", IMAGE)
    clone = "{name: root, pool: other, format: qcow2, source: {image: golden}}"
    people.save("clone", vm("clone", clone))
    people.runs("clone", "/other/clone.root.qcow2")
    people.delete("golden", kind=Kind.IMAGE)
    people.save("golden", vm("golden", ROOT))
    people.says("golden", "would write to an image on which other/clone.root is built")
    people.delete("golden")
    assert people.files.get("/files/golden.root.raw")
    assert people.disks("clone")


def test_a_template_is_not_written_under_clones_of_which_the_store_knows_nothing(people: People) -> None:
    """It was put back to before they were made, or is new."""
    people.save("other", pool("other", "/other"))
    people.files.add("/files/golden.root.raw", size=1 << 30)
    people.files.add("/other/later.qcow2", size=1 << 30)
    clone = people.files.files["/other/later.qcow2"]
    people.files.files["/other/later.qcow2"] = replace(clone, backing="/files/golden.root.raw")
    people.save("golden", vm("golden", ROOT))
    people.says("golden", "would write to an image on which other/later is built")
    del people.files.files["/other/later.qcow2"]
    people.runs("golden", "/files/golden.root.raw")


@pytest.mark.parametrize("told", [True, False], ids=["just purged", "long ago, or before an older store"])
def test_a_template_is_not_written_until_its_clone_has_left_the_trash(people: People, told: bool) -> None:
    people.files.add("/files/golden.root.raw", size=1 << 30)
    people.save("image", IMAGE)
    people.save("clone", vm("clone", "{name: root, pool: files, format: qcow2, source: {image: golden}}"))
    people.runs("clone", "/files/clone.root.qcow2")
    people.delete("clone")
    people.delete("golden", kind=Kind.IMAGE)
    if not told:
        people.world.storage.cluster.apply(Txn(id="lost", deletes=(keys.volume("files", "clone.root"),)))
    people.world.run_for(60.0)
    people.save("golden", vm("golden", ROOT))
    people.says("golden", "would write to an image on which files/clone.root is built", "from the trash too")
    del people.files.files["/files/.trash/clone.root.qcow2.1"]
    people.runs("golden", "/files/golden.root.raw")


def test_a_new_vm_whose_image_is_in_another_pool_is_asked_about(people: People) -> None:
    """As after a host was built anew, with its manifests: `defaultPool` comes a moment too late."""
    people.save("nas", pool("nas", "/nas"))
    people.save("web", vm("web", "{name: root, size: 1Gi, pool: nas}"))
    people.runs("web", "/nas/web.root.raw")
    people.delete("web", purge=False)
    people.save("cluster", default_pool("files"))
    people.save("web", vm("web", "{name: root, size: 1Gi}"))
    asked = people.says("web", "would be the new image files/web.root, and its data may be in nas/web.root")
    assert "write `pool: nas, image: web.root`" in asked
    people.save("cluster", default_pool("nas"))
    people.runs("web", "/nas/web.root.raw")


def test_manifests_that_arrive_one_after_the_other_find_the_disks_that_are_there(people: People) -> None:
    """A host is built anew, and `app.yaml` is copied a second before `cluster.yaml` and `nas.yaml`."""
    people.save("default", pool("default", "/default"))
    people.files.add("/nas/web.root.raw", size=1 << 30)
    inode = people.files.get("/nas/web.root.raw").inode
    people.save("app", vm("web", "{name: root, size: 1Gi}"), wait=1.0)
    people.save("cluster", default_pool("nas"), wait=1.0)
    people.save("nas", pool("nas", "/nas"))
    people.runs("web", "/nas/web.root.raw")
    assert people.files.get("/nas/web.root.raw").inode == inode
    assert list(people.files.files) == ["/nas/web.root.raw"]


def test_a_host_without_the_mount_makes_no_images_in_the_directory_below_it(people: People) -> None:
    people.cluster.hosts["r3"].files.mounted = None
    people.save("r3", "apiVersion: vcl/v1\nkind: Node\nmetadata: {name: r3, labels: {at: r3}}\nspec: {}\n")
    people.save("nas", pool("nas", "/nas"), wait=15.0)
    people.save("web", vm("web", "{name: root, size: 1Gi, pool: nas}", nodeSelector="{at: r3}"))
    said = people.says("web", "pool 'nas' is said to be shared", "sees another directory than r1, r2")
    assert "mount the same file system on every node" in said
    assert not people.cluster.hosts["r3"].files.files
    people.save("web", vm("web", "{name: root, size: 1Gi, pool: nas}"))
    people.runs("web", "/nas/web.root.raw")
    assert people.files.get("/nas/web.root.raw")


def test_hosts_that_were_installed_from_one_disk_image_do_not_block_one_another(people: People) -> None:
    for host in people.cluster.hosts.values():
        host.files.fsid = "cafe0001"
    people.save("files", pool("files", "/local", shared=False))
    for name in ("web", "db", "mail"):
        people.save(name, vm(name, ROOT))
    for name in ("web", "db", "mail"):
        people.runs(name, f"/local/{name}.root.raw")


def test_no_image_is_made_on_an_answer_that_was_taken_back_meanwhile(people: People) -> None:
    people.save("old", vm("old", DATA))
    people.runs("old", "/files/data.raw")
    people.delete("old")
    people.save("next", vm("next", DATA.replace("}", ", replaces: files/data}")), wait=0.0)
    people.world.run_until(lambda: people.stored(keys.claim("next")), 10.0, "it is claimed")
    key = keys.spec(Kind.VIRTUAL_MACHINE, "next")
    without = people.stored(key).replace(b'"replaces":"files/data",', b"")
    without = without.replace(b'"generation":1', b'"generation":2')
    people.world.storage.cluster.apply(Txn(id="edit", puts=(Put(key=key, value=without),)))
    people.says("next", "files/data went into the trash with VM 'old'")
    assert "/files/data.raw" not in people.files.files


def copied(into: str, gives_up: str = "files/web.root") -> str:
    return f"{{{into}, replaces: {gives_up}, source: {{clone: {{pool: files, image: web.root}}}}}}"


def fail_to_copy(people: People, *disks: str) -> None:
    """web has run on files/web.root. Each of these is to take its place, and there is no room for it."""
    people.save("new", pool("new", "/new"))
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("web", vm("web", ROOT, runStrategy="Halted"), wait=10.0)
    room, people.files.total = people.files.total, -1
    for disk in disks:
        people.save("web", vm("web", disk))
        people.says("web", "free some space")
    people.files.total = room


@pytest.mark.parametrize(
    "tries",
    [
        [copied("name: root, pool: new")],
        [copied("name: root, pool: files, image: one")],
        [copied("name: root, pool: files, image: one"), copied("name: root, image: two", "files/one")],
    ],
    ids=["another pool", "another name", "twice"],
)
def test_a_vm_has_its_disk_again_when_a_failed_copy_is_taken_back(people: People, tries: list[str]) -> None:
    fail_to_copy(people, *tries)
    people.save("web", vm("web", "{name: root, size: 1Gi}"))
    people.runs("web", "/files/web.root.raw")
    assert sorted(people.files.files) == ["/files/web.root.raw"]
    people.delete("web")
    assert "/files/web.root.raw" not in people.files.files  # it is still known as made for the VM


def test_a_purge_takes_the_disk_whose_failed_copy_was_taken_back(people: People) -> None:
    fail_to_copy(people, copied("name: root, pool: new"))
    people.save("web", vm("web", ROOT, runStrategy="Halted"))
    people.delete("web")
    assert "moved to their pools' trash: files/web.root" in people.events("web")


@pytest.mark.parametrize("failed", ["root", "system"])
def test_the_answer_for_a_failed_copy_is_none_for_an_empty_disk(people: People, failed: str) -> None:
    fail_to_copy(people, copied(f"name: {failed}, pool: files, image: one"))
    people.save("web", vm("web", "{name: system, size: 1Gi, pool: files}"))
    people.says("web", "disk 'system'", "files/web.root (its disk 'root' until now)")
    assert sorted(people.files.files) == ["/files/web.root.raw"]


def test_a_copy_takes_the_place_of_one_that_has_failed(people: People) -> None:
    fail_to_copy(people, copied("name: root, pool: files, image: one"))
    people.save("web", vm("web", copied("name: root, image: two", "files/one")))
    people.runs("web", "/files/two.raw")
    people.save("web", vm("web", "{name: root, size: 1Gi}"))
    people.power_cut("web")
    people.runs("web", "/files/two.raw")
