"""No image is taken on the word of an older store alone (SAFETY rules 23 and 24)."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from reconciler.loops.manifests.apply import Manifests
from reconciler.planning.guests.intents import Verb
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, ClaimPhase, SpecRecord, load
from reconciler.resources.status import Phase
from reconciler.sim.guests.guests import Faults
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.expect import running
from reconciler.sim.scenarios.verbs import ask_of_node, ask_of_vm, ask_to_migrate, ask_where_it_is
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, pool, put_back, vm
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow

FILE = "/files/web.root.raw"
WEBS = "{name: root, pool: files, image: web.root}"
DB = "/files/db.root.raw"
DATA = "/files/db.data.raw"
SPEC = keys.spec(Kind.VIRTUAL_MACHINE, "web")
RECORDED = pytest.mark.parametrize("recorded", [False, True], ids=["without a record", "with one"])


@pytest.fixture
def people() -> Iterator[People]:
    """`web` has run, and is off."""
    with World(seed=3) as world:
        people = People(world)
        people.save("web", vm("web", ROOT))
        people.runs("web", FILE)
        people.save("web", vm("web", ROOT, runStrategy="Halted"), wait=10.0)
        yield people


def order_purge(people: People, on: str, name: str = "web") -> None:
    manifests, spec = Manifests(people.cluster.loops(on).manifests), keys.spec(Kind.VIRTUAL_MACHINE, name)
    people.world.node(on).spawn(lambda ports: manifests.delete(Kind.VIRTUAL_MACHINE, name, purge=True))
    people.world.run_until(lambda: load(SpecRecord, people.stored(spec)).purge, 10.0, "it is ordered")


def edit_while_all_are_off(people: People, **files: str | None) -> None:
    """In each host's directory; None removes a file."""
    for name in people.cluster.hosts:
        people.world.node(name).stop()
        for stem, text in files.items():
            people.cluster.save(name, f"{stem}.yaml", None if text is None else text.encode())


def test_a_purge_that_an_older_store_has_half_of_keeps_the_disk_of_a_later_vm(people: People) -> None:
    order_purge(people, "r1")
    backup = people.world.storage.cluster.backup()
    people.world.run_until(lambda: people.stored(SPEC) is None, 60.0, "it is gone")
    anew = ROOT.replace("}", ", replaces: files/web.root}")
    people.save("web", vm("web", anew))
    people.runs("web", FILE)
    people.save("web", vm("web", anew, runStrategy="Halted"), wait=10.0)
    later, trashed = people.files.get(FILE).inode, list(people.files.trashed)
    people.put_back(backup)
    assert people.files.trashed == trashed
    assert people.files.get(FILE).inode == later
    assert "kept files/web.root: it is another image than the store knows" in people.events("web")


@pytest.mark.parametrize("phase", [ClaimPhase.PROVISIONING, ClaimPhase.STARTING])
def test_a_domain_that_never_ran_is_not_let_run_under_the_claim_of_an_older_start(phase: ClaimPhase) -> None:
    """That claim has no image yet, or another one than the domain."""
    with World(seed=3) as world:
        site = Site(world, audited=False)
        world.run_until(lambda: site.claim().node and site.claim().phase is phase, 30.0, "it is claimed")
        backup, home = world.storage.cluster.backup(), site.owner()
        site.started()
        (guest,) = site.cluster.guests(home)
        for name in site.cluster.hosts:
            world.node(name).kill()
        site.cluster.put(home, replace(guest, pause=PauseReason.STARTING))
        put_back(site.cluster, backup)
        (now,) = site.cluster.guests(home)
        assert (now.incarnation != guest.incarnation, now.pause) == (True, PauseReason.NONE)
        assert site.on(home)[-1].client in site.claim().clients


IN_CEPH = "{name: root, size: 1Gi, pool: ceph}", "{name: data, size: 1Gi, pool: ceph}"


def test_a_guest_that_has_let_go_of_a_disk_since_is_not_left_standing_by_a_migration() -> None:
    """The target would wait for its copy to open that image."""
    with World(seed=3) as world:
        site = Site(world, vm=vm("web", *IN_CEPH).encode(), audited=False).started()
        backup = world.storage.cluster.backup()
        site.cluster.save("r1", "web.yaml", vm("web", IN_CEPH[0]).encode())
        world.run_for(90.0)
        put_back(site.cluster, backup)
        ask_to_migrate(site.cluster, "r1", "web")
        world.run_for(30.0)
        assert running(site.cluster, "web") == [site.owner()]
        assert world.log.said("`vcl restart web` mends the record")


@pytest.mark.parametrize("who", ["web", "db"], ids=["it has it again", "another guest has it"])
def test_nor_when_a_client_that_its_record_does_not_know_has_that_image_open(who: str) -> None:
    """The other guest's would pass for its own; of its own new one nobody would see to it that it is gone."""
    spare = "{name: spare, size: 1Gi, pool: ceph, image: spare}"
    with World(seed=3) as world:
        web, db = vm("web", IN_CEPH[0], spare).encode(), vm("db", IN_CEPH[0]).encode()
        site = Site(world, vm=web, others=[db], audited=False)
        world.run_for(30.0)
        cluster, home, backup = site.cluster, site.owner(), world.storage.cluster.backup()
        cluster.save("r1", "web.yaml", vm("web", IN_CEPH[0]).encode())
        world.run_for(90.0)
        cluster.save("r1", "web.yaml" if who == "web" else "other0.yaml", vm(who, IN_CEPH[0], spare).encode())
        world.run_until(lambda: "name/ceph/spare" in site.claim(who).disks, 30.0, "it is plugged in")
        world.run_for(5.0)
        put_back(cluster, backup)
        ask_to_migrate(cluster, "r1", "web")
        world.run_for(30.0)
        assert running(cluster, "web") == [home]
        assert world.log.said("`vcl restart web` mends the record")


def test_one_that_has_got_a_disk_since_is_not_migrated_either() -> None:
    """Nobody would see to it that the source's client of that image is gone."""
    with World(seed=3) as world:
        site = Site(world, vm=vm("web", IN_CEPH[0]).encode(), audited=False).started()
        backup, home = world.storage.cluster.backup(), site.owner()
        site.cluster.save("r1", "web.yaml", vm("web", *IN_CEPH).encode())
        world.run_for(30.0)
        for name in site.cluster.hosts:
            world.node(name).kill()
            site.cluster.save(name, "web.yaml", vm("web", IN_CEPH[0]).encode())
        put_back(site.cluster, backup)
        ask_to_migrate(site.cluster, "r1", "web")
        world.run_for(30.0)
        assert (running(site.cluster, "web"), len(site.on(home))) == ([home], 2)
        assert world.log.said("`vcl restart web` mends the record")


@pytest.mark.parametrize("pause", [PauseReason.NONE, PauseReason.STARTING], ids=["it runs", "it never ran"])
def test_a_drain_does_not_migrate_a_guest_under_the_claim_of_an_earlier_run(pause: PauseReason) -> None:
    """It has one more disk by now; its host gets as far as to say what runs there, and looks at it late."""
    with World(seed=3) as world:
        site = Site(world, vm=vm("web", IN_CEPH[0]).encode(), audited=False).started()
        cluster, home, backup = site.cluster, site.owner(), world.storage.cluster.backup()
        cluster.save("r1", "web.yaml", vm("web", *IN_CEPH).encode())
        ask_of_vm(cluster, "r1", Verb.RESTART, "web")
        world.run_for(30.0)
        (guest,) = cluster.guests(home)
        world.node(home).kill()
        cluster.put(home, replace(guest, pause=pause))
        cluster.hosts[home].suffer(Faults(unavailable=("observe",)))
        put_back(cluster, backup)
        ask_of_node(cluster, "r1", NodeVerb.DRAIN, home)
        world.run_for(5.0)
        cluster.hosts[home].suffer(Faults())
        world.run_until(lambda: running(cluster, "web") not in ([], [home]), 90.0, "it has left")
        assert not world.log.said("is handed over")
        assert {it.client for it in site.on(site.owner())} < set(site.claim().clients)


def test_a_purge_waits_for_a_host_that_is_not_heard_since_an_older_store(people: People) -> None:
    backup = people.world.storage.cluster.backup()
    people.save("web", vm("web", ROOT))
    people.runs("web", FILE)
    home = people.home("web")
    people.put_back(backup, but=home)
    order_purge(people, "r2" if home == "r1" else "r1")
    people.world.run_for(60.0)
    assert (people.files.trashed, people.disks("web")) == ([], (FILE,))
    people.says("web", f"it may run on {home}, not heard since")
    people.world.node(home).start()
    people.world.run_until(lambda: people.stored(SPEC) is None, 120.0, "it is gone")
    assert (people.files.trashed, people.disks("web")) == (["/files/.trash/web.root.raw.1"], ())


def written_without_a_record(people: People) -> None:
    """`later` runs on the disk of `web`, and neither the store nor a manifest knows of it."""
    backup = people.world.storage.cluster.backup()
    people.save("later", vm("later", WEBS))
    people.runs("later", FILE)
    edit_while_all_are_off(people, later=None)
    people.put_back(backup)
    assert people.stored(keys.spec(Kind.VIRTUAL_MACHINE, "later")) is None
    assert people.disks("later") == (FILE,)


def test_an_image_is_not_purged_under_a_guest_without_a_record(people: People) -> None:
    written_without_a_record(people)
    order_purge(people, "r1")
    people.world.run_for(30.0)
    assert people.files.trashed == []
    people.says("web", "VM later writes to it on node")


def written(people: People, recorded: bool) -> None:
    """`later` runs on the disk of `web`."""
    if recorded:
        people.save("later", vm("later", WEBS))
        people.runs("later", FILE)
    else:
        written_without_a_record(people)


def moved_unheard(people: People, *, but: str = "r1", outside: bool = False) -> str:
    """The node whose daemon is off while a person moves `later` to it, or to a host outside."""
    (guest,) = (
        it for host in people.cluster.hosts for it in people.cluster.guests(host) if it.name == "later"
    )
    silent = min({"r1", "r2", "r3"} - {guest.node, but})
    people.world.node(silent).stop()
    people.world.run_for(10.0)
    by_hand.migrate(people.cluster, "later", "" if outside else silent)
    people.world.run_for(120.0)
    return silent


@RECORDED
@pytest.mark.parametrize("to", ["a node", "a host outside"])
def test_the_file_of_a_guest_that_a_person_has_moved_is_not_free_before_all_nodes_have_looked(
    people: People, recorded: bool, to: str
) -> None:
    written(people, recorded)
    people.save("web", vm("web", ROOT), wait=10.0)
    silent = moved_unheard(people, but=people.bound("web"), outside=to != "a node")
    assert people.disks("web") == ()
    people.says("web", f"may write to it on {silent}, not heard since")
    people.world.node(silent).start()
    people.world.run_for(120.0)
    assert people.disks("web") == (() if to == "a node" else (FILE,))


def test_an_image_is_not_purged_under_a_guest_that_a_person_has_moved(people: People) -> None:
    written_without_a_record(people)
    silent = moved_unheard(people)
    order_purge(people, "r1")
    people.world.run_for(60.0)
    assert people.files.trashed == []
    people.says("web", f"may write to it on {silent}, not heard since")
    people.world.node(silent).start()
    people.world.run_for(60.0)
    assert (people.files.trashed, people.disks("later")) == ([], (FILE,))


@RECORDED
def test_an_image_is_not_rolled_back_under_a_guest_that_a_person_has_moved(
    people: People, recorded: bool
) -> None:
    ask_where_it_is(people.cluster, "r1", "web", "create", lambda at: at.snapshots.take("web", "s"))
    people.world.run_for(10.0)
    written(people, recorded)
    silent = moved_unheard(people)
    ask_where_it_is(people.cluster, "r1", "web", "rollback", lambda at: at.snapshots.roll_back("web", "s"))
    people.world.run_for(30.0)
    why = f"VM later has left its host, and may write to it on {silent}"
    assert people.world.log.said(f"rollback on r1: {why}")


def test_an_image_is_not_rolled_back_under_a_guest_without_a_record(people: People) -> None:
    ask_where_it_is(people.cluster, "r1", "web", "create", lambda at: at.snapshots.take("web", "s"))
    people.world.run_for(10.0)
    written_without_a_record(people)
    ask_where_it_is(people.cluster, "r1", "web", "rollback", lambda at: at.snapshots.roll_back("web", "s"))
    people.world.run_for(30.0)
    assert people.world.log.said("rollback on r1: VM later writes to it on node")


def test_an_image_is_not_plugged_into_another_guest_beside_one_without_a_record(people: People) -> None:
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    written_without_a_record(people)
    people.save("db", vm("db", ROOT, WEBS.replace("name: root", "name: data")), wait=30.0)
    assert people.disks("db") == (DB,)
    people.says("db", "VM later writes to it on node")


@pytest.mark.parametrize("size", ["1Gi", "2Gi"], ids=["as it is", "to be grown"])
def test_a_start_that_has_waited_for_a_host_heeds_what_that_says_at_last(people: People, size: str) -> None:
    backup, before = people.world.storage.cluster.backup(), people.files.get(FILE).size
    people.save("later", vm("later", WEBS))
    people.runs("later", FILE)
    home = people.home("later")
    edit_while_all_are_off(people, later=None, web=vm("web", ROOT.replace("1Gi", size), runStrategy="Always"))
    people.put_back(backup, but=home)
    people.says("web", f"it may run on {home}, not heard since")
    people.world.node(home).start()
    people.world.run_for(30.0)
    assert (people.disks("later"), people.disks("web")) == ((FILE,), ())
    assert people.files.get(FILE).size == before
    people.says("web", f"VM later writes to it on node {home}")


@pytest.mark.parametrize("restarted", [False, True], ids=["plugged in", "at a later start"])
def test_no_guest_gets_an_old_file_while_a_host_is_not_heard(people: People, restarted: bool) -> None:
    """One that is taken over does get a new one, and starts again on its own."""
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    people.save("db", vm("db", ROOT, runStrategy="Halted"), wait=10.0)
    backup = people.world.storage.cluster.backup()
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    people.save("later", vm("later", WEBS))
    people.runs("later", FILE)
    home = people.home("later")
    assert home != people.home("db")
    people.put_back(backup, but=home)
    here = min(people.cluster.hosts.keys() - {home})

    def db_gets(*more: str) -> None:
        for strategy in ("Halted", "Always")[not restarted :]:
            people.cluster.save(here, "db.yaml", vm("db", ROOT, *more, runStrategy=strategy).encode())
            people.world.run_for(20.0)

    log = "{name: log, size: 1Gi, pool: files}"
    db_gets(log)
    assert people.disks("db") == (DB, "/files/db.log.raw")
    db_gets(log, WEBS.replace("name: root", "name: data"))
    assert FILE not in people.disks("db")
    people.says("db", f"a guest on {home}, not heard since, may write to it")
    by_hand.destroy(people.cluster, "later")
    people.cluster.save(here, "later.yaml", None)
    people.cluster.save(home, "later.yaml", None)
    people.world.node(home).start()
    people.world.run_for(120.0)
    assert FILE in people.disks("db")


def test_no_guest_gets_a_file_by_its_own_xml_while_a_host_is_not_heard(people: People) -> None:
    backup = people.world.storage.cluster.backup()
    people.save("later", vm("later", WEBS))
    people.runs("later", FILE)
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    home, here = people.home("later"), people.home("db")
    people.put_back(backup, but=home)
    own = f"""<domain><devices><disk type='file'><source file='{FILE}'/></disk></devices></domain>"""
    for strategy in ("Halted", "Always"):
        people.cluster.save(here, "db.yaml", vm("db", ROOT, runStrategy=strategy, domainXML=own).encode())
        people.world.run_for(20.0)
    assert (people.disks("later"), people.disks("db")) == ((FILE,), ())
    people.says("db", f"{FILE} of its domainXML", f"a guest on {home}, not heard since, may write to it")
    by_hand.destroy(people.cluster, "later")
    for host in (here, home):
        people.cluster.save(host, "later.yaml", None)
    people.world.node(home).start()
    people.world.run_until(lambda: people.disks("db") == (DB, FILE), 300.0, "it gets the file")


def test_a_file_that_only_the_manifest_of_a_guest_names_is_not_taken_over_with_it(people: People) -> None:
    backup, data = people.world.storage.cluster.backup(), WEBS.replace("name: root", "name: data")
    people.save("later", vm("later", WEBS))
    people.runs("later", FILE)
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    people.save("db", vm("db", ROOT, data))
    home, here = people.home("later"), people.home("db")
    people.put_back(backup, but=home)
    people.cluster.save(here, "db.yaml", vm("db", ROOT, data, runStrategy="Halted").encode())
    people.world.run_for(20.0)
    ask_where_it_is(people.cluster, here, "db", "create", lambda at: at.snapshots.take("db", "s"))
    people.world.run_for(20.0)
    assert people.world.log.said(f"create on {here}: disk 'data': files/web.root is older than")
    people.cluster.save(here, "db.yaml", vm("db", ROOT, data).encode())
    people.says("db", f"a guest on {home}, not heard since, may write to it")
    assert (people.disks("later"), people.disks("db")) == ((FILE,), ())


def given_up(people: People) -> tuple[str, str]:
    """`later` writes to a file that the older store says was made for `db`, which was taken over and is off
    with a snapshot `s`. The host of `later`, which is not heard, and that of `db`."""
    data = "{name: data, size: 1Gi, pool: files}"
    people.save("db", vm("db", ROOT, data))
    people.runs("db", DB, DATA)
    people.save("db", vm("db", ROOT, data, runStrategy="Halted"), wait=10.0)
    ask_where_it_is(people.cluster, "r1", "db", "create", lambda at: at.snapshots.take("db", "s"))
    people.world.run_for(10.0)
    people.save("db", vm("db", ROOT, runStrategy="Halted"), wait=10.0)
    backup = people.world.storage.cluster.backup()
    people.save("later", vm("later", "{name: root, pool: files, image: db.data}"))
    people.runs("later", DATA)
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    home, here = people.home("later"), people.home("db")
    edit_while_all_are_off(people, later=None)
    people.put_back(backup, but=home)
    people.cluster.save(here, "db.yaml", vm("db", ROOT, data, runStrategy="Halted").encode())
    people.world.run_for(20.0)
    return home, here


def test_a_guest_that_is_taken_over_is_not_rolled_back_on_a_file_that_it_has_given_up(people: People) -> None:
    _, here = given_up(people)
    ask_where_it_is(people.cluster, here, "db", "rollback", lambda at: at.snapshots.roll_back("db", "s"))
    people.world.run_for(20.0)
    assert people.world.log.said(f"rollback on {here}: disk 'data': files/db.data is older than")


def test_a_guest_that_is_taken_over_is_not_purged_of_a_file_that_it_has_given_up(people: People) -> None:
    home, here = given_up(people)
    order_purge(people, here, "db")
    people.world.run_for(30.0)
    assert (people.files.trashed, people.disks("later")) == ([], (DATA,))
    people.says("db", f"a guest on {home}, not heard since, may write to it")


@pytest.mark.parametrize("restarted", [False, True], ids=["plugged in", "got at a later start"])
def test_a_file_that_a_guest_has_got_since_is_nobody_elses(people: People, restarted: bool) -> None:
    """The older store has the guest, on its host, with a claim that lacks the file."""
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    backup = people.world.storage.cluster.backup()
    if restarted:
        people.save("db", vm("db", ROOT, runStrategy="Halted"), wait=10.0)
    people.save("db", vm("db", ROOT, WEBS.replace("name: root", "name: data")))
    people.runs("db", DB, FILE)
    edit_while_all_are_off(people, db=None, web=vm("web", ROOT, runStrategy="Always"))
    people.put_back(backup)
    assert (people.disks("db"), people.disks("web")) == ((DB, FILE), ())
    people.delete("db", purge=False)
    people.runs("web", FILE)


def with_a_file_got_since(people: People) -> tuple[str, str]:
    """`db` has that of `web`, which is to start. Its host, and another one: no other can say what files a
    guest has."""
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    backup = people.world.storage.cluster.backup()
    people.save("db", vm("db", ROOT, WEBS.replace("name: root", "name: data")))
    people.runs("db", DB, FILE)
    edit_while_all_are_off(people, db=None, web=vm("web", ROOT, runStrategy="Always"))
    people.put_back(backup)
    others = sorted(set(people.cluster.hosts) - {people.home("db")})
    for name in others:
        people.cluster.hosts[name].suffer(Faults(unavailable=("stranger",)))
    return people.home("db"), others[0]


def test_nor_does_a_migration_set_that_file_free(people: People) -> None:
    with_a_file_got_since(people)
    ask_to_migrate(people.cluster, "r1", "db")
    people.world.run_for(120.0)
    assert (people.disks("db"), people.disks("web")) == ((DB, FILE), ())
    assert people.world.log.said("`vcl restart db` mends the record")


def test_nor_a_move_by_hand_that_is_noticed_while_the_claim_still_stands(people: People) -> None:
    home, other = with_a_file_got_since(people)
    ask_of_vm(people.cluster, "r1", Verb.RESET, "db")  # so the claim is of this store's own time
    people.world.run_for(2.0)
    people.world.node(home).kill()
    by_hand.migrate(people.cluster, "db", other)
    people.world.run_for(1.0)
    people.world.node(home).start()
    people.world.run_for(120.0)
    assert (people.disks("db"), people.disks("web")) == ((DB, FILE), ())


def test_a_host_has_not_said_what_runs_on_it_while_the_files_of_a_guest_are_unknown(people: People) -> None:
    backup = people.world.storage.cluster.backup()
    people.save("later", vm("later", WEBS))
    people.runs("later", FILE)
    edit_while_all_are_off(people, later=None, web=vm("web", ROOT, runStrategy="Always"))
    for host in people.cluster.hosts.values():
        host.faults = Faults(unavailable=("stranger",))
    people.put_back(backup)
    assert (people.disks("later"), people.disks("web")) == ((FILE,), ())


def test_a_guest_is_taken_over_though_the_older_store_has_its_disk_elsewhere(people: People) -> None:
    """Which image is meant is asked before its next start."""
    people.save("new", pool("new", "/new"))
    backup = people.world.storage.cluster.backup()
    people.save("web", vm("web", "{name: root, size: 1Gi, pool: new, replaces: files/web.root}"))
    people.runs("web", "/new/web.root.raw")
    edit_while_all_are_off(people, web=vm("web", "{name: system, size: 1Gi, pool: new}"))
    people.files.files.pop(FILE)
    people.put_back(backup)
    assert people.home("web")
    people.delete("web", purge=False)
    assert people.disks("web") == ()


TEMPLATE = "apiVersion: vcl/v1\nkind: Image\nmetadata: {name: base}\nspec: {pool: files, image: db.root}\n"


@pytest.mark.parametrize(
    "edits",
    [
        {"base": TEMPLATE},
        {"db": vm("db", ROOT, "{name: data, size: 1Gi, pool: flies}")},
        {"same": pool("same", "/files"), "db": vm("db", ROOT, "{name: data, pool: same, image: db.root}")},
    ],
    ids=["its disk is a template", "a pool that is not there", "one image twice"],
)
def test_what_would_refuse_a_start_does_not_keep_a_guest_from_being_taken_over(
    people: People, edits: dict[str, str]
) -> None:
    backup = people.world.storage.cluster.backup()
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    edit_while_all_are_off(people, **edits)
    people.put_back(backup)
    assert people.status("db").phase is Phase.RUNNING
    assert people.stored(keys.place(load(Claim, people.stored(keys.claim("db"))).uid, "root"))
    people.delete("db", purge=False)
    assert people.disks("db") == ()


@pytest.mark.parametrize("known", [True, False], ids=["the store has its run", "it is taken over"])
def test_a_guest_goes_on_that_stood_still_for_a_snapshot_which_the_store_has_lost(
    people: People, known: bool
) -> None:
    before = people.world.storage.cluster.backup()
    people.save("db", vm("db", ROOT))
    people.runs("db", DB)
    home, backup = people.home("db"), people.world.storage.cluster.backup() if known else before
    (guest,) = (it for it in people.cluster.guests(home) if it.name == "db")
    people.cluster.put(home, replace(guest, frozen=True))
    people.put_back(backup)
    assert (guest.incarnation, False) in [(it.incarnation, it.frozen) for it in people.cluster.guests(home)]


@pytest.mark.parametrize(("has", "wants"), [("db", "mail"), ("mail", "db")])
def test_a_guest_is_taken_over_with_its_image_though_the_manifest_of_another_names_that(people, has, wants):
    backup, spare = people.world.storage.cluster.backup(), WEBS.replace("name: root", "name: spare")
    people.save(has, vm(has, ROOT, spare))
    people.save(wants, vm(wants, ROOT))
    people.save(wants, vm(wants, ROOT, spare), wait=10.0)
    people.put_back(backup)
    assert [people.status(name).phase for name in (has, wants)] == [Phase.RUNNING] * 2
    assert "name/files/web.root" in load(Claim, people.stored(keys.claim(has))).disks
    assert FILE not in people.disks(wants)
