"""Live migrations in a simulated cluster: the very loops of three nodes, a Ceph whose writers are audited,
and hypervisors that may break off anywhere. Whatever dies, one copy runs in the end, with all its data."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from dataclasses import replace

import pytest

from reconciler.loops.guests.intents import Intents
from reconciler.planning.guests.intents import Verb
from reconciler.planning.migration.sides import QUIET_PASSES, USUALLY
from reconciler.planning.migration.steps import hosts_of
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.infrastructure import ShutdownPolicy
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import ENDED, MigrationPhase
from reconciler.resources.records import dump, load
from reconciler.resources.status import ConditionStatus, ConditionType, Phase, VmNodeStatus
from reconciler.resources.transactions import Committed, Put, Txn, TxnResult
from reconciler.sim.guests.guests import Faults, Life
from reconciler.sim.guests.wire import Stage
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.verbs import ask_of_node
from reconciler.sim.world import World
from tests.loops.migration.lab import MOMENTS, Lab, at

pytestmark = pytest.mark.slow


OF_A_MIGRATION = (keys.MIGRATIONS, keys.MIGRATING, keys.CLAIMS)


def test_a_guest_moves_with_its_memory_and_its_downtime_is_short(lab: Lab) -> None:
    lab.migrate()
    lab.world.run_until(lambda: not lab.running(), 20.0, "it is held")
    held = lab.world.now
    lab.world.run_until(lab.running, 5.0, "it goes on")
    assert lab.world.now - held < 1.0
    ended = lab.until_ended()
    assert ended.phase is MigrationPhase.SUCCEEDED, ended.message
    lab.until_counting()
    assert lab.claim().node == lab.target
    assert set(lab.points) == {"migration:Open", "migration:Go", "migration:Settle"}


@pytest.mark.parametrize("stage", Stage)
def test_wherever_the_hypervisor_breaks_off_the_guest_goes_on(lab: Lab, stage: Stage) -> None:
    lab.cluster.wire.breaks["web"] = stage
    lab.migrate()
    ended = lab.until_ended()
    assert ended.phase is MigrationPhase.FAILED
    assert "; ask again; " in ended.message, "the hypervisor's cure reaches whoever has asked"
    assert "goes on where it was" in ended.message
    lab.until_counting()
    assert lab.claim().node == lab.source
    lab.migrate()
    assert lab.until_ended().phase is MigrationPhase.SUCCEEDED
    lab.until_counting()


@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.parametrize("who", ["source", "target", "master"])
def test_whichever_daemon_is_killed_at_whatever_moment_one_copy_runs_in_the_end(
    lab: Lab, who: str, moment: str
) -> None:
    name = {"source": lab.source, "target": lab.target, "master": "r1"}[who]
    node = lab.world.node(name)
    at(lab, moment, lambda: lab.world.schedule.call_later(0.0, node.kill))
    lab.world.run_for(1.0)
    node.start()
    lab.until_ended()
    lab.until_counting()


def test_no_guest_is_sent_to_a_host_that_is_being_fenced_though_it_is_back(lab: Lab) -> None:
    """It has said that nothing is left on it, and would be let in again with the copy."""
    target, (before,) = lab.world.node(lab.target), lab.cluster.guests(lab.source)
    at(lab, "migration:Open", target.pause)
    lab.site.blocklist.failures = 3
    lab.world.run_until(lambda: lab.stored(keys.fence(lab.target)), 30.0, "its fencing has begun")
    target.resume()
    ended = lab.until_ended()
    assert (ended.phase, ended.retry) == (MigrationPhase.FAILED, True)
    assert f"node {lab.target} is being fenced" in ended.message
    assert not lab.cluster.guests(lab.target)
    lab.until_counting()
    assert [guest.incarnation for guest in lab.cluster.guests(lab.source)] == [before.incarnation]


@pytest.mark.parametrize(("who", "end"), [("source", "stop"), ("source", "kill"), ("target", "stop")])
def test_a_guest_keeps_its_memory_while_vcld_is_restarted_on_a_host(lab: Lab, who: str, end: str) -> None:
    """As an upgrade does, while the hypervisor goes on with the copying, and after its end."""
    lab.cluster.wire.times.copy = 10.0
    node = lab.world.node(lab.source if who == "source" else lab.target)
    (before,) = (guest.incarnation for guest in lab.cluster.guests(lab.source))
    at(lab, "copying", lambda: lab.world.schedule.call_later(0.0, getattr(node, end)))
    lab.world.run_for(2.0)
    node.start()
    ended = lab.until_ended()
    assert ended.phase is MigrationPhase.SUCCEEDED, ended.message
    lab.until_counting()
    (after,) = (guest.incarnation for guest in lab.cluster.guests(lab.target) if guest.life is Life.ALIVE)
    assert after.startswith(f"{before}>{lab.target}@")


WRITES = 18
"""Transactions of a migration, from its request to the guest that goes on."""


def after_writes(lab: Lab, number: int, do: Callable[[], object]) -> list[str]:
    """Do it after so many of a migration's transactions; what each has written, as they come."""
    writes: list[str] = []

    def judge(txn: Txn, result: TxnResult) -> None:
        written = [put.key for put in txn.puts if put.key.startswith(OF_A_MIGRATION)]
        if isinstance(result, Committed) and written:
            writes.append(", ".join(written))
            if len(writes) == number:
                lab.world.schedule.call_later(0.0, do)

    lab.world.storage.cluster.judges.append(judge)
    return writes


RESTLESS = (
    b"apiVersion: vcl/v1\nkind: Cluster\nmetadata: {name: cluster}\nspec: {migration: {whenSlow: %s}}\n"
)


def begin_restless(lab: Lab, policy: bytes) -> None:
    """A migration that is copied without end."""
    lab.cluster.save("r1", "cluster.yaml", RESTLESS % policy)
    lab.world.run_for(5.0)
    lab.cluster.wire.restless["web"] = math.inf
    lab.migrate()
    lab.world.run_for(50.0)
    assert lab.record().phase is MigrationPhase.RUNNING
    assert lab.counting()


def test_a_guest_that_keeps_changing_some_memory_stands_still_for_a_little_longer(lab: Lab) -> None:
    lab.cluster.wire.restless["web"] = USUALLY
    lab.migrate()
    record = lab.until_ended()
    assert record.phase is MigrationPhase.SUCCEEDED, record.message
    assert not record.hold
    (job,) = lab.cluster.wire.jobs.values()
    assert job.downtime == USUALLY
    assert job.passes > QUIET_PASSES


def test_a_guest_whose_memory_is_never_copied_goes_on_where_it_was(lab: Lab) -> None:
    begin_restless(lab, b"Abort")
    record = lab.until_ended()
    assert record.phase is MigrationPhase.FAILED
    assert "it took longer than 60 s; it goes on where it was" in record.message
    assert lab.claim().node == lab.source
    lab.until_counting()


def test_a_guest_that_may_be_held_goes_over_and_the_next_master_holds_it(lab: Lab) -> None:
    begin_restless(lab, b"Hold")
    lab.world.node("r1").kill()
    record = lab.until_ended(240.0)
    assert record.phase is MigrationPhase.SUCCEEDED, record.message
    assert record.hold
    assert lab.claim().node == lab.target
    lab.until_counting()


def test_the_writes_of_a_migration_are_as_many_as_the_next_test_cuts_at(lab: Lab) -> None:
    writes = after_writes(lab, 0, lambda: None)
    lab.migrate()
    lab.until_ended()
    lab.until_counting()
    assert 8 <= len(writes) <= WRITES, writes


@pytest.mark.parametrize("number", range(1, WRITES + 1))
@pytest.mark.parametrize("who", ["source", "target", "master"])
@pytest.mark.parametrize("end", ["kill", "power_off"])
def test_cut_after_each_write_one_copy_runs_in_the_end(lab: Lab, end: str, who: str, number: int) -> None:
    node = lab.world.node({"source": lab.source, "target": lab.target, "master": "r1"}[who])
    after_writes(lab, number, getattr(node, end))
    lab.migrate()
    lab.world.run_for(8.0)
    (node.start if end == "kill" else node.power_on)()
    lab.until_ended(180.0)
    lab.until_counting(120.0)


@pytest.mark.parametrize("seconds", [2.0, 20.0])
@pytest.mark.parametrize("moment", MOMENTS[1:6])
@pytest.mark.parametrize("who", ["source", "target", "master"])
def test_whichever_daemon_is_frozen_one_copy_runs_in_the_end(
    lab: Lab, who: str, moment: str, seconds: float
) -> None:
    node = lab.world.node({"source": lab.source, "target": lab.target, "master": "r1"}[who])
    at(lab, moment, lambda: lab.world.schedule.call_later(0.0, node.pause))
    lab.world.run_for(seconds)
    node.resume()
    lab.until_ended()
    lab.until_counting(120.0)


@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.parametrize("who", ["source", "target", "both"])
def test_whichever_host_dies_at_whatever_moment_one_copy_runs_in_the_end(
    lab: Lab, who: str, moment: str
) -> None:
    names = {"source": (lab.source,), "target": (lab.target,), "both": (lab.source, lab.target)}[who]

    def die() -> None:
        for name in names:
            lab.world.node(name).power_off()

    at(lab, moment, lambda: lab.world.schedule.call_later(0.0, die))
    lab.world.run_for(20.0)
    for name in names:
        lab.world.node(name).power_on()
    lab.until_ended(180.0)
    lab.until_counting(120.0)


@pytest.mark.parametrize("who", ["source", "target"])
def test_a_host_that_is_back_after_its_fence_leaves_the_claim_to_the_migration(lab: Lab, who: str) -> None:
    """The other one cannot say yet what it has: that may be the guest."""
    lost, other = (lab.source, lab.target) if who == "source" else (lab.target, lab.source)

    def die() -> None:
        lab.answers(other, Faults(unavailable=("*",)))
        lab.world.node(lost).power_off()

    at(lab, "copying", lambda: lab.world.schedule.call_later(0.0, die))
    lab.world.run_until(lambda: hosts_of(lab.claim()) == (other,), 60.0, "it is proven gone")
    claim = lab.claim()
    lab.world.node(lost).power_on()
    lab.world.run_until(lambda: lab.stored(keys.fence(lost)) is None, 60.0, "it is back")
    lab.world.run_for(10.0)
    assert (lab.claim(), lab.cluster.guests(lost)) == (claim, ())
    lab.answers(other, Faults())
    lab.until_ended()
    lab.until_counting()


@pytest.mark.parametrize("moment", MOMENTS[2:5])
@pytest.mark.parametrize("who", ["source", "target"])
def test_a_host_that_is_cut_off_and_fenced_ends_its_copy_and_is_let_in_again(
    lab: Lab, who: str, moment: str
) -> None:
    name = lab.source if who == "source" else lab.target
    faults = lab.world.faults
    at(lab, moment, lambda: lab.world.schedule.call_later(0.0, lambda: cut_off(lab, name)))
    lab.world.run_until(lambda: lab.site.bars(name), 60.0, "it is fenced")
    lab.until_ended()
    faults.do("heal")
    lab.world.run_until(lambda: not lab.site.bars(name), 120.0, "it is let in again")
    lab.until_counting()


def cut_off(lab: Lab, *names: str) -> None:
    for name in names:
        lab.world.faults.do(f"isolate {name}")
        lab.world.faults.do(f"store-cut {name}")


def test_a_source_without_contact_pauses_its_guest_in_the_middle_of_a_migration() -> None:
    """Also when the memory goes over a network that still works."""
    with World(seed=11) as world:
        lab = Lab(world, fences=False)
        lab.cluster.wire.site.linked = lambda source, target: True
        lab.cluster.wire.restless["web"] = math.inf
        at(lab, "copying", lambda: world.schedule.call_later(0.0, lambda: cut_off(lab, lab.source)))
        world.run_for(4.0)
        assert lab.running() == []
        world.faults.do("heal")
        lab.until_ended()
        lab.until_counting()


@pytest.mark.parametrize("moment", ["migration:Open", "migration:Go", "copying"])
def test_a_guest_paused_for_want_of_contact_goes_on_before_its_migration_has_ended(moment: str) -> None:
    """The target stays away, so nobody can say yet how the migration ends."""
    with World(seed=11) as world:
        lab = Lab(world, fences=False)
        cut = lambda: cut_off(lab, lab.source, lab.target)  # noqa: E731
        at(lab, moment, lambda: world.schedule.call_later(0.0, cut))
        world.run_for(6.0)
        assert lab.running() == []
        world.faults.do(f"heal-network {lab.source}")
        world.faults.do(f"store-heal {lab.source}")
        world.run_until(lambda: lab.running() == [lab.source], 3.0, "the guest goes on")
        assert lab.record().phase not in ENDED
        world.faults.do("heal")
        lab.until_ended()
        lab.until_counting()


@pytest.mark.parametrize("call", ["*", "observe"])
@pytest.mark.parametrize("who", ["source", "target"])
def test_a_hypervisor_that_does_not_answer_for_a_while_is_waited_for(lab: Lab, who: str, call: str) -> None:
    name = lab.source if who == "source" else lab.target
    at(lab, "copying", lambda: lab.answers(name, Faults(unavailable=(call,))))
    lab.world.run_for(15.0)
    assert lab.running() in ([], [lab.source])
    lab.answers(name, Faults())
    assert lab.until_ended().phase is MigrationPhase.SUCCEEDED
    lab.until_counting()
    assert lab.claim().node == lab.target


def test_the_run_goes_on_as_it_was_told_of(lab: Lab) -> None:
    def told() -> VmNodeStatus:
        value = lab.stored(keys.node_status(Kind.VIRTUAL_MACHINE, "web"))
        assert value is not None
        return load(VmNodeStatus, value)

    before = told()
    movable = [c for c in before.conditions if c.type is ConditionType.LIVE_MIGRATABLE]
    assert [c.status for c in movable] == [ConditionStatus.TRUE]
    lab.migrate()
    lab.until_ended()
    lab.world.run_until(lambda: told().phase is Phase.RUNNING, 10.0, "the target tells of it")
    assert (told().node, told().start_time) == (lab.target, before.start_time)


def test_a_guest_that_ends_before_it_leaves_is_started_again_at_once(lab: Lab) -> None:
    guests = lab.guests_of(lab.source)
    lab.on_reaching = lambda point: guests.hypervisor.end("web") if point == "migration:Open" else None
    lab.migrate()
    ended = lab.until_ended(20.0)
    assert ended.phase is MigrationPhase.FAILED
    lab.until_counting()


def test_a_migration_that_is_cancelled_leaves_the_guest_where_it_is(lab: Lab) -> None:
    at(lab, "copying", lambda: None)
    lab.cancel()
    ended = lab.until_ended()
    assert ended.phase is MigrationPhase.CANCELLED
    assert "vcl migrate --cancel" in ended.message
    lab.until_counting()
    assert lab.claim().node == lab.source


def test_no_guest_is_carried_onto_a_host_that_goes_down(lab: Lab) -> None:
    lab.cluster.wire.times.copy = 10.0
    at(lab, "copying", lambda: None)
    loops = lab.cluster.loops("r1")
    assert loops is not None
    intents = Intents(loops.views, loops.writer, loops.ports.clock, loops.ports.ids)
    freeze = ShutdownPolicy.FREEZE
    lab.world.call("r1", lambda _: intents.apply_to_node(NodeVerb.SHUTDOWN, lab.target, policy=freeze))
    ended = lab.until_ended()
    assert (ended.phase, ended.began != "") == (MigrationPhase.FAILED, True)
    assert f"node {lab.target} goes down; it goes on where it was" in ended.message
    assert lab.running() == [lab.source]


def test_a_guest_that_is_to_stop_is_not_waited_for(lab: Lab) -> None:
    at(lab, "copying", lambda: None)
    lab.tell(Verb.STOP)
    assert lab.until_ended().phase is MigrationPhase.CANCELLED
    lab.world.run_until(lambda: not lab.claim().node, 60.0, "it has stopped")


def test_a_target_that_cannot_run_it_says_so_before_anything_happens(lab: Lab) -> None:
    lab.cluster.wire.unfit[lab.target] = "its CPU has no avx2"
    lab.migrate()
    ended = lab.until_ended()
    assert ended.phase is MigrationPhase.FAILED
    assert f"it cannot run on {lab.target}: its CPU has no avx2" in ended.message
    lab.until_counting()
    assert lab.claim().node == lab.source


@pytest.mark.parametrize("by_vcl", [False, True])
def test_another_guest_of_its_name_on_the_target_is_left_alone_and_ends_the_migration(
    lab: Lab, by_vcl: bool
) -> None:
    (guest,) = lab.cluster.guests(lab.source)
    other = replace(guest, node=lab.target, uid="another", writable=(), pause=PauseReason.USER)
    other = other if by_vcl else replace(other, made_by_vcl=False, node="", cluster_uid="")
    lab.cluster.put(lab.target, other)
    lab.migrate()
    ended = lab.until_ended()
    assert ended.phase is MigrationPhase.FAILED
    assert f"{lab.target} has another domain called web" in ended.message
    lab.until_counting()
    assert (lab.claim().node, *lab.cluster.guests(lab.target)) == (lab.source, other)


def test_its_old_definition_that_somebody_has_started_on_the_target_is_not_ended_as_its_copy(
    lab: Lab,
) -> None:
    (guest,) = lab.cluster.guests(lab.source)
    theirs = replace(guest, made_by_vcl=False, node="", cluster_uid="", writable=(), pause=PauseReason.USER)
    lab.cluster.put(lab.target, theirs)
    lab.migrate()
    ended = lab.until_ended()
    assert (ended.phase, ended.retry) == (MigrationPhase.FAILED, True), "a drain may try another target"
    assert f"node {lab.target} has another domain called web" in ended.message
    lab.until_counting()
    assert (lab.claim().node, *lab.cluster.guests(lab.target)) == (lab.source, theirs)


def until_the_copy_is_to_be_ended(lab: Lab) -> None:
    lab.cluster.wire.breaks["web"] = Stage.CONFIRM
    lab.migrate()
    lab.world.run_until(lambda: lab.record().ends == (lab.target,), 30.0, "the copy is to be ended")


@pytest.mark.parametrize("fails", ["nothing", "observe", "inventory"])
@pytest.mark.parametrize("uuid", ["same", "another"])
def test_an_order_to_end_the_copy_does_not_hit_what_is_started_by_hand_in_its_place(
    lab: Lab, uuid: str, fails: str
) -> None:
    (guest,) = lab.cluster.guests(lab.source)
    theirs = replace(guest, made_by_vcl=False, node="", cluster_uid="", writable=(), pause=PauseReason.USER)
    theirs = theirs if uuid == "same" else replace(theirs, uid=uuid)
    until_the_copy_is_to_be_ended(lab)
    by_hand.destroy(lab.cluster, "web", lab.target)
    lab.cluster.put(lab.target, theirs)
    lab.answers(lab.target, Faults(unavailable=(fails,)))
    lab.world.run_for(5.0)
    lab.answers(lab.target, Faults())
    assert lab.until_ended().phase is MigrationPhase.FAILED
    assert (lab.claim().node, *lab.cluster.guests(lab.target)) == (lab.source, theirs)


def test_a_copy_that_cannot_be_observed_is_ended_all_the_same(lab: Lab) -> None:
    """As one that its hypervisor has forgotten: nothing else ends it."""
    until_the_copy_is_to_be_ended(lab)
    lab.answers(lab.target, Faults(unavailable=("observe",)))
    ended = lambda: all(each.life is Life.ENDED for each in lab.cluster.guests(lab.target))  # noqa: E731
    lab.world.run_until(ended, 5.0, "the copy has ended")
    lab.answers(lab.target, Faults())
    assert lab.until_ended().phase is MigrationPhase.FAILED
    lab.until_counting()


def test_an_order_that_is_taken_back_while_the_hypervisor_is_asked_ends_no_copy(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    hypervisor = lab.guests_of(lab.target).hypervisor
    gate, store = hypervisor.gate, lab.world.storage.cluster

    async def slowly(call: str, timeout: float) -> None:
        await asyncio.sleep(0 if call == "destroy" else 1.5)
        await gate(call, timeout)

    until_the_copy_is_to_be_ended(lab)
    monkeypatch.setattr(hypervisor, "gate", slowly)
    lab.world.run_for(2.2)  # in the second question
    record = replace(lab.record(), phase=MigrationPhase.CANCELLED)
    store.apply(Txn(id="by hand", puts=(Put(key=keys.migration(record.id), value=dump(record)),)))
    lab.world.run_for(4.0)
    assert [each.life for each in lab.cluster.guests(lab.target)] == [Life.ALIVE]


def test_a_host_that_cannot_tell_what_it_has_says_why(lab: Lab) -> None:
    (guest,) = lab.cluster.guests(lab.source)
    lab.cluster.put(lab.target, replace(guest, name="old", made_by_vcl=False, writable=()))
    lab.cluster.wire.unfit[lab.target] = "its UUID is taken"
    lab.migrate()
    lab.world.run_for(10.0)
    assert lab.record().message.endswith(
        f"of the guest; {lab.target}: 'web' is absent, but its UUID {guest.uid} lives as 'old'"
    )
    by_hand.destroy(lab.cluster, "old")
    assert lab.until_ended().phase is MigrationPhase.FAILED


def test_a_guest_that_has_left_is_not_resumed_while_another_of_its_name_has_taken_its_place(lab: Lab) -> None:
    """An old definition that somebody starts there has the same disks."""
    (guest,) = lab.cluster.guests(lab.source)
    lab.migrate()
    left = lambda: all(each.life is Life.ENDED for each in lab.cluster.guests(lab.source))  # noqa: E731
    lab.world.run_until(left, 30.0, "it has left")
    lab.cluster.put(lab.source, replace(guest, uid="another", writable=()))
    ended = lab.until_ended()
    assert ended.phase is MigrationPhase.FAILED
    assert ended.message == f"another domain has taken its place on node {lab.source}"
    lab.world.run_for(10.0)
    assert lab.running() == [lab.source]
    status = load(VmNodeStatus, lab.stored(keys.node_status(Kind.VIRTUAL_MACHINE, "web")))
    assert "belongs to another VM of this name" in status.message


def test_what_is_started_by_hand_in_the_place_of_the_guest_is_not_migrated(lab: Lab) -> None:
    (guest,) = lab.cluster.guests(lab.source)
    theirs = replace(guest, made_by_vcl=False, node="", cluster_uid="", writable=())

    def swap() -> None:
        by_hand.destroy(lab.cluster, "web", lab.source)
        lab.cluster.put(lab.source, theirs)

    lab.on_reaching = lambda point: swap() if point == "migration:Open" else None
    lab.migrate()
    assert lab.until_ended().message == f"another domain has taken its place on node {lab.source}"
    assert (*lab.cluster.guests(lab.source), *lab.cluster.guests(lab.target)) == (theirs,)


def test_a_guest_that_is_on_the_target_before_its_migration_begins_goes_on_there(lab: Lab) -> None:
    """Somebody has moved it by hand, and the source's vcld has not seen that yet."""
    lab.world.node(lab.source).pause()
    guest = by_hand.migrate(lab.cluster, "web", lab.target)
    lab.world.run_for(0.3)
    lab.migrate()
    lab.world.run_for(0.5)
    assert lab.record().phase is MigrationPhase.OPEN
    lab.world.node(lab.source).resume()
    assert lab.until_ended().phase is MigrationPhase.SUCCEEDED
    lab.until_counting()
    assert [(it.incarnation, it.life) for it in lab.cluster.guests(lab.target)] == [
        (guest.incarnation, Life.ALIVE)
    ]
    assert [client.split(":")[0] for client in lab.claim().clients] == ["dummy", f"10.0.0.{lab.target[1]}"]


def test_a_guest_that_a_person_takes_to_the_target_after_the_call_has_failed_goes_on_there(lab: Lab) -> None:
    """The migration stays open because the target's vcld is off, and they have lost patience."""
    lab.cluster.wire.breaks["web"] = Stage.CONNECT
    lab.migrate()
    lab.world.run_until(lambda: lab.world.log.said("it is handed over"), 10.0, "the call is made")
    lab.world.node(lab.target).stop()
    lab.world.run_for(5.0)
    guest = by_hand.migrate(lab.cluster, "web", lab.target)
    lab.world.run_for(5.0)
    lab.world.node(lab.target).start()
    lab.until_ended()
    lab.until_counting()
    assert [(it.incarnation, it.life) for it in lab.cluster.guests(lab.target)] == [
        (guest.incarnation, Life.ALIVE)
    ]
    assert lab.claim().node == lab.target


def unheard(lab: Lab, stage: Stage) -> str:
    """The call breaks off there while the source's vcld is off; the third host."""
    lab.cluster.wire.breaks["web"] = stage
    lab.cluster.wire.times.step = 0.5
    lab.migrate()
    lab.world.run_until(lambda: lab.cluster.wire.job(lab.source, "web") is not None, 10.0, "the call is made")
    lab.world.node(lab.source).stop()
    lab.world.run_for(5.0)
    return next(name for name in lab.cluster.hosts if name not in (lab.source, lab.target))


def test_a_persons_migration_to_a_third_host_does_not_pass_for_the_end_of_a_call_that_broke(lab: Lab) -> None:
    """The target has a whole copy, which is older than the disk by then."""
    third = unheard(lab, Stage.CONFIRM)
    by_hand.resume(lab.cluster, "web")
    lab.world.run_for(2.0)
    guest = by_hand.migrate(lab.cluster, "web", third)
    lab.world.run_for(2.0)
    lab.world.node(lab.source).start()
    assert lab.until_ended().phase is MigrationPhase.FAILED
    lab.until_counting()
    assert [it.incarnation for it in lab.cluster.guests(lab.claim().node)] == [guest.incarnation]


@pytest.mark.parametrize("stage", [Stage.CONNECT, Stage.HOLD])
def test_nor_is_a_guest_started_again_that_has_left_the_cluster_after_such_a_call(
    lab: Lab, stage: Stage
) -> None:
    unheard(lab, stage)
    by_hand.migrate(lab.cluster, "web", "")
    lab.world.run_for(2.0)
    lab.world.node(lab.source).start()
    assert "another migration has taken it" in lab.until_ended().message
    lab.world.run_for(60.0)
    assert lab.running() == []


def resumed_on_the_target(lab: Lab, *, ordered: bool = False, broken: bool = True) -> str:
    """A person lets the target's whole copy run while vcld is off there, which may have been `ordered` to end
    it by then; its incarnation."""
    node = lab.world.node(lab.target)
    if broken:
        lab.cluster.wire.breaks["web"] = Stage.CONFIRM
    at(lab, "migration:End" if ordered else "complete", lambda: lab.world.schedule.call_later(0.0, node.kill))
    lab.world.run_for(5.0)
    assert lab.record().ends == ((lab.target,) if ordered else ())
    by_hand.resume(lab.cluster, "web", lab.target)
    lab.world.run_for(3.0)
    (guest,) = lab.cluster.guests(lab.target)
    return guest.incarnation


@pytest.mark.parametrize("ordered", [False, True])
def test_the_source_is_not_resumed_once_a_person_has_let_the_targets_copy_run(
    lab: Lab, ordered: bool
) -> None:
    """Its memory is older than the disk."""
    run = resumed_on_the_target(lab, ordered=ordered)
    lab.world.node(lab.target).start()
    assert f"`virsh destroy web` on {lab.source}" in lab.until_ended().message
    lab.world.run_for(30.0)
    assert lab.running() == [lab.target]
    by_hand.destroy(lab.cluster, "web", lab.source)
    lab.until_counting()
    assert [it.incarnation for it in lab.cluster.guests(lab.claim().node)] == [run]


def test_a_guest_goes_on_that_a_person_has_resumed_on_the_target_and_ended_on_the_source(lab: Lab) -> None:
    run = resumed_on_the_target(lab)
    by_hand.destroy(lab.cluster, "web", lab.source)
    lab.world.node(lab.target).start()
    lab.until_ended()
    lab.until_counting()
    assert [it.incarnation for it in lab.cluster.guests(lab.claim().node)] == [run]


@pytest.mark.parametrize("broken", [False, True])
def test_no_copy_runs_beside_one_that_a_person_has_taken_on_from_the_target(lab: Lab, broken: bool) -> None:
    resumed_on_the_target(lab, broken=broken)
    by_hand.migrate(lab.cluster, "web", "")
    lab.world.run_for(2.0)
    lab.world.node(lab.target).start()
    lab.until_ended()
    lab.world.run_for(60.0)
    assert lab.running() == []


def test_a_migration_that_never_began_does_not_resume_what_another_one_has_left_paused(lab: Lab) -> None:
    """That one was made by hand, and the guest may run where it went."""
    (guest,) = lab.cluster.guests(lab.source)
    lab.cluster.put(lab.source, replace(guest, pause=PauseReason.MIGRATION))
    lab.world.run_for(5.0)
    ran: set[str] = set()
    lab.world.always(lambda: ran.update(lab.running()))
    ask_of_node(lab.cluster, "r1", NodeVerb.DRAIN, lab.source)
    lab.world.run_until(lab.asked, 10.0, "the drain tries to migrate it")
    assert lab.until_ended().phase is MigrationPhase.FAILED
    lab.world.run_for(30.0)
    assert lab.source not in ran
