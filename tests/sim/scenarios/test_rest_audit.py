"""The audit of needless ends and moves: it lets pass what people ask for, and finds what nobody did."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from reconciler.loops.guests.steps import taking_over
from reconciler.loops.power.requests import ShutdownRequest
from reconciler.loops.store import views
from reconciler.planning import claims
from reconciler.planning.guests.intents import Verb
from reconciler.planning.guests.view import VmView
from reconciler.planning.manifests import sync
from reconciler.planning.placement import desired
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources import keys
from reconciler.resources.domains import ExitReason
from reconciler.resources.kinds import Kind
from reconciler.resources.rebalancing import RebalanceScope
from reconciler.resources.records import Claim, Intent, NodeIntent, dump
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults, end
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.invariants import InvariantBroken, Invariants
from reconciler.sim.scenarios.rest_audit import LATE, RestAudit
from reconciler.sim.scenarios.verbs import (
    ask_of_node,
    ask_of_vm,
    ask_to_migrate,
    ask_to_rebalance,
    ask_to_shut_down,
)
from reconciler.sim.scenarios.writing import cluster_text, document, virtual_machine
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, put_back, vm
from tests.sim.site.site import Site

FILE = "/files/web.root.raw"


@pytest.fixture
def people() -> Iterator[People]:
    """`web` has run for a while."""
    with World(seed=3) as world:
        people = People(world)
        Invariants(people.cluster, rest=True)
        people.save("web", vm("web", ROOT))
        people.runs("web", FILE)
        world.run_for(LATE)
        yield people


def moves(people: People, source: str) -> None:
    people.world.run_until(lambda: people.home("web") not in ("", source), 60.0, "it is elsewhere")
    people.world.run_for(5.0)
    assert people.disks("web") == (FILE,)


@pytest.mark.parametrize(
    "end",
    [
        lambda people: people.save("web", None),
        lambda people: ask_of_vm(people.cluster, "r1", Verb.STOP, "web"),
        lambda people: by_hand.destroy(people.cluster, "web"),
        lambda people: ask_of_vm(people.cluster, "r1", Verb.RESTART, "web"),
        lambda people: ask_to_shut_down(people.cluster, "r1", ShutdownRequest()),
        lambda people: ask_to_shut_down(people.cluster, people.home("web"), ShutdownRequest(local=True)),
        lambda people: people.save("web", vm("web", ROOT, runStrategy="Halted")),
        lambda people: people.save("cluster", cluster_text(more='power: "Off"').decode()),
    ],
    ids=["rm", "stop", "virsh destroy", "restart", "cluster shutdown", "node shutdown", "Halted", "Off"],
)
def test_a_person_may_end_a_guest(people: People, end) -> None:
    end(people)
    people.runs("web")


def test_a_guest_that_vcl_has_ended_is_not_left_off_as_if_by_itself(people: People, monkeypatch) -> None:
    people.save("web", vm("web", ROOT, runStrategy="RerunOnFailure"))
    monkeypatch.setattr(claims, "Claim", lambda **fields: Claim(**fields | {"exit": "Shutdown"}))
    people.save("cluster", cluster_text(more='power: "Off"').decode())
    people.runs("web")
    with pytest.raises(InvariantBroken, match="vm web was ended by vcl, and is left off"):
        people.save("cluster", cluster_text().decode())


def test_a_stop_that_was_taken_back_is_no_reason_in_an_older_store(monkeypatch) -> None:
    with World(seed=3) as world:
        people = People(world)
        audits = Invariants(people.cluster, rest=True)
        people.save("web", vm("web", ROOT))
        ask_of_vm(people.cluster, "r1", Verb.STOP, "web")
        people.runs("web")
        backup = world.storage.cluster.backup()
        ask_of_vm(people.cluster, "r1", Verb.START, "web")
        world.run_for(2 * LATE)
        monkeypatch.setattr(taking_over, "overtaken", lambda *args, **more: ())
        with pytest.raises(InvariantBroken, match=r"vm web was ended on r. for nothing"):
            put_back(people.cluster, backup, audits=audits)


def test_a_new_stop_is_a_reason_although_a_clock_gives_it_the_time_of_one_that_was_taken_back(people) -> None:
    times, first = set(), people.world.now
    for _ in range(2):
        people.world.node("r1").jump(first - people.world.now)
        ask_of_vm(people.cluster, "r1", Verb.STOP, "web")
        people.world.run_for(2 * LATE)
        times.add(people.cluster.loops("r1").views.intent("web").requested)
        assert not people.home("web")
        ask_of_vm(people.cluster, "r1", Verb.START, "web")
        people.runs("web")
        people.world.run_for(2 * LATE)
    assert len(times) == 1


def test_a_host_that_alone_does_not_reach_the_store_may_end_its_guests(people: People) -> None:
    people.world.storage.cut(people.home("web"))
    people.runs("web")
    assert people.world.log.said("this node alone has not reached the store")


def test_a_person_may_move_a_guest(people: People) -> None:
    source = people.home("web")
    ask_to_migrate(people.cluster, "r1", "web")
    moves(people, source)


def test_a_drain_may_move_a_guest(people: People) -> None:
    source = people.home("web")
    ask_of_node(people.cluster, "r1", NodeVerb.DRAIN, source)
    moves(people, source)


def test_a_guest_that_a_drain_has_told_to_end_may_take_long_also_when_that_is_undone(people: People) -> None:
    source = people.home("web")
    people.save("web", vm("web", ROOT, evictionStrategy="Stop").replace("Seconds: 2", "Seconds: 45"))
    people.cluster.hosts[source].suffer(Faults(guests={ALL: GuestFaults(refuses_shutdown=True)}))
    ask_of_node(people.cluster, "r1", NodeVerb.DRAIN, source)
    people.says("web", "waiting for the guest to power off")
    ask_of_node(people.cluster, "r1", NodeVerb.UNCORDON, source)
    people.world.run_for(LATE + 1.0)
    assert people.home("web") == source
    moves(people, source)


def drained(people: People, grace: int) -> str:
    """The node that `web` has left by a restart."""
    source = people.home("web")
    people.save("web", vm("web", ROOT, evictionStrategy="Stop").replace("Seconds: 2", f"Seconds: {grace}"))
    ask_of_node(people.cluster, "r1", NodeVerb.DRAIN, source)
    moves(people, source)
    return source


@pytest.mark.parametrize("grace", [0, 45])
def test_a_return_may_end_a_guest_however_long_that_takes(people: People, grace: int) -> None:
    source, away = drained(people, grace), people.home("web")
    people.cluster.hosts[away].suffer(Faults(guests={ALL: GuestFaults(refuses_shutdown=True)}))
    ask_of_node(people.cluster, "r1", NodeVerb.UNCORDON, source, bring_back=True)
    moves(people, away)
    assert people.home("web") == source
    assert people.world.log.said(f"vcl uncordon {source} --return")


def test_also_when_its_end_is_seen_only_after_its_claim_is_emptied(people: People, monkeypatch) -> None:
    source, away, look = drained(people, 2), people.home("web"), RestAudit.look
    monkeypatch.setattr(RestAudit, "look", lambda *args: people.home("web") != away and look(*args))
    ask_of_node(people.cluster, "r1", NodeVerb.UNCORDON, source, bring_back=True)
    moves(people, away)


def test_a_return_that_nobody_asked_for_is_found(people: People, monkeypatch) -> None:
    source, right = drained(people, 2), views.in_force
    monkeypatch.setattr(views, "in_force", lambda spec, it: right(spec, replace(it, bring_back=True)))
    ask_of_node(people.cluster, "r1", NodeVerb.UNCORDON, source)
    with pytest.raises(InvariantBroken, match=f"vm web was ended on {people.home('web')} for nothing"):
        people.world.run_for(LATE)


def test_so_may_a_maintenance_in_the_manifest(people: People) -> None:
    source = people.home("web")
    people.save("node", document("Node", source, "{maintenance: true}").decode())
    moves(people, source)


def test_so_may_a_rebalancing_and_a_constraint_alone_does_not(people: People) -> None:
    source = people.home("web")
    spec = f"{{type: NodeAntiAffinity, vms: {{names: [web]}}, nodes: {{names: [{source}]}}}}"
    people.save("away", document("PlacementConstraint", "away", spec).decode(), wait=LATE)
    assert people.home("web") == source
    ask_to_rebalance(people.cluster, "r1", RebalanceScope.REPAIR)
    moves(people, source)


@pytest.mark.parametrize("before", [(), (Verb.STOP, Verb.START), (Verb.RESTART,)])
def test_an_end_for_nothing_is_found(people: People, monkeypatch, before: tuple[Verb, ...]) -> None:
    for verb in before:
        ask_of_vm(people.cluster, "r1", verb, "web")
        people.world.run_for(LATE + 5.0)
    monkeypatch.setattr(VmView, "runs_here", False)
    with pytest.raises(InvariantBroken, match=f"vm web was ended on {people.home('web')} for nothing"):
        people.save("web", vm("web", ROOT, priority="5"), wait=LATE)


def test_a_vcl_that_takes_a_cordon_for_a_drain_is_found(people: People, monkeypatch) -> None:
    right = views.in_force

    def wrong(spec, intent: NodeIntent):
        return right(spec, replace(intent, drain="d1") if intent != NodeIntent() else intent)

    monkeypatch.setattr(views, "in_force", wrong)
    ask_of_node(people.cluster, "r1", NodeVerb.CORDON, people.home("web"))
    with pytest.raises(InvariantBroken, match=f"vm web is moved from {people.home('web')} for nothing"):
        people.world.run_for(LATE)


def test_a_copy_that_a_fenced_host_ends_late_says_nothing_of_how_the_last_run_has_ended() -> None:
    with World(seed=3) as world:
        site = Site(world, audited=False).started()
        Invariants(site.cluster, rest=True)

        def save(on: str, more: str) -> None:
            text = virtual_machine("web", disk="1Gi").replace(b"\nspec:\n", f"\nspec:\n  {more}\n".encode())
            site.cluster.save(on, "web.yaml", text)
            world.run_for(5.0)

        save("r1", "runStrategy: RerunOnFailure")
        first = site.owner()
        site.vanish(first)
        site.failed_over_from(first)
        second = site.owner()
        (guest,) = site.cluster.guests(second)
        site.cluster.excused.add(guest.incarnation)
        site.cluster.put(second, end(guest, ExitReason.SHUTDOWN))
        world.run_for(5.0)
        site.awake(first)
        world.run_until(lambda: not site.alive_on(first), 30.0, "the earlier copy is ended")
        save(second, "runStrategy: RerunOnFailure\n  priority: 1")
        assert (site.owner(), site.claim().exit) == ("", "Shutdown")


def test_a_manual_vm_that_runs_before_anybody_has_started_it_is_found(people: People, monkeypatch) -> None:
    people.save("db", vm("db", ROOT, runStrategy="Manual"))
    ask_of_vm(people.cluster, "r1", Verb.START, "db")
    people.runs("db", "/files/db.root.raw")
    monkeypatch.setattr(desired, "_by_strategy", lambda *_: desired.Desired(wish=desired.Wish.RUN, reason=""))
    with pytest.raises(InvariantBroken, match=r"vm mail runs on r\d, and nobody has started it"):
        people.save("mail", vm("mail", ROOT, runStrategy="Manual"), wait=LATE)


def test_a_start_for_an_earlier_vm_of_the_name_is_no_reason_to_run(people: People, monkeypatch) -> None:
    monkeypatch.setattr(sync, "settle_intent", lambda intent, *_: intent)
    left = Put(key=keys.intent(Kind.VIRTUAL_MACHINE, "db"), value=dump(Intent(run="Start", start="earlier")))
    people.world.storage.cluster.apply(Txn(id="left", puts=(left,)))
    text = vm("db", ROOT, runStrategy="Manual")
    people.save("db", text.replace("64Mi", "4Ti"))
    with pytest.raises(InvariantBroken, match=r"vm db runs on r\d, and nobody has started it"):
        people.save("db", text, wait=LATE)
