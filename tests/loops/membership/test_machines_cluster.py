"""Hosts that get another name, and names that get another host: a VM on a shared directory runs once, and
goes on being looked after (SAFETY rule 24)."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import pytest

from reconciler.loops.manifests.apply import Manifests
from reconciler.loops.reports.cluster import fencing_of, view_of
from reconciler.planning.membership.liveness import Standing
from reconciler.ports.fencer import Fencer
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.errors import ConflictError
from reconciler.resources.fencing import ConfirmRecord, FenceRecord
from reconciler.resources.membership import Member
from reconciler.resources.records import Binding, Claim, Session, dump, load
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.guests.guests import Life
from reconciler.sim.people.hosts.technicians import confirm_down
from reconciler.sim.site.ceph import SiteCeph
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.site.ports import POOL_NAME, SiteFencer
from reconciler.sim.world import NodePorts, World
from reconciler.testing.confirming import manual_fencer
from reconciler.testing.manifests import parse
from tests.loops.people import pool

pytestmark = pytest.mark.slow


NODES = ("r1", "r2", "r3")
FILES = pool("files", "/files").encode()
WEB = b"""\
apiVersion: vcl/v1
kind: VirtualMachine
metadata: {name: web}
spec:
  controller: dummy
  cpu: {cores: 1}
  memory: 64Mi
  nodeSelector: {home: "yes"}
  disks: [{name: root, pool: files, size: 1Gi}]
"""
HOME = b"""\
apiVersion: vcl/v1
kind: Node
metadata: {name: r3, labels: {home: "yes"}}
spec: {}
---
apiVersion: vcl/v1
kind: Node
metadata: {name: r2, labels: {home: "yes"}}
spec: {unschedulable: true}
"""
ANYWHERE = WEB.replace(b'  nodeSelector: {home: "yes"}\n', b"")
LOCAL = FILES.replace(b"files", b"local").replace(b", shared: true", b"")
DB = WEB.replace(b"name: web", b"name: db").replace(b"pool: files", b"pool: local")
DB_ANYWHERE = DB.replace(b'  nodeSelector: {home: "yes"}\n', b"")


class Site:
    """Three nodes; `web` runs on r3, and writes to a file that all of them see."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.ceph = SiteCeph(world)
        self.reached: Callable[[str], None] = lambda point: None
        """Told of each step of a fencing before it is taken."""
        self.cluster = SimCluster(
            world,
            NODES,
            parse,
            site=self.ceph,
            fencers=self._fencers,
            reached=lambda _, point: self.reached(point),
        )
        self.cluster.found()
        world.power_on()
        world.run_for(8.0)
        for path, data in (("files.yaml", FILES), ("home.yaml", HOME), ("web.yaml", WEB)):
            self.cluster.save("r1", path, data)
        self.until(lambda: self.running() == ["r3"], "web runs on r3")
        self.cluster.save("r1", "web.yaml", ANYWHERE)
        world.run_for(5.0)
        world.always(self._runs_once)

    def _fencers(self, ports: NodePorts) -> Sequence[Fencer]:
        return (SiteFencer(self.ceph, ports.name), manual_fencer(ports))

    def _runs_once(self) -> None:
        assert len(self.running()) < 2, f"web runs on {self.running()} at {self.world.now:.3f} s"

    def running(self, vm: str = "web") -> list[str]:
        """The hosts on which a copy of it runs."""
        guests = [(host, guest) for host in self.cluster.hosts for guest in self.cluster.guests(host)]
        return [host for host, guest in guests if guest.name == vm and guest.life is Life.ALIVE]

    def delete(self, vm: str) -> None:
        """By `vcl delete vm NAME`."""
        loops = self.cluster.loops("r1")
        assert loops is not None
        self.world.call("r1", lambda _: Manifests(loops.manifests).delete("vm", vm, purge=False))

    def until(self, condition: Callable[[], object], what: str, limit: float = 60.0) -> None:
        self.world.run_until(condition, limit, what)

    def stored[T](self, key: str, kind: type[T]) -> T | None:
        found = self.world.storage.cluster.get([key]).get(key)
        return load(kind, found.value) if found is not None else None

    def owner(self) -> str:
        claim = self.stored(keys.claim("web"), Claim)
        return claim.node if claim is not None else ""

    def reason(self, node: str) -> str:
        """What `vcl cluster status` on r1 says of it."""
        loops = self.cluster.loops("r1")
        assert loops is not None
        return next(line.reason for line in view_of(loops).nodes if line.name == node)

    def is_in(self, host: str) -> bool:
        """Whether the host's daemon has begun, and the cluster counts it as ready."""
        loops = self.cluster.loops(host)
        return loops is not None and not self.stored(keys.fence(loops.name), FenceRecord)

    def said(self, words: str) -> bool:
        return any(words in line.text for line in self.world.log.lines)


@pytest.fixture
def site() -> Iterator[Site]:
    with World(seed=3) as world:
        yield Site(world)


def hang(site: Site, host: str) -> None:
    """Its daemon hangs, and it reaches neither the others nor Ceph; its guests write on over NFS."""
    site.world.network.isolate(host)
    site.world.storage.cut(host)
    site.world.node(host).pause()


def test_a_fenced_host_that_has_ended_its_guests_gives_up_those_on_files_too(site: Site) -> None:
    """Nobody could say that it is down, for it is up; and the blocklist keeps its daemon from the store."""
    site.world.network.isolate("r3")
    site.world.storage.cut("r3")
    site.until(lambda: site.stored(keys.fence("r3"), FenceRecord), "r3 is fenced")
    site.world.run_for(10.0)
    site.world.network.heal()
    site.world.storage.heal()
    site.until(lambda: site.running() != [] and site.owner() != "", "web runs again")
    site.until(lambda: site.is_in("r3"), "r3 is let in")


def test_a_host_that_boots_once_more_before_it_dies_for_good_can_be_said_to_be_down(site: Site) -> None:
    r3 = site.world.node("r3")
    r3.power_off()
    site.world.run_for(30.0)
    fenced = site.stored(keys.session("r3"), Session)
    r3.power_on()
    site.until(lambda: site.stored(keys.session("r3"), Session) != fenced, "its daemon begins")
    r3.power_off()
    with pytest.raises(ConflictError, match="begun anew"):
        confirm_down(site.cluster, "r1", "r3")
    site.world.run_for(30.0)
    assert (site.running(), site.owner()) == ([], "r3")

    confirm_down(site.cluster, "r1", "r3")
    site.until(site.running, "web runs elsewhere")
    site.cluster.replace("r3")
    r3.power_on()
    site.until(lambda: site.is_in("r3"), "another machine is let in")


def test_another_machine_of_a_fenced_name_waits_until_a_person_says_that_the_old_one_is_off(
    site: Site,
) -> None:
    hang(site, "r3")
    site.world.run_for(60.0)
    assert (site.running(), site.owner()) == (["r3"], "r3")

    site.cluster.install("new", node="r3")
    site.world.node("new").power_on()
    site.world.run_for(60.0)
    assert (site.running(), site.owner()) == (["r3"], "r3")
    assert site.said("another machine was node r3, and web may still run on it")
    assert "`vcl node confirm-down r3`" in site.reason("r3")

    site.world.node("r3").power_off()
    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: site.running() in (["r1"], ["r2"], ["new"]), "web runs elsewhere")
    site.until(lambda: site.is_in("new"), "the new machine is let in")
    session = site.stored(keys.session("r3"), Session)
    assert session is not None
    assert session.machine_id == "machine-new"
    member = site.stored(keys.member("r3"), Member)
    assert member is not None
    assert member.applicant is None


def test_a_machine_at_the_very_address_of_a_fenced_one_comes_in_after_the_same_word(site: Site) -> None:
    site.world.node("r3").power_off()
    site.until(lambda: site.stored(keys.fence("r3"), FenceRecord), "r3 is fenced")
    site.world.run_for(10.0)
    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: site.running() not in ([], ["r3"]), "web runs elsewhere")
    site.cluster.install("new", node="r3", same_address=True)
    site.world.node("new").power_on()
    site.until(lambda: site.is_in("new"), "the new machine is let in")


def test_a_word_that_comes_as_the_fencing_begins_counts_for_it(site: Site) -> None:
    """It was taken, so the person puts another machine in the old one's place."""
    session = site.stored(keys.session("r3"), Session)
    assert session is not None
    word = ConfirmRecord(
        incident="",
        boot_id=session.boot_id,
        machine_id=session.machine_id,
        session=session.session,
        by="ann",
        at="2026-01-31T12:00:00Z",
    )

    def say(point: str) -> None:
        """Another node writes it, and the master's copy of the store has it a moment later."""
        if point == "fencing:Intend" and site.stored(keys.confirm("r3"), ConfirmRecord) is None:
            put = Put(key=keys.confirm("r3"), value=dump(word))
            site.world.storage.cluster.apply(Txn(id="ann's", puts=(put,)))

    site.reached = say
    site.world.node("r3").power_off()
    site.until(lambda: site.stored(keys.confirm("r3"), ConfirmRecord), "ann says that r3 is down")
    site.cluster.install("new", node="r3", same_address=True)
    site.world.node("new").power_on()
    site.until(lambda: len(site.running()) == 1, "web runs again")
    site.until(lambda: site.is_in("new"), "the new machine is let in")


def test_a_machine_at_the_address_of_a_fenced_one_is_told_how_to_come_in_without_a_word_before(
    site: Site,
) -> None:
    site.world.node("r3").power_off()
    site.until(lambda: site.stored(keys.fence("r3"), FenceRecord), "r3 is fenced")
    site.world.run_for(10.0)
    site.cluster.install("new", node="r3", same_address=True)
    site.world.node("new").power_on()
    site.world.run_for(30.0)
    assert (site.running(), site.owner()) == ([], "r3")
    assert site.said(
        "see that what was node r3 before is off, then say so on another node: `vcl node confirm-down r3`"
    )
    loops = site.cluster.loops("r1")
    assert loops is not None
    assert "if r3 is surely off: vcl node confirm-down r3" in fencing_of(loops)["r3"]
    with pytest.raises(ConflictError) as refused:
        confirm_down(site.cluster, "r1", "r3")
    assert "switch that one off, try again in 10 s, and switch it on afterwards" in refused.value.cure

    site.world.node("new").power_off()
    site.world.run_for(10.0)
    confirm_down(site.cluster, "r1", "r3")
    site.world.node("new").power_on()
    site.until(lambda: len(site.running()) == 1, "web runs again")
    site.until(lambda: site.is_in("new"), "the new machine is let in")


def test_a_host_whose_daemon_was_stopped_in_order_is_given_up_by_a_word_alone(site: Site) -> None:
    site.world.node("r3").stop()
    site.world.run_for(5.0)
    with pytest.raises(ConflictError, match="refuses connections, so it is up"):
        confirm_down(site.cluster, "r1", "r3")
    site.world.node("r3").power_off()
    site.cluster.install("new", node="r3")
    site.world.node("new").power_on()
    site.world.run_for(60.0)
    assert (site.running(), site.owner()) == ([], "r3")

    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: len(site.running()) == 1, "web runs again")
    site.until(lambda: site.is_in("new"), "the new machine is let in")


def test_the_word_about_an_old_machine_frees_nothing_that_the_new_one_runs(site: Site) -> None:
    """An older store was put back, in which the old one has the name, and which does not know the VM."""
    backup = site.world.storage.cluster.backup()
    site.world.node("r3").power_off()
    site.world.run_for(10.0)
    confirm_down(site.cluster, "r1", "r3")
    site.cluster.replace("r3")
    site.world.node("r3").power_on()
    site.until(lambda: site.is_in("r3"), "the new machine is let in")
    site.cluster.save("r1", "late.yaml", WEB.replace(b"name: web", b"name: late"))
    site.until(lambda: site.running("late") == ["r3"], "late runs on it")
    site.world.run_for(2.0)

    for name in NODES:
        site.world.node(name).kill()
    site.cluster.save("r1", "late.yaml", ANYWHERE.replace(b"name: web", b"name: late"))
    site.world.run_for(3.0)
    site.world.storage.cluster.restore(backup)
    for name in NODES:
        site.cluster.hosts[name].accepts = True
        site.world.node(name).start()
    site.world.run_for(2.0)
    site.world.node("r3").pause()
    site.world.run_for(15.0)
    confirm_down(site.cluster, "r1", "r3")
    site.world.run_for(60.0)
    assert site.running("late") == ["r3"]
    site.world.node("r3").resume()
    site.until(lambda: site.is_in("r3"), "the new machine is let in")
    site.world.run_for(30.0)
    assert site.running("late") == ["r3"]


def test_a_start_that_a_host_began_under_another_name_is_not_waited_for_for_ever(site: Site) -> None:
    """By its mark it is another node's, as a guest is that somebody brings here."""
    (guest,) = site.cluster.guests("r3")
    begun = replace(guest, node="store1", incarnation="late", pause=PauseReason.STARTING)
    site.cluster.put("r3", begun)
    site.world.run_for(30.0)
    assert [it.incarnation for it in site.cluster.guests("r3")] == ["late"]
    site.until(lambda: [it.pause for it in site.cluster.guests("r3")] == [PauseReason.NONE], "web runs")


def test_a_host_that_was_renamed_under_its_guest_is_not_down(site: Site) -> None:
    site.world.node("r3").kill()
    site.cluster.rename("r3", "store1")
    site.world.node("r3").start()
    site.world.run_for(60.0)
    assert (site.running(), site.owner()) == (["r3"], "r3")
    assert site.said("this host is node r3, which owns web, and vcld is to call it store1")
    assert "its host is called store1" in site.reason("r3")
    with pytest.raises(
        ConflictError, match="the machine of node 'r3' is up: it is heard under the name store1"
    ):
        confirm_down(site.cluster, "r1", "r3")

    site.cluster.rename("r3", "r3")
    site.world.node("r3").kill()
    site.world.node("r3").start()
    site.until(lambda: site.is_in("r3"), "r3 is back")
    site.delete("web")
    site.until(lambda: site.running() == [], "web is looked after again: it is stopped")


def bind_db_to_r3(site: Site) -> None:
    site.delete("web")
    site.until(lambda: not site.owner(), "r3 has no VM")
    site.cluster.save("r1", "db.yaml", DB.replace(b"pool: local", b"pool: files"))
    site.until(lambda: site.stored(keys.binding("db"), Binding), "db is to start on r3")


def test_a_vm_that_was_to_start_on_a_host_that_is_renamed_starts_all_the_same(site: Site) -> None:
    bind_db_to_r3(site)
    site.world.node("r3").kill()
    site.cluster.save("r1", "db.yaml", DB_ANYWHERE.replace(b"pool: local", b"pool: files"))
    site.cluster.rename("r3", "store1")
    site.world.node("r3").start()
    site.until(lambda: site.running("db"), "db runs")
    assert site.said("vm db: unbound: the host of r3 has another name")


def test_a_vm_that_is_bound_to_a_node_just_as_that_is_deleted_starts_elsewhere(site: Site) -> None:
    bind_db_to_r3(site)
    site.world.node("r3").kill()
    site.world.storage.cluster.apply(Txn(id="deletion", deletes=(keys.member("r3"),)))
    site.until(lambda: site.said("vm db: unbound: node r3 was deleted"), "db is free")
    site.cluster.save("r1", "db.yaml", DB_ANYWHERE.replace(b"pool: local", b"pool: files"))
    site.until(lambda: site.running("db"), "db runs")


def test_a_vm_that_was_to_start_on_a_node_whose_daemon_is_stopped_starts_elsewhere(site: Site) -> None:
    bind_db_to_r3(site)
    site.world.node("r3").stop()
    site.until(lambda: site.said("vm db: unbound: the daemon of r3 is stopped"), "db is free")
    site.until(lambda: site.said("r3: is stopped"), "it says what it waits for")
    site.cluster.save("r1", "db.yaml", DB_ANYWHERE.replace(b"pool: local", b"pool: files"))
    site.until(lambda: site.running("db"), "db runs")


def test_a_host_that_has_booted_under_another_name_may_keep_it_once_its_vms_are_let_go(site: Site) -> None:
    site.world.node("r3").stop()
    site.world.run_for(2.0)
    site.world.node("r3").power_off()
    site.cluster.rename("r3", "store1")
    site.world.node("r3").power_on()
    site.world.run_for(40.0)
    assert (site.running(), site.owner()) == ([], "r3")
    assert site.said("`vcl node confirm-down r3`")

    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: len(site.running()) == 1, "web runs again")
    site.until(lambda: site.is_in("r3"), "it is node store1")
    assert site.stored(keys.session("store1"), Session) is not None


def test_a_new_machine_id_in_the_same_boot_is_the_same_machine(site: Site) -> None:
    site.world.node("r3").kill()
    site.cluster.hosts["r3"].machine_id = "new id"
    site.world.node("r3").start()
    site.until(lambda: site.is_in("r3"), "r3 is back")
    claim = site.stored(keys.claim("web"), Claim)
    assert claim is not None
    assert claim.machine == "new id"
    site.delete("web")
    site.until(lambda: site.running() == [], "web is looked after: it is stopped")


def test_a_host_that_boots_with_a_new_machine_id_is_another_machine_at_the_same_address(site: Site) -> None:
    site.world.node("r3").power_off()
    site.cluster.hosts["r3"].machine_id = "new id"
    site.world.run_for(1.0)
    site.world.node("r3").power_on()
    site.world.run_for(30.0)
    assert (site.running(), site.owner()) == ([], "r3")
    with pytest.raises(ConflictError, match="refuses connections, so it is up"):
        confirm_down(site.cluster, "r1", "r3")

    site.world.node("r3").power_off()
    site.world.run_for(10.0)
    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: len(site.running()) == 1, "web runs again")
    site.world.node("r3").power_on()
    site.until(lambda: site.is_in("r3"), "r3 is back")


def test_of_two_that_are_replaced_at_once_one_has_to_come_in_as_the_old_machine(
    site: Site,
) -> None:
    for name in ("r2", "r3"):
        site.world.node(name).power_off()
        site.cluster.replace(name)
        site.world.node(name).power_on()
    site.world.run_for(60.0)
    assert (site.running(), site.owner()) == ([], "r3")
    for name in ("r2", "r3"):
        site.world.node(name).power_off()
    site.cluster.hosts["r2"].machine_id = "machine-r2"
    site.world.node("r2").power_on()
    site.until(lambda: site.cluster.masters(), "there is a master")
    site.world.run_for(10.0)
    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: len(site.running()) == 1, "web runs again")
    site.world.node("r3").power_on()
    site.until(lambda: site.is_in("r2") and site.is_in("r3"), "all are back")


def test_hosts_that_were_cloned_with_their_machine_id_are_fenced_and_confirmed_as_ever(site: Site) -> None:
    for name in NODES:
        site.world.node(name).kill()
        site.cluster.hosts[name].machine_id = "golden"
        site.world.node(name).start()
    site.world.run_for(20.0)
    hang(site, "r3")
    site.world.run_for(30.0)
    site.world.node("r3").power_off()
    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: site.running() not in ([], ["r3"]), "web runs elsewhere")


def test_a_name_that_only_ceph_has_cut_off_is_free_after_a_word_and_is_not_taken_back(
    site: Site,
) -> None:
    site.delete("web")
    site.cluster.save("r1", "db.yaml", DB.replace(b"pool: local", f"pool: {POOL_NAME}".encode()))
    site.until(lambda: site.running("db") == ["r3"] and not site.running(), "only db runs on r3")
    site.cluster.save("r1", "db.yaml", DB_ANYWHERE.replace(b"pool: local", f"pool: {POOL_NAME}".encode()))
    site.world.run_for(5.0)
    hang(site, "r3")
    site.until(lambda: len(site.running("db")) == 2, "db runs elsewhere, beside a copy that cannot write")

    site.cluster.install("new", node="r3")
    site.world.node("new").power_on()
    site.world.run_for(60.0)
    assert not site.is_in("new")
    assert "`vcl node confirm-down r3`" in site.reason("r3")
    site.world.node("r3").power_off()
    confirm_down(site.cluster, "r1", "r3")
    site.until(lambda: site.is_in("new"), "the new machine is let in")

    site.world.faults.do("heal")
    site.world.node("r3").power_on()
    site.world.run_for(60.0)
    assert len(site.running("db")) == 1
    assert site.is_in("new")
    assert site.said("another machine is node r3, and is up; give this host another name")
    loops = site.cluster.loops("r1")
    assert loops is not None
    (r3,) = (line for line in view_of(loops).nodes if line.name == "r3")
    assert (r3.standing, r3.reason) == (
        Standing.READY,
        "another machine is called r3 as well, and waits: give it another name",
    )


def with_a_local_disk(site: Site) -> None:
    """`db` runs on r3, with its disk in a directory of that host."""
    site.cluster.save("r1", "local.yaml", LOCAL)
    site.cluster.save("r1", "db.yaml", DB)
    site.until(lambda: site.running("db") == ["r3"], "db runs on r3")
    site.world.run_for(5.0)


def test_a_vm_that_is_applied_again_waits_for_the_node_that_has_its_disk(site: Site) -> None:
    with_a_local_disk(site)
    site.delete("db")
    site.until(lambda: site.stored(keys.claim("db"), Claim) is None, "db is deleted")
    site.world.run_for(5.0)
    site.world.node("r3").power_off()
    site.cluster.save("r1", "db.yaml", DB_ANYWHERE)
    site.world.run_for(30.0)
    assert site.running("db") == []
    assert site.said("r1: a disk image is on r3 only")
    site.world.node("r3").power_on()
    site.until(lambda: site.running("db") == ["r3"], "db runs on its disk again")


def test_a_vm_whose_disk_went_with_its_machine_gets_no_blank_one_on_the_next_of_that_name(site: Site) -> None:
    with_a_local_disk(site)
    site.world.node("r3").power_off()
    site.world.run_for(30.0)
    confirm_down(site.cluster, "r1", "r3")
    site.cluster.install("new", node="r3")
    site.world.node("new").power_on()
    site.until(lambda: site.is_in("new"), "the new machine is let in")
    site.world.run_for(60.0)
    assert site.running("db") == []
    assert not [path for path in site.cluster.hosts["new"].files.files if path.startswith("/local/db")]


def test_a_node_that_got_a_vm_just_as_it_was_deleted_is_a_member_again_and_is_fenced(site: Site) -> None:
    (guest,) = site.cluster.guests("r3")
    site.world.storage.cluster.apply(Txn(id="deletion", deletes=(keys.member("r3"),)))
    site.until(lambda: site.stored(keys.member("r3"), Member), "r3 is a member again")
    site.world.run_for(20.0)
    assert guest.life is Life.ALIVE
    site.world.node("r3").power_off()
    site.until(lambda: site.stored(keys.fence("r3"), FenceRecord), "r3 is fenced")
