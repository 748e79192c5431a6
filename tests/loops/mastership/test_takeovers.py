"""A running VM is taken over where it runs, whatever a new, old or rebuilt store says of it, and also when a
person has moved it by hand: no record ends it, and no second copy is started (SAFETY rule 24)."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from reconciler.loops.guests.intents import Intents
from reconciler.loops.manifests.apply import Manifests
from reconciler.loops.power.requests import ShutdownRequest
from reconciler.loops.reports.cluster import view_of
from reconciler.planning.guests.intents import Verb
from reconciler.planning.status.merge import merged_object
from reconciler.resources import keys
from reconciler.resources.domains import ExitReason, PauseReason
from reconciler.resources.errors import ConflictError
from reconciler.resources.inventories import LEARNT, Inventory, Learning, Stray
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, ClaimPhase, Event, SpecRecord, dump, load
from reconciler.resources.status import Phase, VmNodeStatus
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.guests.guests import Faults, Guest, Life
from reconciler.sim.people import by_hand
from reconciler.sim.people.hosts.technicians import confirm_down
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_delete, ask_to_forget, ask_to_shut_down
from reconciler.sim.site.ceph import SiteCeph
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.store import Backup, MemoryCluster
from reconciler.sim.world import World
from reconciler.testing.manifests import parse
from tests.loops.people import ROOT, People, pool
from tests.loops.people import vm as people_vm

pytestmark = pytest.mark.slow


NODES = ("r1", "r2", "r3")
MAINTENANCE = "apiVersion: vcl/v1\nkind: Node\nmetadata: {{name: {}}}\nspec: {{maintenance: {}}}\n"


def vm(name: str, where: str) -> str:
    return (
        f"apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {{name: {name}}}\n"
        "spec: {controller: dummy, cpu: {cores: 1}, memory: 64Mi, terminationGracePeriodSeconds: 2,"
        f" disks: [{{name: root, size: 1Mi, pool: {where}}}]}}\n"
    )


class Lab:
    """Nodes with a file server, or with a Ceph as well, whose guests must never be two."""

    def __init__(self, world: World, *nodes: str, where: str = "files") -> None:
        self.world = world
        site = SiteCeph(world) if where == "ceph" else None
        self.cluster = SimCluster(world, nodes, parse, site=site)
        world.always(self.no_second_copy)
        self.cluster.found()
        world.power_on()
        world.run_for(8.0)
        self.save("files", pool("files", "/files"))

    def no_second_copy(self) -> None:
        """Asked after every event."""
        running = [
            guest.name
            for host in self.cluster.hosts
            for guest in self.cluster.guests(host)
            if guest.life is Life.ALIVE and guest.pause is PauseReason.NONE
        ]
        assert len(set(running)) == len(running), running

    def save(self, name: str, text: str) -> None:
        self.cluster.save("r1", f"{name}.yaml", text.encode())
        self.world.run_for(1.0)

    def copies(self, name: str) -> dict[str, Guest]:
        """By host, those that live."""
        hosts = self.cluster.hosts
        alive = ((host, guest) for host in hosts for guest in self.cluster.guests(host))
        return {host: guest for host, guest in alive if guest.name == name and guest.life is Life.ALIVE}

    def record(self, key: str) -> bytes:
        found = self.world.storage.cluster.get([key]).get(key)
        return found.value if found is not None else b"{}"

    def status(self, name: str) -> VmNodeStatus | None:
        found = self.record(f"status/node/VirtualMachine/{name}")
        return load(VmNodeStatus, found) if found != b"{}" else None

    def recorded(self, name: str) -> bool:
        """Whether the VM runs, once, and the store says so of that host and that very guest."""
        copies, claim = self.copies(name), load(Claim, self.record(keys.claim(name)))
        if list(copies) != [claim.node]:
            return False
        spec = load(SpecRecord, self.record(keys.spec(Kind.VIRTUAL_MACHINE, name)))
        status = self.status(name)
        running = status is not None and status.phase is Phase.RUNNING
        return running and copies[claim.node].uid == claim.uid == spec.metadata.uid

    def until_recorded(self, *names: str) -> None:
        self.world.run_until(lambda: all(map(self.recorded, names)), 120.0, f"{names} run as recorded")

    def runs(self, *names: str) -> set[str]:
        """Which runs these are: another one after every start."""
        return {guest.incarnation for name in names for guest in self.copies(name).values()}

    def moved_since_backup(self, where: str) -> tuple[str, Backup]:
        """`web` ran on that host when the store was saved, and runs elsewhere."""
        self.save("web", vm("web", where))
        self.until_recorded("web")
        self.world.run_for(40.0)
        (home,) = self.copies("web")
        backup = self.world.storage.cluster.backup()
        self.drain(home)
        return home, backup

    def drain(self, home: str) -> None:
        self.save("node", MAINTENANCE.format(home, "true"))
        self.world.run_until(
            lambda: home not in self.copies("web") and self.recorded("web"), 60.0, "it moves"
        )

    def starts_nothing_without(self, there: str, runs) -> None:
        """The others accept the store first; `web` goes on where it is, and is taken over there."""
        self.accept(*(name for name in NODES if name != there))
        self.world.run_for(60.0)
        assert self.runs("web") == runs
        self.accept(there)
        self.until_recorded("web")
        assert self.runs("web") == runs

    def stop_all(self) -> None:
        for name in self.cluster.hosts:
            self.world.node(name).stop()
        self.world.run_for(3.0)

    def found_anew(self):
        self.world.storage.put_back(MemoryCluster().backup())
        self.cluster.found()

    def accept(self, *names: str) -> None:
        """Start their daemons with `--accept-store`."""
        for name in names:
            self.cluster.hosts[name].accepts = True
            self.world.node(name).start()


@pytest.fixture
def world() -> Iterator[World]:
    with World(seed=3) as world:
        yield world


@pytest.mark.parametrize("where", ["files", "ceph"])
def test_guests_of_a_host_are_taken_over_by_the_new_store_of_a_cluster(world: World, where: str) -> None:
    names = ("db", "mail", "web")
    lab = Lab(world, "r1", where=where)
    for name in names:
        lab.save(name, vm(name, where))
    lab.until_recorded(*names)
    world.run_for(40.0)
    runs = lab.runs(*names)
    lab.stop_all()
    world.storage.cluster.restore(MemoryCluster().backup())
    for name in ("r2", "r3"):
        lab.cluster.add(name)
    lab.cluster.found()
    world.node("r2").power_on()
    world.node("r3").power_on()
    world.run_for(20.0)
    world.node("r1").start()  # not yet with --accept-store: it is frozen, and tells what it runs all the same
    world.run_for(30.0)
    assert lab.runs(*names) == runs
    world.node("r1").stop()
    world.run_for(3.0)
    lab.accept("r1")
    lab.until_recorded(*names)
    world.run_for(60.0)
    assert lab.runs(*names) == runs
    assert all(map(lab.recorded, names))


@pytest.mark.parametrize("then", ["the old one is found", "another new one"])
def test_a_guest_is_known_after_a_new_store_that_has_lasted_only_until_it_was_taken_over(world, then):
    lab = Lab(world, *NODES)
    _, backup = lab.moved_since_backup("files")
    runs = lab.runs("web")
    lab.stop_all()
    lab.found_anew()
    lab.accept(*NODES)
    lab.until_recorded("web")
    for node in world.nodes:
        node.kill()
    world.run_for(3.0)
    if then == "another new one":
        lab.found_anew()
    else:
        world.storage.put_back(backup)
    lab.accept(*NODES)
    world.run_for(30.0)
    assert (lab.recorded("web"), lab.runs("web")) == (True, runs)


def test_a_node_that_has_lost_its_memory_with_the_store_knows_its_guest_also_after_a_restart(world):
    lab = Lab(world, *NODES)
    lab.moved_since_backup("files")
    runs = lab.runs("web")
    lab.stop_all()
    for name, host in lab.cluster.hosts.items():
        host.seen = host.last_run = None
        lab.cluster.save(name, "web.yaml", None)
        lab.cluster.save(name, "node.yaml", None)
    lab.found_anew()
    for _ in range(2):
        lab.stop_all()
        for node in world.nodes:
            node.start()
        world.run_for(20.0)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    assert lab.runs("web") == runs
    world.run_until(lambda: not any(host.seen.forgot for host in lab.cluster.hosts.values()), 40.0)


class TestAGuestOfALostStoreThatNoManifestIsAbout:
    @pytest.fixture
    def lab(self, world):
        lab = Lab(world, "r1")
        lab.save("web", vm("web", "files"))
        lab.until_recorded("web")
        lab.stop_all()
        lab.cluster.save("r1", "web.yaml", None)
        lab.found_anew()
        lab.accept("r1")
        world.run_for(10.0)
        assert lab.copies("web")
        return lab

    def test_keeps_its_host_from_saying_that_it_is_empty(self, lab):
        agent = lab.cluster.loops("r1").agent
        assert (lab.world.call("r1", lambda _: agent.empty()), agent.left) == (False, ("web",))

    def test_is_shut_down_with_the_cluster(self, lab):
        ask_to_shut_down(lab.cluster, "r1", ShutdownRequest(deadline=60.0))
        lab.world.run_until(lambda: not lab.copies("web"), 30.0, "it has powered off")

    def test_is_shut_down_by_a_daemon_without_a_store_too(self, lab):
        host, node = lab.cluster.hosts["r1"], lab.world.node("r1")
        host.suffer(Faults(unavailable=("shutdown",)))
        ask_to_shut_down(lab.cluster, "r1", ShutdownRequest(deadline=60.0))
        lab.world.run_for(1.0)
        node.kill()
        assert lab.copies("web")
        lab.world.storage.cut()
        host.suffer(Faults())
        node.start()
        lab.world.run_until(lambda: not lab.copies("web"), 30.0, "it has powered off")


def test_a_new_store_that_is_away_just_after_its_acceptance_is_remembered_as_soon_as_it_is_back(world):
    lab = Lab(world, "r1")
    lab.stop_all()
    lab.found_anew()
    lab.accept("r1")
    world.run_for(0.5)
    world.storage.cut()
    world.run_for(5.0)
    world.storage.heal()
    world.run_for(5.0)
    world.node("r1").kill()
    world.node("r1").start()
    world.run_for(3.0)
    assert lab.cluster.loops("r1").frozen() == ""


@pytest.mark.parametrize("where", ["files", "ceph"])
def test_a_vm_that_has_moved_since_goes_on_when_an_old_store_is_put_back(world: World, where: str) -> None:
    lab = Lab(world, *NODES, where=where)
    home, backup = lab.moved_since_backup(where)
    world.run_for(30.0)
    lab.save("node", MAINTENANCE.format(home, "false"))
    world.run_for(60.0)
    lab.until_recorded("web")
    runs = lab.runs("web")
    lab.stop_all()
    world.storage.cluster.restore(backup)
    lab.accept(*NODES)
    world.run_for(120.0)
    assert lab.runs("web") == runs
    assert lab.recorded("web")


@pytest.mark.parametrize("where", ["files", "ceph"])
def test_a_vm_is_taken_over_with_the_disks_that_it_has_open_whatever_its_manifest_says(
    world: World, where: str
) -> None:
    lab = Lab(world, *NODES, where=where)
    lab.save("web", vm("web", where))
    lab.until_recorded("web")
    world.run_for(40.0)
    (home,), runs = lab.copies("web"), lab.runs("web")
    held = load(Claim, lab.record(keys.claim("web"))).disks
    lab.stop_all()
    world.storage.cluster.restore(MemoryCluster().backup())
    lab.cluster.found()
    changed = vm("web", where).replace("size: 1Mi", "size: 2Mi")
    lab.save("web", changed.replace("disks: [", f"disks: [{{name: data, size: 1Mi, pool: {where}}}, "))
    lab.accept(*NODES)
    lab.until_recorded("web")
    world.run_for(30.0)
    claim = load(Claim, lab.record(keys.claim("web")))
    assert (claim.node, lab.runs("web")) == (home, runs)
    assert set(held) <= set(claim.disks)


def test_a_fenced_node_names_the_guest_without_a_record_that_keeps_it_out(world: World) -> None:
    lab = Lab(world, *NODES, where="ceph")
    lab.save("nodes", "---\n".join(MAINTENANCE.format(name, "true") for name in ("r1", "r2")))
    lab.save("web", vm("web", "ceph"))
    lab.until_recorded("web")
    backup = world.storage.cluster.backup()
    lab.save("later", vm("later", "ceph"))
    lab.until_recorded("later")
    lab.save("later", "a mistake: [")  # so nothing tells the older store of this VM
    world.run_for(10.0)
    lab.stop_all()
    world.storage.put_back(backup)
    lab.accept(*NODES)
    world.run_for(20.0)
    world.node("r3").pause()
    world.run_until(lambda: lab.cluster.site.bars("r3"), 30.0, "r3 is fenced")
    world.node("r3").resume()
    world.run_for(45.0)
    assert list(lab.copies("later")) == ["r3"]
    assert "`virsh destroy later` on r3" in view_of(lab.cluster.loops("r1")).nodes[2].reason
    by_hand.destroy(lab.cluster, "later")
    lab.until_recorded("web")
    world.run_until(lambda: not view_of(lab.cluster.loops("r1")).nodes[2].reason, 10.0, "all is well")


def test_a_fenced_host_ends_a_guest_though_it_never_heard_that_its_claim_was_written(world):
    lab = Lab(world, *NODES, where="ceph")
    lab.save("web", vm("web", "ceph"))
    lab.until_recorded("web")
    target = min({"r2", "r3"} - lab.copies("web").keys())
    by_hand.migrate(lab.cluster, "web", target)
    world.run_until(lambda: load(Claim, lab.record(keys.claim("web"))).node == target)
    world.storage.cut(target)
    world.network.isolate(target)
    world.run_until(lambda: lab.cluster.site.bars(target), 30.0, "it is fenced")
    assert not lab.cluster.loops(target).views.claim("web").node
    world.faults.heal()
    world.run_until(lambda: not lab.cluster.site.bars(target), 30.0, "it is let in")
    assert target not in lab.copies("web")


def test_a_daemon_that_starts_on_a_fenced_host_names_the_guest_that_came_by_hand(world: World) -> None:
    lab = Lab(world, *NODES, where="ceph")
    for name in ("db", "web"):
        lab.save(name, vm(name, "ceph"))
        lab.until_recorded(name)
    assert "r3" in lab.copies("db").keys() - lab.copies("web").keys()
    cordoned = MAINTENANCE.replace("maintenance", "unschedulable")  # so db does not start beside its old self
    lab.save("nodes", "---\n".join(cordoned.format(name, "true") for name in ("r1", "r2")))
    world.run_for(5.0)
    world.node("r3").pause()
    by_hand.migrate(lab.cluster, "web", "r3")
    world.run_until(lambda: lab.cluster.site.bars("r3"), 30.0, "r3 is fenced")
    world.node("r3").kill()
    world.node("r3").start()
    world.run_for(10.0)
    assert "`virsh destroy web` on r3" in view_of(lab.cluster.loops("r1")).nodes[2].reason
    by_hand.destroy(lab.cluster, "web", "r3")
    world.run_until(lambda: not view_of(lab.cluster.loops("r1")).nodes[2].reason, 30.0, "r3 is back")


def test_a_file_to_which_a_guest_without_a_record_writes_is_nobody_elses(world: World) -> None:
    lab, path = Lab(world, *NODES), "/files/next.root.raw"
    lab.cluster.files.add(path, size=1 << 20)
    said = load(Inventory, lab.record(keys.inventory("r2")))
    stray = Stray(name="lost", uid="u", cluster_uid="c", node="r2", images=(path,))
    put = Put(key=keys.inventory("r2"), value=dump(replace(said, strays=(stray,))))
    hypervisor = lab.cluster.loops("r2").ports.controllers["dummy"].hypervisor
    hypervisor.faults = Faults(unavailable=("inventory",))
    world.storage.cluster.apply(Txn(id="lost", puts=(put,)))
    lab.save("next", vm("next", "files"))
    refused = "VM lost writes to it on node r2, as that node says, without a record"
    world.run_until(lambda: (s := lab.status("next")) is not None and refused in s.message, 20.0, "it waits")
    assert lab.copies("next") == {}
    hypervisor.faults = Faults()
    lab.until_recorded("next")  # r2 has looked again, and there is no such guest


@pytest.mark.parametrize("disks", ["", "disks: [{name: root, size: 1Mi, pool: local}]"])
def test_a_vm_that_no_shared_disk_shows_waits_for_a_host_that_an_older_store_was_put_back_without(
    world: World, disks: str
) -> None:
    lab = Lab(world, *NODES)
    lab.save("local", pool("local", "/local", shared=False))
    backup = world.storage.cluster.backup()
    lab.save("web", vm("web", "files").replace("disks: [{name: root, size: 1Mi, pool: files}]", disks))
    lab.until_recorded("web")
    (home,), runs = lab.copies("web"), lab.runs("web")
    lab.stop_all()
    world.storage.cluster.restore(backup)
    lab.accept(*(name for name in NODES if name != home))
    world.run_for(60.0)
    status = lab.status("web")
    assert lab.runs("web") == runs
    assert status is not None
    assert f"it may run on {home}, not heard since: start vcld there" in status.message
    lab.accept(home)
    lab.until_recorded("web")
    assert lab.runs("web") == runs


def test_vms_of_a_host_that_went_with_the_store_start_as_the_refused_word_advises_and_it_joins_again(world):
    lab = Lab(world, *NODES)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    (home,) = lab.copies("web")
    others = [name for name in NODES if name != home]
    lab.stop_all()
    world.node(home).power_off()
    lab.found_anew()
    lab.accept(*others)
    world.run_for(60.0)
    assert not lab.copies("web")
    with pytest.raises(ConflictError, match=f"`vcl delete node {home}`"):
        confirm_down(lab.cluster, others[0], home)
    ask_to_forget(lab.cluster, others[0], home)
    lab.until_recorded("web")
    lab.cluster.hosts[home].accepts = True
    world.node(home).power_on()

    def standing():
        return {it.name: it.standing for it in view_of(lab.cluster.loops(others[0])).nodes}

    world.run_until(lambda: standing().get(home) == "Ready", 60.0, "it has joined")


def test_a_vm_that_has_moved_since_is_not_started_where_an_old_store_has_it(world: World) -> None:
    """Its old host has booted, so the guest is gone there; the new one is not heard."""
    lab = Lab(world, *NODES)
    home, backup = lab.moved_since_backup("files")
    (there,), runs = lab.copies("web"), lab.runs("web")
    lab.stop_all()
    world.node(home).power_off()
    world.storage.cluster.restore(backup)
    world.node(home).power_on()
    world.node(home).kill()
    lab.starts_nothing_without(there, runs)


@pytest.mark.parametrize(
    ("phase", "disk"),
    [(ClaimPhase.PROVISIONING, True), (ClaimPhase.STARTING, True), (ClaimPhase.STARTING, False)],
)
def test_a_start_that_an_old_store_has_half_of_is_not_finished_while_a_host_is_not_heard(
    world: World, phase: ClaimPhase, disk: bool
) -> None:
    lab, text = Lab(world, *NODES), vm("web", "files")
    text = text if disk else text.replace("disks: [{name: root, size: 1Mi, pool: files}]", "")
    lab.cluster.save("r1", "web.yaml", text.encode())

    def claim() -> Claim:
        return load(Claim, lab.record(keys.claim("web")))

    world.run_until(lambda: claim().node and claim().phase is phase, 60.0, "it is being started")
    home, backup = claim().node, world.storage.cluster.backup()
    lab.until_recorded("web")
    lab.drain(home)
    lab.save("node", MAINTENANCE.format(home, "false"))
    (there,), runs = lab.copies("web"), lab.runs("web")
    lab.stop_all()
    world.storage.cluster.restore(backup)
    lab.starts_nothing_without(there, runs)


def test_a_vm_that_is_younger_than_an_old_store_starts_on_its_new_file_while_a_host_is_not_heard(
    world: World,
) -> None:
    lab = Lab(world, *NODES)
    backup = world.storage.cluster.backup()
    lab.save("other", pool("other", "/other"))
    lab.stop_all()
    world.storage.cluster.restore(backup)
    lab.accept("r1", "r2")
    world.run_for(30.0)
    assert load(Learning, lab.record(LEARNT)).unheard == ("r3",)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")


def test_a_vm_with_another_disk_waits_for_a_host_that_may_run_it_with_the_earlier_one(
    world: World,
) -> None:
    lab = Lab(world, *NODES, where="ceph")
    backup = world.storage.cluster.backup()
    lab.save("web", vm("web", "ceph"))
    lab.until_recorded("web")
    (home,), runs = lab.copies("web"), lab.runs("web")
    lab.stop_all()
    world.storage.cluster.restore(backup)
    other = "name: root, image: other, replaces: ceph/web.root"
    lab.save("web", vm("web", "ceph").replace("name: root", other))
    lab.accept(*(name for name in NODES if name != home))
    world.run_for(60.0)
    status = lab.status("web")
    assert lab.runs("web") == runs
    assert status is not None
    assert f"it may run on {home}, not heard since" in status.message


@pytest.mark.parametrize("text", ["spec: [", "", None], ids=["broken", "emptied", "removed"])
@pytest.mark.parametrize("times", [1, 2])
def test_a_vm_that_only_the_nodes_remember_waits_for_a_host_that_may_run_it(
    world: World, text: str | None, times: int
) -> None:
    """The older store lacks it, and its manifest says nothing when that store is accepted."""
    lab = Lab(world, *NODES, where="ceph")
    backup = world.storage.cluster.backup()
    lab.save("web", vm("web", "ceph"))
    lab.until_recorded("web")
    world.run_for(2.0)
    (home,), runs = lab.copies("web"), lab.runs("web")
    others = [name for name in NODES if name != home]
    for _ in range(times):
        lab.stop_all()
        world.storage.cluster.restore(backup)
        for name in NODES:
            lab.cluster.save(name, "web.yaml", None if text is None else text.encode())
        lab.accept(*others)
        world.run_for(40.0)
    lab.cluster.save(others[0], "web.yaml", vm("web", "ceph").replace("root", "system").encode())
    world.run_for(30.0)
    status = lab.status("web")
    assert lab.runs("web") == runs
    assert status is not None
    assert f"it may run on {home}, not heard since" in status.message


def test_manifests_that_were_written_since_count_when_an_older_store_is_put_back(world: World) -> None:
    lab = Lab(world, *NODES)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    backup = world.storage.cluster.backup()
    world.run_for(5.0)
    today = vm("web", "files").replace("64Mi", "128Mi")
    lab.save("web", today)
    lab.save("db", vm("db", "files"))
    lab.until_recorded("db")
    lab.stop_all()
    world.storage.cluster.restore(backup)
    lab.accept(*NODES)
    lab.until_recorded("web", "db")
    world.run_for(10.0)
    assert lab.record(keys.manifest("web.yaml")) == today.encode()
    for host in lab.cluster.hosts.values():
        assert sorted(host.directory.files) == ["db.yaml", "files.yaml", "web.yaml"]
        assert host.directory.files["web.yaml"] == today.encode()


@pytest.mark.parametrize("cut", ["from the beginning", "once its session has begun"])
@pytest.mark.parametrize("others", ["accept", "are new"])
def test_a_host_that_is_heard_and_does_not_reach_a_new_store_has_not_said_what_runs_there(
    world: World, cut: str, others: str
) -> None:
    lab = Lab(world, *NODES)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    (home,), runs = lab.copies("web"), lab.runs("web")
    lab.stop_all()
    lab.found_anew()
    lab.accept(home)
    if cut != "from the beginning":
        world.run_until(lambda: lab.record(keys.session(home)) != b"{}", 5.0, "its session has begun")
    world.storage.cut(home)
    world.run_for(5.0)
    for name in sorted(set(NODES) - {home}):
        if others == "accept":
            lab.accept(name)
        else:
            lab.cluster.hosts[name].seen = None
            world.node(name).start()
    world.run_for(60.0)
    assert lab.runs("web") == runs
    assert load(Learning, lab.record(LEARNT)).unheard == (home,)


def test_nothing_is_started_before_a_majority_has_said_what_runs_there(world: World) -> None:
    lab = Lab(world, *NODES)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    world.run_for(40.0)
    backup = world.storage.cluster.backup()
    (home,) = lab.copies("web")
    first, second = sorted(set(NODES) - {home})
    by_hand.migrate(lab.cluster, "web", second)
    lab.until_recorded("web")
    world.run_for(40.0)
    runs = lab.runs("web")
    lab.stop_all()
    world.storage.cluster.restore(backup)
    lab.accept(first)
    world.run_for(60.0)
    learning = load(Learning, lab.record(LEARNT))
    assert (learning.by, learning.done) == (first, "")
    lab.accept(home)
    world.run_for(60.0)
    assert load(Learning, lab.record(LEARNT)).unheard == (second,)
    # Its old record says that it ran on a host that answers: what it has there now may be elsewhere.
    assert lab.runs("web") == runs
    lab.accept(second)
    lab.until_recorded("web")
    assert lab.runs("web") == runs


@pytest.mark.parametrize("said", [ExitReason.MIGRATED, ExitReason.UNKNOWN])
@pytest.mark.parametrize("where", ["files", "ceph"])
def test_a_vm_that_a_person_migrated_is_adopted_where_it_runs(
    world: World, where: str, said: ExitReason
) -> None:
    lab = Lab(world, *NODES, where=where)
    lab.save("web", vm("web", where))
    lab.until_recorded("web")
    world.run_for(20.0)
    (source,) = lab.copies("web")
    target = next(name for name in NODES if name != source)
    there = by_hand.migrate(lab.cluster, "web", target, said=said)
    world.run_for(60.0)
    assert lab.runs("web") == {there.incarnation}
    assert lab.recorded("web")
    events = [load(Event, item.value) for item in world.storage.cluster.list(keys.EVENTS).items]
    assert not [event.message for event in events if "unlock" in event.message]


def test_a_vm_that_a_person_migrated_is_adopted_though_its_manifest_has_its_disk_elsewhere(
    world: World,
) -> None:
    lab = Lab(world, *NODES)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    lab.save("other", pool("other", "/other"))
    lab.save("web", vm("web", "other"))
    (source,) = lab.copies("web")
    there = by_hand.migrate(lab.cluster, "web", next(name for name in NODES if name != source))
    lab.until_recorded("web")
    world.run_for(20.0)
    assert lab.runs("web") == {there.incarnation}
    assert lab.recorded("web")
    assert there.writable == ("/files/web.root.raw",)


def test_people_do_not_resume_a_guest_that_is_on_its_way(world: World) -> None:
    lab = Lab(world, *NODES, where="ceph")
    lab.save("web", vm("web", "ceph"))
    lab.until_recorded("web")
    target = next(name for name in NODES if name not in lab.copies("web"))
    by_hand.migrate(lab.cluster, "web", target)
    by_hand.resume(lab.cluster, "web")
    world.run_for(1.0)
    assert list(lab.copies("web")) == [target]


def test_a_host_that_dies_just_after_it_took_a_vm_over_does_not_keep_it_from_starting(world: World) -> None:
    lab = Lab(world, *NODES, where="ceph")
    lab.save("web", vm("web", "ceph"))
    lab.until_recorded("web")
    (source,) = lab.copies("web")
    target = next(name for name in ("r3", "r2") if name != source)
    by_hand.migrate(lab.cluster, "web", target)

    def owned() -> bool:
        return load(Claim, lab.record(keys.claim("web"))).node == target

    world.run_until(owned, 60.0, "it is taken over")
    world.node(target).power_off()
    lab.until_recorded("web")
    assert target not in lab.copies("web")


def test_a_vm_that_went_to_a_host_outside_is_started_again_on_a_persons_word_only(world: World) -> None:
    lab = Lab(world, *NODES)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    by_hand.migrate(lab.cluster, "web", "")
    world.run_for(60.0)
    status = lab.status("web")
    assert lab.copies("web") == {}
    assert status is not None
    assert status.phase is Phase.UNKNOWN
    assert "a migration that vcl did not make" in status.message
    assert "`vcl retry web`" in status.message
    loops = lab.cluster.loops("r1")
    assert loops is not None
    verbs = Intents(loops.views, loops.writer, loops.ports.clock, loops.ports.ids)
    world.call("r1", lambda ports: verbs.apply(Verb.RETRY, "web"))
    lab.until_recorded("web")


def test_a_vm_that_went_to_a_host_outside_is_purged_on_a_persons_word_only(world: World) -> None:
    people = People(world)
    people.save("web", people_vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    by_hand.migrate(people.cluster, "web", "")
    people.says("web", "a migration that vcl did not make")
    ask_to_delete(people.cluster, "r1", Kind.VIRTUAL_MACHINE, "web")
    world.run_for(60.0)
    people.says("web", "`vcl retry web`")
    assert people.files.trashed == []
    ask_of_vm(people.cluster, "r1", Verb.RETRY, "web")
    world.run_until(lambda: not people.stored(keys.spec(Kind.VIRTUAL_MACHINE, "web")), 30.0, "it is gone")
    assert people.files.trashed == ["/files/.trash/web.root.raw.1"]


@pytest.mark.parametrize("where", ["files", "ceph"])
@pytest.mark.parametrize("mark", ["node", "cluster"])
def test_a_guest_that_is_where_an_old_store_has_it_is_its_own_whatever_it_was_marked_with_since(
    world: World, where: str, mark: str
) -> None:
    """A person has brought it back from another node, or a new store has had it meanwhile."""
    lab = Lab(world, *NODES, where=where)
    lab.save("web", vm("web", where))
    lab.until_recorded("web")
    world.run_for(40.0)
    (home,), backup = lab.copies("web"), world.storage.cluster.backup()
    if mark == "node":
        lab.drain(home)
        lab.save("node", MAINTENANCE.format(home, "false"))
        lab.stop_all()
        by_hand.migrate(lab.cluster, "web", home)
        world.run_for(3.0)
    else:
        lab.stop_all()
        world.storage.cluster.restore(MemoryCluster().backup())
        lab.cluster.found()
        lab.accept(*NODES)
        world.run_for(20.0)
        lab.stop_all()
    before = lab.copies("web")[home]
    world.storage.cluster.restore(backup)
    lab.accept(*NODES)
    world.run_for(60.0)
    assert lab.recorded("web")
    after = lab.copies("web")[home]
    assert after.incarnation == before.incarnation
    assert (after.node, after.cluster_uid) != (before.node, before.cluster_uid)


@pytest.mark.parametrize("deleted", [False, True], ids=["started", "deleted"])
def test_a_vm_that_waits_for_another_of_its_name_says_so_though_it_is_on_no_node(
    world: World, deleted: bool
) -> None:
    """Its last node has the last word otherwise, and that is "stopped"."""
    people = People(world)
    people.save("web", people_vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    (guest,) = (guest for host in NODES for guest in people.cluster.guests(host))
    people.save("web", people_vm("web", ROOT, runStrategy="Halted"), wait=10.0)
    other = min(set(NODES) - {guest.node})
    people.cluster.put(other, replace(guest, node=other, uid="another", writable=()))
    world.run_for(10.0)
    loops = people.cluster.loops("r1")
    if deleted:
        manifests = Manifests(loops.manifests)
        world.node("r1").spawn(lambda _: manifests.delete(Kind.VIRTUAL_MACHINE, "web", purge=False))
    else:
        people.save("web", people_vm("web", ROOT))
    world.run_for(10.0)
    status = merged_object(loops.cache, Kind.VIRTUAL_MACHINE, "web")["status"]
    assert status["phase"] == ("Terminating" if deleted else "Unschedulable")
    assert f"(another) still runs on node {other}" in status["message"]
    by_hand.destroy(people.cluster, "web")
    world.run_for(30.0)
    shown = merged_object(loops.cache, Kind.VIRTUAL_MACHINE, "web")
    if deleted:
        assert shown is None
    else:
        assert (shown["status"]["phase"], shown["status"]["message"]) == ("Running", "")


def test_a_vm_of_an_old_store_names_the_later_one_of_its_name_that_runs_on_its_own_node(world: World) -> None:
    lab = Lab(world, "r1")
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    by_hand.destroy(lab.cluster, "web")
    world.run_until(lambda: not load(Claim, stored(lab.cluster, keys.claim("web"))).node, 5.0, "it has ended")
    backup = world.storage.cluster.backup()
    manifests = Manifests(lab.cluster.loops("r1").manifests)
    world.node("r1").spawn(lambda _: manifests.delete(Kind.VIRTUAL_MACHINE, "web", purge=False))
    world.run_for(30.0)
    lab.save("web", vm("web", "files"))
    lab.until_recorded("web")
    later = lab.copies("web")["r1"].uid
    lab.stop_all()
    world.storage.cluster.restore(backup)
    lab.accept("r1")
    world.run_for(60.0)
    assert f"({later}) still runs on node r1" in lab.status("web").message
    assert "`virsh shutdown web`" in lab.status("web").message
    by_hand.destroy(lab.cluster, "web")
    lab.until_recorded("web")


@pytest.mark.parametrize("why", [PauseReason.USER, PauseReason.ISOLATED])
def test_people_are_told_again_when_a_paused_second_copy_is_let_go_on(world, why):
    people = People(world)
    people.save("web", people_vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    (guest,) = (guest for host in NODES for guest in people.cluster.guests(host))
    other = min(set(NODES) - {guest.node})
    for pause in (why, PauseReason.NONE):
        people.cluster.put(other, replace(guest, incarnation="copy", writable=(), pause=pause))
        world.run_for(60.0)
    events = [load(Event, item.value) for item in world.storage.cluster.list(keys.EVENTS).items]
    paused, running = sorted(event.message for event in events if event.reason == "RunsTwice")
    assert paused.startswith(f"a guest of its name is paused on node {other}")
    assert running.startswith(f"it runs on node {' and on node '.join(sorted((other, guest.node)))}")


def test_a_vm_that_is_taken_over_is_placed_whatever_the_older_store_says(world: World) -> None:
    people = People(world)
    people.save("web", people_vm("web", ROOT, nodeSelector="{rack: none}"))
    backup = world.storage.cluster.backup()
    people.save("web", people_vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.put_back(backup)
    status = merged_object(people.cluster.loops("r1").cache, Kind.VIRTUAL_MACHINE, "web")["status"]
    assert (status["phase"], status["message"]) == ("Running", "")
