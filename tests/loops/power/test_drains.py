"""Cordons and drains in a simulated cluster of three nodes, whose masters come and go."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from reconciler.loops.guests.intents import Intents
from reconciler.loops.migration.requests import MigrationRequests
from reconciler.planning.guests.intents import Verb
from reconciler.planning.migration.turns import under_way
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.planning.status.merge import merged_object
from reconciler.planning.status.tables import node_word
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import ENDED, MigrationPhase, MigrationRecord
from reconciler.resources.records import Binding, Claim, load
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults, Life
from reconciler.sim.guests.wire import Stage
from reconciler.sim.people import by_hand
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.manifests import parse
from tests.loops.people import put_back

pytestmark = pytest.mark.slow


NODES = ("r1", "r2", "r3")


def manifest(name: str, **spec: str) -> bytes:
    fields = {"controller": "dummy", "cpu": "{cores: 1}", "memory": "64Mi", **spec}
    words = ", ".join(f"{key}: {value}" for key, value in fields.items())
    head = f"apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {{name: {name}}}\n"
    return f"{head}spec: {{{words}}}\n".encode()


class Site:
    """Three nodes, none of which is ever fenced."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.cluster = SimCluster(world, NODES, parse)
        self.cluster.found()
        world.power_on()
        world.run_until(lambda: "r1" in self.cluster.masters(), 20.0, "there is a master")

    def run(self, *names: str, **spec: str) -> None:
        """Save these VMs, and see them run."""
        for name in names:
            self.cluster.save("r2", f"{name}.yaml", manifest(name, **spec))
        self.world.run_until(lambda: all(self.owner(name) for name in names), 60.0, f"{names} run")
        self.world.run_for(1.0)

    def claim(self, vm: str) -> Claim:
        found = self.world.storage.cluster.get([keys.claim(vm)])
        return load(Claim, found[keys.claim(vm)].value) if found else Claim()

    def owner(self, vm: str) -> str:
        return self.claim(vm).node

    def ask(self, on: str, verb: NodeVerb, node: str, *, bring_back: bool = False) -> None:
        self.world.call(on, lambda _: self._intents(on).apply_to_node(verb, node, bring_back=bring_back))

    def tell(self, on: str, verb: Verb, vm: str) -> None:
        self.world.call(on, lambda _: self._intents(on).apply(verb, vm))

    def drain(self, node: str) -> dict[str, Any]:
        """How the node's drain goes, as people see it."""
        loops = next(loops for name in NODES if (loops := self.cluster.loops(name)) is not None)
        found = merged_object(loops.cache, Kind.NODE, node) or {}
        shown: dict[str, Any] = found["status"].get("drain") or {}
        return shown

    def state(self, node: str) -> str:
        """Drained, or Ready when it takes VMs."""
        loops = self.cluster.loops("r1")
        assert loops is not None
        status = (merged_object(loops.cache, Kind.NODE, node) or {})["status"]
        return str(status["drain"]["phase"]) if status["unschedulable"] else "Ready"

    def refuse_shutdown(self, node: str) -> None:
        """The node's guests ignore the power button from now on."""
        self.cluster.hosts[node].suffer(Faults(guests={ALL: GuestFaults(refuses_shutdown=True)}))

    def _intents(self, on: str) -> Intents:
        loops = self.cluster.loops(on)
        assert loops is not None
        return Intents(loops.views, loops.writer, loops.ports.clock, loops.ports.ids)


@pytest.fixture
def site() -> Iterator[Site]:
    with World(seed=7) as world:
        yield Site(world)


def test_a_cordon_asked_of_any_node_outlasts_the_master_that_first_kept_it(site: Site) -> None:
    site.ask("r3", NodeVerb.CORDON, "r2")
    site.run("a", "b", "c")
    site.world.node("r1").power_off()
    site.world.run_until(lambda: "r2" in site.cluster.masters(), 30.0, "r2 is master")
    site.run("d", "e")
    assert "r2" not in {site.owner(name) for name in ("a", "b", "c", "d", "e")}
    site.ask("r2", NodeVerb.UNCORDON, "r2")
    site.run("f", "g")
    assert "r2" in {site.owner("f"), site.owner("g")}


def test_a_drained_node_is_emptied_and_each_vm_runs_again_elsewhere(site: Site) -> None:
    names = tuple(f"vm{number}" for number in range(9))
    site.run(*names)
    there = {name for name in names if site.owner(name) == "r3"}
    assert there
    site.ask("r2", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: site.drain("r3").get("phase") == "Drained", 60.0, "r3 is empty")
    site.world.run_until(lambda: all(site.owner(name) for name in names), 60.0, "all run")
    assert "r3" not in {site.owner(name) for name in names}
    assert set(site.drain("r3")["away"]) == there
    site.ask("r1", NodeVerb.UNCORDON, "r3", bring_back=True)
    site.world.run_until(
        lambda: {name for name in names if site.owner(name) == "r3"} == there, 60.0, "they are back"
    )
    site.world.run_until(lambda: site.drain("r3")["away"] == [], 10.0, "that is recorded")


def test_a_cordon_after_a_drain_that_is_over_does_not_show_the_node_as_drained(site: Site) -> None:
    def after(verb: NodeVerb) -> str:
        site.ask("r1", verb, "r3")
        site.world.run_for(5.0)
        return node_word(merged_object(site.cluster.loops("r1").cache, Kind.NODE, "r3")["status"])

    assert after(NodeVerb.DRAIN) == "Ready,Drained,SchedulingDisabled"
    assert after(NodeVerb.UNCORDON) == "Ready"
    assert after(NodeVerb.CORDON) == "Ready,SchedulingDisabled"


def test_maintenance_by_the_manifest_is_each_time_a_new_drain_and_calls_nobody_back(site: Site) -> None:
    def maintain(on: bool) -> None:
        spec = f"spec: {{rank: 3, maintenance: {str(on).lower()}}}"
        words = f"apiVersion: vcl/v1\nkind: Node\nmetadata: {{name: r3}}\n{spec}\n"
        site.cluster.save("r1", "r3.yaml", words.encode())
        wanted = "Drained" if on else "Ready"
        site.world.run_until(lambda: site.state("r3") == wanted, 60.0, f"r3 is {wanted}")

    site.run("a", "b", "c")
    site.ask("r1", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: site.state("r3") == "Drained", 60.0, "r3 is empty")
    site.ask("r1", NodeVerb.UNCORDON, "r3", bring_back=True)
    site.world.run_until(lambda: "r3" in map(site.owner, "abc"), 60.0, "one is back")
    site.world.run_for(60.0)
    drains = []
    for _ in range(2):
        maintain(on=True)
        drains.append(site.drain("r3"))
        maintain(on=False)
        site.world.run_for(3.0)
        assert "r3" not in map(site.owner, "abc")
    assert drains[0]["id"] != drains[1]["id"]
    assert drains[0]["started"] < drains[1]["started"]


def test_no_more_than_four_are_on_their_way_at_once(site: Site) -> None:
    names = tuple(f"vm{number:02}" for number in range(18))
    site.run(*names)
    running = [len([name for name in names if site.owner(name)])]
    site.world.always(lambda: running.append(len([name for name in names if site.owner(name)])))
    site.ask("r2", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: site.drain("r3").get("phase") == "Drained", 60.0, "r3 is empty")
    assert min(running) >= len(names) - 4


@pytest.mark.parametrize("strategy", ["Manual", "RerunOnFailure"])
def test_a_vm_that_was_shut_down_for_a_drain_is_not_taken_for_one_that_powered_off(
    site: Site, strategy: str
) -> None:
    site.cluster.save("r1", "a.yaml", manifest("a", runStrategy=strategy))
    site.world.run_for(2.0)
    site.tell("r1", Verb.START, "a")
    site.world.run_until(lambda: bool(site.owner("a")), 20.0, "it runs")
    site.world.run_for(2.0)
    home = site.owner("a")
    site.ask("r1", NodeVerb.DRAIN, home)
    site.world.run_until(lambda: site.owner("a") not in ("", home), 60.0, "it runs elsewhere")


def test_a_drain_goes_on_with_the_next_master_and_after_the_nodes_reboot(site: Site) -> None:
    site.run("a", "b", "c", terminationGracePeriodSeconds="5")
    victim = next(name for name in ("r2", "r3") if any(site.owner(vm) == name for vm in "abc"))
    site.refuse_shutdown(victim)
    site.ask("r1", NodeVerb.MAINTENANCE_ON, victim)
    site.world.run_for(1.0)
    site.world.node("r1").kill()
    site.world.run_until(lambda: site.drain(victim).get("phase") == "Drained", 60.0, "it is empty")
    site.world.node("r1").start()
    site.world.node(victim).power_off()
    site.world.run_for(1.0)
    site.world.power_on((victim,))
    site.world.run_for(15.0)
    site.run("d", "e")
    assert victim not in {site.owner(name) for name in "abcde"}


def test_an_uncordon_cancels_what_has_not_begun(site: Site) -> None:
    names = tuple(f"vm{number:02}" for number in range(18))
    site.run(*names)
    before = {name for name in names if site.owner(name) == "r3"}
    site.ask("r1", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: site.drain("r3").get("phase") == "Draining", 5.0, "it has begun")
    site.ask("r1", NodeVerb.UNCORDON, "r3")
    site.world.run_until(lambda: all(site.owner(name) for name in names), 60.0, "all run")
    stayed = {name for name in names if site.owner(name) == "r3"}
    assert stayed
    assert len(before - stayed) <= 4
    site.world.run_until(lambda: site.drain("r3")["phase"] == "Cancelled", 10.0, "that is recorded")


def migrations(site: Site) -> list[MigrationRecord]:
    items = site.world.storage.cluster.list(keys.MIGRATIONS).items
    return [load(MigrationRecord, item.value) for item in items]


def started(site: Site) -> set[tuple[str, str]]:
    """Each run of a guest, by name and when it began."""
    found = (guest for node in NODES for guest in site.cluster.guests(node) if guest.life is Life.ALIVE)
    return {(guest.name, guest.incarnation.partition(">")[0]) for guest in found}


def test_guests_are_migrated_within_the_limits_and_none_is_started_anew(site: Site) -> None:
    names = tuple(f"vm{number}" for number in range(9))
    site.run(*names)
    runs, there = started(site), {name for name in names if site.owner(name) == "r3"}
    most = 0

    def look() -> None:
        nonlocal most
        most = max(most, len(under_way(migrations(site))))

    site.world.always(look)
    site.ask("r2", NodeVerb.DRAIN, "r3")
    waits: set[str] = set()
    site.world.always(lambda: waits.update(each["reason"] for each in site.drain("r3").get("waiting", [])))
    site.world.run_until(lambda: site.drain("r3").get("phase") == "Drained", 60.0, "r3 is empty")
    assert most == 2
    assert any("it waits for its turn: 2 migrations are leaving node r3" in words for words in waits)
    assert {record.vm for record in migrations(site)} == there
    assert started(site) == runs


@pytest.mark.parametrize(("strategy", "restarted"), [("LiveMigrateIfPossible", True), ("LiveMigrate", False)])
def test_a_migration_that_failed_is_made_good(site: Site, strategy: str, restarted: bool) -> None:
    site.run("web", evictionStrategy=strategy)
    home, runs = site.owner("web"), started(site)
    site.cluster.wire.breaks["web"] = Stage.HOLD
    site.ask("r2", NodeVerb.DRAIN, home)
    site.world.run_until(lambda: site.drain(home).get("phase") == "Drained", 100.0, "it is empty")
    site.world.run_until(lambda: bool(started(site)), 20.0, "it runs")
    assert (started(site) != runs) is restarted
    ends = [record.phase for record in sorted(migrations(site), key=lambda each: each.requested)]
    assert ends == [MigrationPhase.FAILED, *([] if restarted else [MigrationPhase.SUCCEEDED])]


@pytest.mark.parametrize("strategy", ["LiveMigrateIfPossible", "LiveMigrate"])
@pytest.mark.parametrize("claimed", [False, True])
def test_a_vm_that_fails_to_start_does_not_hold_up_a_drain(site: Site, strategy: str, claimed: bool) -> None:
    """Its manifest is at fault, so no other node is tried by itself."""
    fails = Faults(guests={ALL: GuestFaults(start_failures=1000, failure_reason="InvalidDomainXML")})
    for host in site.cluster.hosts.values():
        host.suffer(fails)
    disks = "[]" if claimed else "[{name: root, pool: misspelt, size: 1Gi}]"
    site.cluster.save("r2", "web.yaml", manifest("web", evictionStrategy=strategy, disks=disks))
    site.world.run_for(10.0)
    key = keys.binding("web")
    home = load(Binding, site.world.storage.cluster.get([key])[key].value).node
    assert site.owner("web") == (home if claimed else "")
    site.ask("r2", NodeVerb.DRAIN, home)
    site.world.run_until(lambda: site.drain(home).get("phase") == "Drained", 30.0, "it is empty")


def test_a_vm_that_waits_for_a_persons_word_does_not_hold_up_a_drain_and_goes_on_waiting(site: Site) -> None:
    site.run("web")
    home = site.owner("web")
    by_hand.migrate(site.cluster, "web", "")
    site.world.run_until(lambda: site.world.log.said("vcl retry web"), 30.0, "it is missed")
    site.ask("r2", NodeVerb.DRAIN, home)
    site.world.run_until(lambda: site.drain(home).get("phase") == "Drained", 30.0, "it is empty")
    site.world.run_for(60.0)
    assert not site.owner("web")
    site.tell("r2", Verb.RETRY, "web")
    site.world.run_until(lambda: site.owner("web") not in ("", home), 30.0, "it starts elsewhere")


def test_a_drain_says_that_it_waits_for_a_start(site: Site) -> None:
    for host in site.cluster.hosts.values():
        host.suffer(Faults(guests={ALL: GuestFaults(start_delay=5.0)}))
    site.run("web")
    home = site.owner("web")
    site.ask("r2", NodeVerb.DRAIN, home)
    site.world.run_for(1.0)
    assert site.drain(home)["waiting"] == [
        {"vm": "web", "reason": "it is being started, and leaves after that", "going": True}
    ]
    site.world.run_until(lambda: site.drain(home).get("phase") == "Drained", 30.0, "it is empty")


def test_a_drain_says_that_it_waits_for_a_node_whose_daemon_is_off(site: Site) -> None:
    site.ask("r2", NodeVerb.CORDON, "r1")
    site.run("web")
    home = site.owner("web")
    site.world.node(home).stop()
    site.world.run_for(10.0)
    site.ask("r1", NodeVerb.DRAIN, home)
    site.world.run_for(5.0)
    (waits,) = site.drain(home)["waiting"]
    assert waits["reason"] == f"it cannot leave yet: node {home} is stopped"
    site.world.node(home).start()
    site.world.run_until(lambda: site.drain(home).get("phase") == "Drained", 60.0, "it is empty")


@pytest.mark.parametrize("what", ["cordon", "daemon"])
def test_no_guest_is_shut_down_because_its_migration_never_began(site: Site, what: str) -> None:
    """Its target is cordoned, or its target's vcld is away for a moment, while it waits for its turn."""
    names = tuple(f"vm{number}" for number in range(9))
    site.run(*names)
    site.cluster.wire.times.copy = 5.0
    runs, there = started(site), [name for name in names if site.owner(name) == "r3"]
    site.ask("r1", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: len(migrations(site)) >= len(there), 10.0, "all are asked for")
    site.world.run_for(0.5)
    if what == "cordon":
        site.ask("r1", NodeVerb.CORDON, "r2")
    else:
        site.world.node("r2").kill()
        site.world.run_for(6.0)
        site.world.node("r2").start()
    site.world.run_until(lambda: site.drain("r3").get("phase") == "Drained", 120.0, "r3 is empty")
    assert started(site) == runs


@pytest.mark.parametrize("strategy", ["LiveMigrateIfPossible", "LiveMigrate"])
def test_a_guest_that_a_node_cannot_run_is_migrated_to_the_next(site: Site, strategy: str) -> None:
    site.run("web", evictionStrategy=strategy)
    home, runs = site.owner("web"), started(site)
    first, other = (name for name in reversed(NODES) if name != home)
    site.cluster.wire.unfit[first] = "its CPU has no avx2"
    site.ask(home, NodeVerb.DRAIN, home)
    site.world.run_until(lambda: site.owner("web") == other, 20.0, "it runs on the other")
    assert started(site) == runs
    tried = sorted(migrations(site), key=lambda each: (each.requested, each.finished))
    assert [each.target for each in tried] == [first, other]


def test_a_migration_that_an_older_store_has_half_of_says_nothing_against_its_target(site: Site) -> None:
    site.run("web", evictionStrategy="LiveMigrateIfPossible")
    home, runs = site.owner("web"), started(site)
    target, other = (name for name in reversed(NODES) if name != home)
    site.ask("r1", NodeVerb.CORDON, other)
    site.cluster.wire.times.copy = 20.0
    site.ask("r1", NodeVerb.DRAIN, home)
    site.world.run_until(lambda: any(r.phase == "Open" for r in migrations(site)), 10.0, "it is open")
    backup = site.world.storage.cluster.backup()
    site.world.run_for(5.0)
    put_back(site.cluster, backup)
    assert (site.owner("web"), started(site)) == (target, runs)


def test_a_second_drain_soon_after_the_first_migrates_again(site: Site) -> None:
    site.run("web", evictionStrategy="LiveMigrate")
    source = site.owner("web")
    for _ in range(2):
        site.ask("r2", NodeVerb.DRAIN, source)
        site.world.run_until(lambda: site.owner("web") != source, 30.0, "it has left")
        site.world.run_until(lambda: site.drain(source).get("phase") == "Drained", 10.0, "that is known")
        site.ask("r2", NodeVerb.UNCORDON, source, bring_back=True)
        site.world.run_until(lambda: site.owner("web") == source, 30.0, "it is back")


def test_a_guest_waits_for_the_only_node_that_it_can_go_to(site: Site) -> None:
    """That host is shut down in the middle of the copying, and comes back."""
    site.run("web")
    home, runs = site.owner("web"), started(site)
    target, other = (name for name in reversed(NODES) if name != home)
    site.ask("r1", NodeVerb.CORDON, other)
    site.cluster.wire.times.copy = 10.0
    site.ask("r1", NodeVerb.DRAIN, home)
    site.world.run_until(lambda: any(r.phase == "Running" for r in migrations(site)), 10.0, "it is copied")
    site.ask("r1", NodeVerb.SHUTDOWN, target)
    site.world.run_until(lambda: all(r.phase in ENDED for r in migrations(site)), 10.0, "it is ended")
    site.world.run_for(5.0)
    site.ask("r1", NodeVerb.UNCORDON, target)
    site.world.run_until(lambda: site.owner("web") == target, 90.0, "it has come")
    assert started(site) == runs


def test_a_guest_that_no_node_can_run_says_why_it_stays(site: Site) -> None:
    site.run("web", evictionStrategy="LiveMigrate")
    home, runs = site.owner("web"), started(site)
    site.cluster.wire.unfit.update(dict.fromkeys(NODES, "its CPU has no avx2"))
    site.ask("r2", NodeVerb.DRAIN, home)
    site.world.run_for(20.0)
    (waiting,) = site.drain(home)["waiting"]
    assert "its CPU has no avx2" in waiting["reason"]
    assert waiting["reason"].endswith("; it is tried again soon")
    assert started(site) == runs


@pytest.mark.parametrize("back", [False, True])
def test_guests_whose_migrations_fail_leave_their_turns_to_the_others(site: Site, back: bool) -> None:
    for node in ("r1", "r2"):
        site.ask("r1", NodeVerb.CORDON, node)
    site.run(*"abcd", evictionStrategy="LiveMigrate", priority="9")
    site.run("last", evictionStrategy="Stop")
    site.ask("r1", NodeVerb.UNCORDON, "r2")
    if back:
        site.ask("r1", NodeVerb.DRAIN, "r3")
        site.world.run_until(lambda: site.drain("r3").get("phase") == "Drained", 60.0, "r3 is empty")
    site.cluster.wire.unfit.update(dict.fromkeys(NODES, "its CPU has no avx2"))
    site.ask("r1", NodeVerb.UNCORDON if back else NodeVerb.DRAIN, "r3", bring_back=back)
    site.world.run_until(lambda: site.owner("last") == ("r3" if back else "r2"), 300.0, "it has moved")
    site.world.run_for(10.0)
    waiting = site.drain("r3")["waiting"]
    assert [each["vm"] for each in waiting if each["reason"].endswith("is tried again soon")] == [*"abcd"]


APART = b"""\
apiVersion: vcl/v1
kind: PlacementConstraint
metadata: {name: apart}
spec: {type: AntiAffinity, enforcement: Required, vms: {names: [a, b]}}
"""


def test_two_that_must_be_apart_do_not_meet_when_both_are_sent_to_one_node(site: Site) -> None:
    """Each of two people is told that there is nothing against it."""
    site.cluster.save("r1", "apart.yaml", APART)
    site.world.run_for(3.0)
    site.run("a", "b")
    homes = (site.owner("a"), site.owner("b"))
    (free,) = set(NODES) - set(homes)
    for on, vm in (("r1", "a"), ("r2", "b")):
        loops = site.cluster.loops(on)
        assert loops is not None
        views, writer, ports = loops.views, loops.writer, loops.ports
        requests = MigrationRequests(views, writer, ports.clock, ports.ids, lambda node: "")
        site.world.node(on).spawn(lambda _, requests=requests, vm=vm: requests.request(vm, to=free))
    site.world.run_until(lambda: len(migrations(site)) == 2, 10.0, "both are asked for")
    site.world.run_until(lambda: free in (site.owner("a"), site.owner("b")), 20.0, "one has come")
    site.world.run_for(3.0)
    assert site.owner("a") != site.owner("b")
    (waits,) = (each for each in migrations(site) if each.phase is MigrationPhase.PENDING)
    assert waits.message.startswith(f"node {free} does not take it: ")


def test_an_uncordon_takes_back_what_only_waits(site: Site) -> None:
    names = tuple(f"vm{number}" for number in range(9))
    site.run(*names)
    site.ask("r2", NodeVerb.DRAIN, "r3")
    site.world.run_until(lambda: len(migrations(site)) > 2, 10.0, "some wait")
    site.ask("r2", NodeVerb.UNCORDON, "r3")
    site.world.run_until(lambda: all(r.phase in ENDED for r in migrations(site)), 60.0, "all have ended")
    ends = {record.phase for record in migrations(site)}
    assert ends == {MigrationPhase.SUCCEEDED, MigrationPhase.CANCELLED}
    assert "r3" in {site.owner(name) for name in names}


def test_what_cannot_leave_says_why_and_leaves_when_it_can(site: Site) -> None:
    site.run("kept", evictionStrategy="None")
    home = site.owner("kept")
    site.run("live", evictionStrategy="LiveMigrate", nodeSelector=f"{{node: {home}}}")
    site.run("held", nodeSelector=f"{{node: {home}}}")
    site.run("still", nodeSelector=f"{{node: {home}}}", evictionStrategy="Stop")
    tied = "'<domain><devices><hostdev/></devices></domain>'"
    site.run("tied", nodeSelector=f"{{node: {home}}}", evictionStrategy="LiveMigrate", domainXML=tied)
    site.tell("r1", Verb.PAUSE, "still")
    site.world.run_for(1.0)
    site.ask("r1", NodeVerb.DRAIN, home)
    site.world.run_until(lambda: len(site.drain(home).get("waiting", [])) == 5, 10.0, "all wait")
    why = {each["vm"]: each["reason"] for each in site.drain(home)["waiting"]}
    assert "evictionStrategy is None" in why["kept"]
    assert "a device of the host, which cannot be migrated" in why["tied"]
    assert why["live"].startswith("no other node takes it: ")
    assert why["held"].startswith("no other node takes it: ")
    assert "paused by `vcl pause`" in why["still"]
    site.tell("r1", Verb.STOP, "kept")
    for name in ("live", "held", "still", "tied"):
        site.cluster.save("r2", f"{name}.yaml", manifest(name))
    site.tell("r1", Verb.RESUME, "still")
    site.world.run_until(lambda: site.drain(home)["phase"] == "Drained", 60.0, "it is empty")
    assert not site.owner("kept")
