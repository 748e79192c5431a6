"""A VM goes to the node whose own pool has its image, also when no record knows of that (SAFETY rule 21)."""

import asyncio
from functools import partial

import pytest

from reconciler.loops.disks.asking.own_pools import PATIENCE, OwnPools
from reconciler.loops.store.homes import writes_only_on
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.inventories import LEARNT, Learning
from reconciler.resources.places import OwnImages
from reconciler.resources.records import load
from reconciler.sim.fencer import SimPowerFencer
from reconciler.sim.guests.guests import ALL, Faults
from reconciler.sim.people.hosts.technicians import confirm_down
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_forget, ask_where_it_is
from reconciler.sim.scenarios.writing import document
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.confirming import manual_fencer
from tests.loops.people import ROOT, People, pool, vm

pytestmark = pytest.mark.slow

HOSTS = ("r1", "r2", "r3")
OWN, FILE = ROOT.replace("files", "own"), "/own/db.root.raw"
COPY = "{name: root, pool: own, source: {clone: {pool: own, image: golden}}}"


@pytest.fixture
def people():
    with World(seed=3) as world:
        yield with_pools(world, lambda ports: (manual_fencer(ports),))


def with_pools(world, fencers):
    people = People(world, partial(SimCluster, fencers=fencers))
    people.save("own", pool("own", "/own", shared=False))
    labelled = "apiVersion: vcl/v1\nkind: Node\nmetadata: {name: %s, labels: {at: %s}}\nspec: {}\n"
    people.save("nodes", "---\n".join(labelled % (host, host) for host in HOSTS))
    return people


def having(people, path=FILE):
    return [name for name, host in people.cluster.hosts.items() if path in host.files.files]


def put(people, *hosts, path=FILE):
    for host in hosts:
        people.cluster.hosts[host].files.add(path, size=1 << 30)


def has_run_on(people, host):
    """And is off, with nothing in its manifest that tells where."""
    people.save("db", vm("db", OWN, nodeSelector=f"{{at: {host}}}"))
    people.runs("db", FILE)
    people.save("db", vm("db", OWN, runStrategy="Halted"), wait=10.0)


def older_store_without_r3(people):
    """It does not know that `db` has run there, and that host has been off since before it was put back."""
    backup = people.world.storage.cluster.backup()
    has_run_on(people, "r3")
    people.world.node("r3").power_off()
    people.put_back(backup, but="r3")


def runs_on(people, host, path=FILE):
    """At its first try."""
    people.runs("db", path)
    assert people.home("db") == host
    assert not [told for told in people.events("db") if "disk 'root'" in told]


@pytest.mark.parametrize("host", HOSTS)
def test_after_an_older_store_it_starts_where_its_image_is(people, host):
    backup = people.world.storage.cluster.backup()
    has_run_on(people, host)
    people.put_back(backup)
    people.save("db", vm("db", OWN))
    runs_on(people, host)
    assert having(people) == [host]


@pytest.mark.parametrize("host", HOSTS)
def test_and_where_a_person_has_just_put_it(people, host):
    put(people, host)
    people.save("db", vm("db", OWN))
    runs_on(people, host)
    assert having(people) == [host]
    people.world.run_for(20.0)
    assert load(OwnImages, people.stored(keys.own_images(host))).images == {}, "it has a record by now"


def test_it_waits_for_that_node_without_being_bound_again_and_again(people):
    put(people, "r2")
    people.save("db", vm("db", OWN, nodeSelector="{at: r1}"), wait=5.0)
    words = [keys.own_images(host) for host in HOSTS]
    said = people.world.storage.cluster.get(words)
    people.world.run_for(60.0)
    assert people.world.storage.cluster.get(words) == said
    assert people.stored(keys.binding("db")) is None
    assert b"r1: a disk image is on r2 only" in people.stored("status/master/VirtualMachine/db")


@pytest.mark.parametrize(("answer", "host"), [("{at: r3}", "r3"), ("{at: r1}", "r1")])
def test_of_several_a_person_says_which_is_meant(people, answer, host):
    people.save("db", vm("db", OWN, nodeSelector="{at: r1}", runStrategy="Halted"))
    put(people, "r2", "r3")
    people.save("db", vm("db", OWN, nodeSelector="{at: r1}"))
    people.says("db", "one of that name is on r2 and on r3", "`nodeSelector`", "`replaces: own/db.root`")
    disk = OWN.replace("}", ", replaces: own/db.root}") if host == "r1" else OWN
    people.save("db", vm("db", disk, nodeSelector=answer))
    people.runs("db", FILE)
    assert people.home("db") == host


@pytest.mark.parametrize("host", HOSTS)
def test_one_that_is_to_be_in_a_shared_pool_is_asked_about_on_any_node(people, host):
    put(people, host)
    people.save("db", vm("db", ROOT))
    people.says("db", "would be the new image files/db.root", "its data may be in own/db.root")
    people.save("db", vm("db", OWN))
    people.runs("db", FILE)
    assert having(people) == [host]


@pytest.mark.parametrize("host", HOSTS)
def test_a_disk_is_moved_where_it_is(people, host):
    has_run_on(people, host)
    move = ", replaces: own/db.root, source: {clone: {pool: own, image: db.root}}}"
    people.save("db", vm("db", ROOT.replace("}", move)))
    runs_on(people, host, "/files/db.root.raw")


@pytest.mark.parametrize("host", HOSTS)
def test_it_is_found_when_its_pool_has_another_name(people, host):
    has_run_on(people, host)
    people.save("own", pool("new", "/own", shared=False))
    people.save("db", vm("db", OWN.replace("own", "new")))
    runs_on(people, host)


@pytest.mark.parametrize("host", HOSTS)
def test_a_source_that_all_nodes_have_takes_it_nowhere(people, host):
    put(people, *HOSTS, path="/own/golden.raw")
    people.save("db", vm("db", COPY, nodeSelector=f"{{at: {host}}}"))
    runs_on(people, host)
    assert not [told for told in people.events("db") if "a disk image is on" in told]


def test_a_host_that_was_not_heard_since_an_older_store_may_have_it_though_it_is_off(people):
    older_store_without_r3(people)
    confirm_down(people.cluster, "r1", "r3")
    people.world.run_for(20.0)
    people.save("db", vm("db", OWN))
    people.says("db", "one of that name may be on r3, not heard since")
    people.cluster.hosts["r3"].accepts = True
    people.world.node("r3").power_on()
    people.world.run_for(30.0)
    ask_of_vm(people.cluster, "r1", Verb.RETRY, "db")
    people.runs("db", FILE)
    assert having(people) == ["r3"]


def test_also_when_a_fence_agent_switches_it_off_while_it_is_heard():
    """And what only waited until it is off goes on."""
    with World(seed=3) as world:
        agent = SimPowerFencer(lambda node: world.node(node).power_off())
        agent.hang = True
        people = with_pools(world, lambda ports: (agent,))
        people.save("web", vm("web", ROOT, nodeSelector="{at: r3}"), wait=10.0)
        people.save("web", vm("web", ROOT), wait=5.0)
        older_store_without_r3(people)
        people.save("db", vm("db", OWN))
        people.says("db", "it may run on r3")
        world.storage.cut("r3")
        world.node("r3").power_on()
        world.run_for(5.0)
        agent.hang = False
        world.run_until(lambda: not world.node("r3").on, 120.0, "it is switched off")
        world.run_until(lambda: people.home("web") not in ("", "r3"), 60.0, "web starts elsewhere")
        people.runs("web", "/files/web.root.raw")
        people.says("db", "one of that name may be on r3, not heard since")
        assert having(people) == ["r3"]


def test_nor_does_a_vm_that_runs_get_it_as_one_more_disk(people):
    """Nothing else has that one wait for the host."""
    people.save("web", vm("web", ROOT, nodeSelector="{at: r1}"), wait=10.0)
    put(people, "r3", path="/own/web.data.raw")
    older_store_without_r3(people)
    people.save("web", vm("web", ROOT, OWN.replace("root", "data"), nodeSelector="{at: r1}"), wait=30.0)
    assert having(people, "/own/web.data.raw") == ["r3"]
    people.says("web", "one of that name may be on r3", "`replaces: own/web.data`")


@pytest.mark.parametrize("stays", [True, False], ids=["stays", "goes off at once"])
def test_a_host_that_has_not_accepted_the_store_says_what_it_has_before_what_it_runs(
    people, stays, monkeypatch
):
    has = OwnPools._has

    async def slowly(self, *place):
        await asyncio.sleep(2.0)
        return await has(self, *place)

    backup = people.world.storage.cluster.backup()
    has_run_on(people, "r3")
    people.save("db", vm("db", OWN))
    people.runs("db", FILE)
    r3 = people.world.node("r3")
    r3.power_off()
    people.put_back(backup, but="r3")
    people.cluster.hosts["r3"].accepts = False
    before = people.stored(keys.inventory("r3"))
    monkeypatch.setattr(OwnPools, "_has", slowly)
    r3.power_on()
    people.world.run_until(lambda: people.stored(keys.inventory("r3")) != before, 30.0, "it has answered")
    assert people.cluster.loops("r3").frozen()
    if not stays:
        r3.power_off()
    people.world.run_for(60.0)
    assert having(people) == ["r3"]


def test_and_also_of_a_vm_that_is_started_later(people):
    older_store_without_r3(people)
    people.cluster.hosts["r3"].accepts = False
    people.world.node("r3").power_on()
    put(people, "r3", path="/own/web.root.raw")
    people.world.run_for(30.0)
    for name in ("db", "web"):
        people.save(name, vm(name, OWN), wait=60.0)
        assert having(people, f"/own/{name}.root.raw") == ["r3"]


def test_a_host_that_was_deleted_unheard_may_have_it_until_the_vm_has_run(people):
    older_store_without_r3(people)
    ask_to_forget(people.cluster, "r1", "r3")
    people.world.run_for(20.0)
    assert people.stored(keys.member("r3")) is None
    people.save("db", vm("db", OWN))
    people.says("db", "one of that name may be on r3, not heard since", "`replaces: own/db.root`")
    assert having(people) == ["r3"]
    anew = OWN.replace("}", ", replaces: own/db.root}")
    people.save("db", vm("db", anew))
    people.runs("db", FILE)
    people.save("db", vm("db", anew, OWN.replace("root", "data")))
    people.world.run_until(lambda: having(people, "/own/db.data.raw"), 30.0, "a later disk is made unasked")


def test_and_the_next_acceptance_of_a_store_does_not_forget_it(people):
    older_store_without_r3(people)
    ask_to_forget(people.cluster, "r1", "r3")
    people.world.run_for(20.0)
    backup = people.world.storage.cluster.backup()
    people.save("web", vm("web", ROOT), wait=10.0)
    people.put_back(backup, but="r3")
    people.save("db", vm("db", OWN))
    people.says("db", "one of that name may be on r3, not heard since")
    assert having(people) == ["r3"]


@pytest.mark.parametrize("ends", [confirm_down, ask_to_forget])
def test_nor_is_one_forgotten_that_is_proven_off_or_deleted_before_the_others_have_answered(people, ends):
    backup = people.world.storage.cluster.backup()
    has_run_on(people, "r3")
    people.world.node("r3").power_off()
    people.cluster.hosts["r2"].suffer(Faults(unavailable=(ALL,)))
    people.put_back(backup, but="r3")
    assert not load(Learning, people.stored(LEARNT)).done
    ends(people.cluster, "r1", "r3")
    people.world.run_for(20.0)
    people.cluster.hosts["r2"].suffer(Faults())
    people.save("db", vm("db", OWN))
    people.says("db", "one of that name may be on r3, not heard since")
    assert having(people) == ["r3"]


def test_one_that_was_heard_has_said_what_it_has_before_it_went_off(people):
    backup = people.world.storage.cluster.backup()
    has_run_on(people, "r3")
    people.put_back(backup)
    people.world.node("r3").power_off()
    people.world.run_for(20.0)
    people.save("db", vm("db", OWN), wait=30.0)
    assert having(people) == ["r3"]
    people.world.node("r3").power_on()
    runs_on(people, "r3")


def test_and_that_counts_after_it_was_deleted_to_be_renamed(people):
    backup = people.world.storage.cluster.backup()
    has_run_on(people, "r3")
    people.put_back(backup)
    people.world.node("r3").stop()
    people.world.run_for(20.0)
    ask_to_forget(people.cluster, "r1", "r3")
    people.save("db", vm("db", OWN))
    people.says("db", "one of that name is on r3", "let that host join again")
    people.cluster.rename("r3", "store1")
    people.world.node("r3").start()
    people.runs("db", FILE)
    assert (people.home("db"), having(people)) == ("store1", ["r3"])


def test_a_host_that_is_merely_off_keeps_no_new_vm_from_starting(people):
    people.world.node("r3").power_off()
    people.world.run_for(20.0)
    people.save("db", vm("db", OWN), wait=PATIENCE / 2)
    assert people.disks("db") == (FILE,)


def test_nor_does_an_older_release_which_is_waited_for_once(people, monkeypatch):
    step = OwnPools.step

    async def but_on_r2(self):
        if self._context.node != "r2":
            await step(self)

    monkeypatch.setattr(OwnPools, "step", but_on_r2)
    people.save("db", vm("db", OWN, nodeSelector="{at: r1}"), wait=PATIENCE + 4.0)
    people.save("web", vm("web", OWN, nodeSelector="{at: r1}"), wait=4.0)
    assert (people.disks("db"), people.disks("web")) == ((FILE,), ("/own/web.root.raw",))


def goes_elsewhere_with(people, cd):
    people.save("db", vm("db", ROOT, cd, nodeSelector="{at: r1}"))
    people.runs("db", "/files/db.root.raw")
    people.save("db", vm("db", ROOT, cd, nodeSelector="{at: r2}"))
    people.power_cut("db")


def test_the_copy_of_a_cd_is_made_on_each_node_that_the_vm_comes_to(people):
    put(people, *HOSTS, path="/srv/gentoo.iso")
    goes_elsewhere_with(
        people, "{name: cd, pool: own, bus: sata, readOnly: true, source: {import: /srv/gentoo.iso}}"
    )
    runs_on(people, "r2", "/files/db.root.raw")
    assert having(people, "/own/db.cd.raw") == ["r1", "r2"]


def test_another_read_only_image_is_asked_for(people):
    put(people, "r1", path="/own/tools.raw")
    goes_elsewhere_with(people, "{name: tools, pool: own, readOnly: true, image: tools, size: 1Gi}")
    people.says("db", "each node has a pool 'own' of its own", "take the disk out")
    put(people, "r2", path="/own/tools.raw")
    people.runs("db", "/files/db.root.raw")


def r3_is_deleted_with_the_image(people):
    has_run_on(people, "r3")
    people.world.node("r3").stop()
    people.world.run_for(20.0)
    ask_to_forget(people.cluster, "r1", "r3")
    people.save("db", vm("db", OWN))
    people.says("db", "image 'db.root' was there before")
    assert having(people) == ["r3"]


def test_it_follows_its_host_to_another_name(people):
    r3_is_deleted_with_the_image(people)
    people.cluster.rename("r3", "store1")
    people.world.node("r3").start()
    people.runs("db", FILE)
    assert (people.home("db"), having(people)) == ("store1", ["r3"])


@pytest.mark.parametrize("host", ["r1", "r2"])
def test_after_a_host_that_is_gone_for_good_it_goes_to_a_copy(people, host):
    r3_is_deleted_with_the_image(people)
    put(people, host)
    people.runs("db", FILE)
    assert people.home("db") == host


def test_or_is_purged_and_begins_anew(people):
    r3_is_deleted_with_the_image(people)
    people.delete("db")
    people.save("db", vm("db", OWN))
    people.runs("db", FILE)


def test_a_vm_that_is_applied_anew_follows_an_image_that_a_person_has_moved(people):
    has_run_on(people, "r3")
    people.delete("db", purge=False)
    people.world.run_for(40.0)
    assert people.stored(keys.volume("own", "db.root")) is not None, "while the image is there"
    del people.cluster.hosts["r3"].files.files[FILE]
    put(people, "r2")
    people.save("db", vm("db", OWN))
    people.runs("db", FILE)
    assert having(people) == ["r2"]


@pytest.mark.parametrize("host", ["r1", "r2"])
def test_one_that_stays_itself_follows_a_copy_of_another_name(people, host):
    has_run_on(people, "r3")
    put(people, host, path="/own/copy.raw")
    people.save("db", vm("db", OWN.replace("}", ", image: copy, replaces: own/db.root}")))
    runs_on(people, host, "/own/copy.raw")


def takes_a_snapshot(people):
    """By `vcl snapshot create db first` on r1."""
    ask_where_it_is(people.cluster, "r1", "db", "create", lambda at: at.snapshots.take("db", "first"))
    assert "snapshot 'first': FilesystemConsistent" in people.events("db")


def test_one_that_is_off_has_snapshots_after_an_older_store(people):
    backup = people.world.storage.cluster.backup()
    has_run_on(people, "r3")
    people.put_back(backup)
    takes_a_snapshot(people)


def test_and_after_its_host_has_got_another_name(people):
    r3_is_deleted_with_the_image(people)
    people.cluster.rename("r3", "store1")
    people.world.node("r3").start()
    people.runs("db", FILE)
    people.save("db", vm("db", OWN, runStrategy="Halted"), wait=10.0)
    takes_a_snapshot(people)


def test_and_while_the_host_is_off_that_has_only_its_cd(people):
    put(people, "r3", path="/srv/gentoo.iso")
    cd = "{name: cd, pool: own, bus: sata, readOnly: true, source: {import: /srv/gentoo.iso}}"
    people.save("db", vm("db", ROOT, cd, nodeSelector="{at: r3}"))
    people.runs("db", "/files/db.root.raw")
    people.save("db", vm("db", ROOT, cd, runStrategy="Halted"), wait=10.0)
    people.world.node("r3").power_off()
    people.world.run_for(20.0)
    takes_a_snapshot(people)


@pytest.mark.parametrize("host", HOSTS)
def test_one_that_is_off_is_backed_up_once_whoever_is_master(people, host):
    has_run_on(people, host)
    people.save("nas", document("BackupTarget", "nas", "{directory: /mnt/nas}").decode())
    often = "{schedule: '* * * * *', vms: {names: [db]}}"
    people.save("often", document("BackupSchedule", "often", often).decode(), wait=200.0)
    assert [job.vm for job in people.cluster.backups.jobs.values()] == ["db"]


@pytest.mark.parametrize("host", HOSTS)
def test_a_clone_of_an_image_goes_to_the_node_that_has_its_template(people, host):
    put(people, host, path="/own/golden.raw")
    people.save("debian", document("Image", "debian", "{pool: own, image: golden}").decode())
    people.save("db", vm("db", "{name: root, pool: own, source: {image: debian}}"))
    runs_on(people, host, "/own/db.root.qcow2")


def template_on_r3(people):
    put(people, "r3", path="/own/golden.raw")
    people.save("debian", document("Image", "debian", "{pool: own, image: golden}").decode())
    return "{name: root, pool: files, format: raw, source: {image: debian}}"


@pytest.mark.parametrize("host", ["r1", "r2"])
def test_the_source_of_an_image_that_is_made_takes_it_nowhere(people, host):
    disk = template_on_r3(people)
    people.files.add("/files/db.root.raw", size=1 << 30)
    people.save("db", vm("db", disk, nodeSelector=f"{{at: {host}}}"))
    runs_on(people, host, "/files/db.root.raw")


def test_nor_is_a_guest_stopped_for_the_source_of_a_disk_that_it_is_to_get(people):
    people.save("db", vm("db", ROOT, nodeSelector="{at: r1}"))
    people.runs("db", "/files/db.root.raw")
    people.save("db", vm("db", ROOT, template_on_r3(people).replace("root", "data")), wait=60.0)
    assert (people.home("db"), people.disks("db")) == ("r1", ("/files/db.root.raw",))


@pytest.mark.parametrize("moved", [True, False])
def test_it_is_free_to_go_once_its_pool_is_shared_and_gets_no_new_disk_if_that_is_not_true(people, moved):
    has_run_on(people, "r3")
    if moved:
        people.files.files[FILE] = people.cluster.hosts["r3"].files.files.pop(FILE)
    people.save("own", pool("own", "/own"))
    people.save("db", vm("db", OWN, nodeSelector="{at: r1}"))
    if moved:
        runs_on(people, "r1")
    else:
        people.says("db", "image 'db.root' was there before")


def test_nor_is_it_still_taken_for_one_that_no_other_host_could_run(people):
    """Such a guest is let run to power off while its node is cut off."""
    has_run_on(people, "r3")
    views = people.cluster.loops("r3").views
    assert [host for host in HOSTS if writes_only_on(views, "db", views.vm("db"), host)] == ["r3"]
    people.save("own", pool("own", "/own"))
    assert not writes_only_on(views, "db", views.vm("db"), "r3")
