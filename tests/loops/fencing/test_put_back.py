"""That an older store has a host as off, or not at all, proves nothing: it may have come, and got VMs."""

from functools import partial

import pytest

from reconciler.loops.power.requests import ShutdownRequest
from reconciler.planning.status.merge import merged_object
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError
from reconciler.resources.fencing import FenceRecord
from reconciler.resources.inventories import LEARNT, Learning
from reconciler.resources.kinds import Kind
from reconciler.resources.records import load
from reconciler.resources.status import Phase
from reconciler.sim.people import by_hand
from reconciler.sim.people.hosts.technicians import confirm_down
from reconciler.sim.scenarios.verbs import ask_to_forget
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.store import MemoryCluster
from reconciler.sim.world import World
from reconciler.testing.confirming import manual_fencer
from tests.loops.people import ROOT, People, vm, with_watchdogs

pytestmark = pytest.mark.slow

FILE = "/files/db.root.raw"
WAITS = "it may run on r3, not heard since"


@pytest.fixture
def people():
    with World(seed=3) as world:
        yield People(world, partial(SimCluster, fencers=lambda ports: (manual_fencer(ports),)))


def backup_without_r3(people, after=20.0):
    """So many seconds after a person has said that it is down. Since then it has come back, and runs `db`."""
    people.world.node("r3").power_off()
    people.world.run_for(20.0)
    confirm_down(people.cluster, "r1", "r3")
    people.world.run_for(after)
    backup = people.world.storage.cluster.backup()
    people.world.run_for(20.0)
    comes_and_gets_db(people)
    return backup


def comes_and_gets_db(people):
    people.world.node("r3").power_on()
    people.save("r3", "apiVersion: vcl/v1\nkind: Node\nmetadata: {name: r3, labels: {at: r3}}\nspec: {}\n")
    people.save("db", vm("db", ROOT, nodeSelector="{at: r3}"))
    people.runs("db", FILE)
    people.save("db", vm("db", ROOT))


def fencing(people):
    return merged_object(people.cluster.loops("r1").cache, Kind.NODE, "r3")["status"]["fencing"]


@pytest.mark.parametrize("after", [20.0, 0.0], ids=["fenced", "only said"])
def test_a_vm_is_not_started_beside_a_host_that_was_off_when_the_store_was_saved(people, after):
    backup = backup_without_r3(people, after)
    assert (keys.fence("r3") in backup.items) == bool(after)
    people.world.node("r3").stop()
    people.world.run_for(3.0)
    people.world.network.isolate("r3")  # a refused connection would be a sign of life
    people.put_back(backup, but="r3")
    assert people.disks("db") == (FILE,)
    people.says("db", WAITS)
    people.world.network.heal()
    people.world.node("r3").start()
    people.world.run_for(60.0)
    assert people.disks("db") == (FILE,)


def test_a_person_says_again_that_it_is_down_and_its_vms_start(people):
    people.put_back(backup_without_r3(people), but="r3")
    with pytest.raises(ConflictError, match="its host refuses connections, so it is up"):
        confirm_down(people.cluster, "r1", "r3")
    people.world.node("r3").power_off()
    people.world.run_for(20.0)
    people.says("db", WAITS)
    assert fencing(people)["mayBeOn"]
    assert "if r3 is surely off: vcl node confirm-down r3" in fencing(people)["message"]
    confirm_down(people.cluster, "r1", "r3")
    people.runs("db", FILE)
    assert "mayBeOn" not in fencing(people)
    with pytest.raises(ConflictError, match="is fenced already"):
        confirm_down(people.cluster, "r1", "r3")


def put_back_from_before_r3_joined(people):
    people.world.node("r3").power_off()
    people.world.run_for(20.0)
    ask_to_forget(people.cluster, "r1", "r3")
    people.world.run_for(5.0)
    backup = people.world.storage.cluster.backup()
    assert keys.member("r3") not in backup.items
    comes_and_gets_db(people)
    people.put_back(backup, but="r3")


def test_a_host_that_has_joined_since_the_store_was_saved_is_waited_for(people):
    put_back_from_before_r3_joined(people)
    assert people.disks("db") == (FILE,)
    people.says("db", WAITS)
    people.world.node("r3").start()
    people.world.run_for(60.0)
    assert (people.home("db"), people.disks("db")) == ("r3", (FILE,))


def test_until_it_is_deleted_which_a_node_that_remembers_it_does_not_take_back(people):
    put_back_from_before_r3_joined(people)
    people.world.node("r3").power_off()
    people.world.run_for(20.0)
    r2, memory = people.cluster.hosts["r2"], people.cluster.hosts["r2"].seen
    assert "r3" in memory.members
    ask_to_forget(people.cluster, "r1", "r3")
    people.runs("db", FILE)
    people.world.node("r2").kill()
    r2.seen, r2.accepts = memory, True
    people.world.node("r2").start()
    people.world.run_for(30.0)
    assert load(Learning, people.stored(LEARNT)).by == "r2"
    assert people.stored(keys.member("r3")) is None


def test_a_watchdog_that_an_older_store_has_as_armed_proves_nothing_until_its_host_is_heard():
    """Since then, a daemon has run there without it."""
    with World(seed=3) as world:
        people = People(world, with_watchdogs(10.0))
        people.save("db", vm("db", ROOT))
        people.runs("db", FILE)
        home, backup = people.home("db"), world.storage.cluster.backup()
        people.save("web", vm("web"))
        people.cluster.hosts[home].watchdog = 0.0
        world.node(home).stop()
        world.node(home).start()
        world.run_for(10.0)
        people.cluster.hosts[home].watchdog = 10.0
        world.node(home).kill()
        people.put_back(backup, but=home)
        world.run_for(300.0)
        assert people.disks("db") == (FILE,)
        assert not load(FenceRecord, people.stored(keys.fence(home))).host_proofs
        people.cluster.hosts[home].accepts = True
        world.node(home).start()
        world.run_until(lambda: not people.stored(keys.fence(home)), 120.0, "it has returned")
        people.runs("db", FILE)
        world.run_for(30.0)
        world.node(people.home("db")).power_off()
        people.runs("db", FILE)


def lose_the_store(people, but=""):
    for node in people.world.nodes:
        node.kill()
    people.world.run_for(3.0)
    people.world.storage.put_back(MemoryCluster().backup())
    people.cluster.found()
    people.put_back(people.world.storage.cluster.backup(), but)


def r3_misses_a_cluster_and_gets_db(people):
    """The store is lost while r3's vcld is off, and then somebody migrates the guest to it."""
    people.save("db", vm("db", ROOT, nodeSelector="{node: r1}"))
    people.runs("db", FILE)
    people.save("db", vm("db", ROOT))
    lose_the_store(people, but="r3")
    by_hand.migrate(people.cluster, "db", "r3")
    people.world.run_for(5.0)


def test_a_guest_is_taken_over_on_a_host_that_has_missed_the_cluster_whose_mark_it_has(people):
    r3_misses_a_cluster_and_gets_db(people)
    lose_the_store(people)
    assert (people.disks("db"), people.home("db")) == ((FILE,), "r3")
    assert people.status("db").phase is Phase.RUNNING


def lose_the_store_and_the_manifest(people):
    for host in people.cluster.hosts.values():
        del host.directory.files["db.yaml"]
    lose_the_store(people)
    assert (people.disks("db"), people.stored(keys.claim("db"))) == ((FILE,), None)


def shut_down(people):
    requests = people.cluster.loops("r1").power.requests
    people.world.call("r1", lambda _: requests.shut_down(ShutdownRequest(deadline=60.0)))


@pytest.mark.parametrize("store", ["answers", "is away"])
def test_a_shutdown_reaches_a_guest_of_such_a_cluster_that_is_not_taken_over(people, store):
    r3_misses_a_cluster_and_gets_db(people)
    lose_the_store_and_the_manifest(people)
    if store == "is away":
        people.world.node("r3").kill()
        people.world.storage.cut("r3")
        people.world.node("r3").start()
        people.world.run_for(10.0)
    shut_down(people)
    people.runs("db")


def test_but_not_one_that_only_names_a_host_without_a_memory(people):
    """Just so does a new cluster look that is tried out on a host of another one."""
    people.save("db", vm("db", ROOT, nodeSelector="{node: r3}"))
    people.runs("db", FILE)
    for name, host in people.cluster.hosts.items():
        people.world.node(name).kill()
        host.seen = None
    lose_the_store_and_the_manifest(people)
    shut_down(people)
    people.world.run_for(90.0)
    assert people.disks("db") == (FILE,)
