"""A store that was saved in the middle of a migration is put back: what runs decides (SAFETY rules 3, 17)."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from reconciler.loops.adoption.inventories import Inventories
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import ENDED, MigrationPhase
from reconciler.resources.records import load
from reconciler.resources.status import VmNodeStatus
from reconciler.sim.guests.guests import Arrival, Life
from reconciler.sim.guests.wire import Stage
from reconciler.sim.people import by_hand
from tests.loops.migration.lab import NODES, VM, Lab
from tests.loops.people import put_back

pytestmark = pytest.mark.slow

TWO_DISKS = VM.replace(b"1Mi}", b"1Mi}, {name: data, pool: ceph, size: 1Mi}")


def saved(lab: Lab, when) -> object:
    """The store as it is once `when(record)` holds of a migration, which then goes on to its end."""
    lab.migrate()
    lab.world.run_until(lambda: when(lab.record()), 60.0, "it has come so far")
    backup = lab.world.storage.cluster.backup()
    lab.until_ended()
    lab.until_counting()
    return backup


def in_phase(phase: MigrationPhase):
    return lambda record: record.phase is phase


def move(lab: Lab, to: str) -> None:
    lab.migrate(to)
    assert lab.until_ended().phase is MigrationPhase.SUCCEEDED
    lab.until_counting()


def said(lab: Lab) -> str:
    return load(VmNodeStatus, lab.stored(keys.node_status(Kind.VIRTUAL_MACHINE, "web"))).message


def runs(lab: Lab) -> list[tuple[str, str]]:
    guests = [(host, guest) for host in NODES for guest in lab.cluster.guests(host)]
    return [(host, guest.incarnation) for host, guest in guests if guest.life is Life.ALIVE]


def hold_acceptance(lab: Lab, monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    """For so long no node gets to write that the store was accepted: nothing in it says that it is old."""
    step, until = Inventories.step, lab.world.now + seconds

    async def late(self: Inventories) -> None:
        await asyncio.sleep(max(0.0, until - lab.world.now))
        await step(self)

    monkeypatch.setattr(Inventories, "step", late)


@pytest.mark.parametrize("where", ["source", "target", "third"])
@pytest.mark.parametrize("phase", ["Pending", "Open", "Running", "Resolving"])
def test_the_guest_goes_on_wherever_it_is_by_now(lab: Lab, phase: str, where: str) -> None:
    backup = saved(lab, in_phase(MigrationPhase(phase)))
    third = next(name for name in NODES if name not in (lab.source, lab.target))
    home = {"source": lab.source, "target": lab.target, "third": third}[where]
    if home != lab.target:
        move(lab, home)
    before, clients = runs(lab), set(lab.claim().clients)
    put_back(lab.cluster, backup, audits=lab.invariants)
    lab.until_counting()
    assert runs(lab) == before
    assert (lab.claim().node, set(lab.claim().clients), lab.claim().migration) == (home, clients, None)
    assert lab.record().phase in ENDED


@pytest.mark.parametrize("phase", ["Open", "Running"])
def test_a_copying_that_still_goes_on_is_broken_off_and_costs_no_restart(lab: Lab, phase: str) -> None:
    lab.cluster.wire.times.copy = 30.0
    lab.migrate()
    lab.world.run_until(lambda: lab.record().phase == phase, 10.0, "it has come so far")
    backup, before = lab.world.storage.cluster.backup(), runs(lab)
    lab.world.run_for(5.0)
    put_back(lab.cluster, backup, audits=lab.invariants)
    lab.until_counting()
    assert runs(lab) == before


@pytest.mark.parametrize("paused", [False, True])
def test_an_old_order_to_end_the_targets_copy_does_not_hit_the_guest(lab: Lab, paused: bool) -> None:
    lab.cluster.wire.breaks["web"] = Stage.CONFIRM
    backup = saved(lab, lambda record: record.ends == (lab.target,))
    move(lab, lab.target)
    if paused:
        lab.tell(Verb.PAUSE)
        lab.world.run_until(lambda: not lab.running(), 10.0, "it is paused")
    before = runs(lab)
    put_back(lab.cluster, backup, audits=lab.invariants)
    lab.tell(Verb.RESUME)
    lab.until_counting()
    assert runs(lab) == before


def test_no_copy_is_ended_while_the_acceptance_is_on_its_way_to_the_store(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.cluster.wire.breaks["web"] = Stage.CONFIRM
    backup = saved(lab, lambda record: record.ends == (lab.target,))
    move(lab, lab.target)
    before = runs(lab)
    hold_acceptance(lab, monkeypatch, 15.0)
    put_back(lab.cluster, backup, audits=lab.invariants)
    lab.until_counting()
    assert (runs(lab), lab.record().outdated) == (before, True)


def test_no_old_request_is_begun_while_the_acceptance_is_on_its_way_to_the_store(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup = saved(lab, in_phase(MigrationPhase.PENDING))
    move(lab, lab.source)
    before = runs(lab)
    hold_acceptance(lab, monkeypatch, 90.0)
    put_back(lab.cluster, backup, audits=lab.invariants)
    assert (lab.record().phase, lab.claim().migration) == (MigrationPhase.PENDING, None)
    assert lab.until_ended().phase is MigrationPhase.FAILED
    lab.until_counting()
    assert runs(lab) == before


def test_what_a_host_said_in_the_older_store_is_not_taken_for_what_it_has(lab: Lab) -> None:
    lab.cluster.wire.breaks["web"] = Stage.CONFIRM
    backup = saved(lab, lambda record: record.ends == (lab.target,))
    move(lab, lab.target)
    before = runs(lab)
    put_back(lab.cluster, backup, but=lab.source, audits=lab.invariants)
    assert f"waiting for node {lab.source} to say what it has" in lab.record().message
    lab.world.node(lab.source).start()
    lab.until_counting()
    assert runs(lab) == before


def test_the_claim_gets_the_disks_that_the_guest_has_by_now(lab: Lab) -> None:
    backup = saved(lab, in_phase(MigrationPhase.RUNNING))
    lab.cluster.save("r1", "web.yaml", TWO_DISKS)
    lab.world.run_until(lambda: len(lab.claim().disks) == 2, 60.0, "it has another disk")
    lab.world.run_for(10.0)
    before, disks = runs(lab), lab.claim().disks
    put_back(lab.cluster, backup, audits=lab.invariants)
    assert (runs(lab), lab.claim().node, lab.claim().disks) == (before, lab.target, disks)
    assert all(lab.stored(keys.disk(disk)) for disk in disks)


def test_a_guest_that_a_person_has_paused_since_stays_paused(lab: Lab) -> None:
    backup = saved(lab, lambda record: b"Ready" in (lab.stored(keys.migrating(record.id, lab.target)) or b""))
    lab.tell(Verb.PAUSE)
    lab.world.run_until(lambda: not lab.running(), 10.0, "it is paused")
    before = runs(lab)
    put_back(lab.cluster, backup, audits=lab.invariants)
    assert (runs(lab), lab.running(), lab.claim().node) == (before, [], lab.target)


@pytest.mark.parametrize("lost", [False, True], ids=["with the same disks", "with a disk less"])
def test_the_success_of_the_old_call_does_not_resume_the_copy_of_a_later_one(lab: Lab, lost: bool) -> None:
    """The source may have run on before it ended: then the copy's memory is older than its disk."""
    if lost:
        lab.cluster.save("r1", "web.yaml", TWO_DISKS)
        lab.world.run_for(15.0)
    backup = saved(lab, in_phase(MigrationPhase.RESOLVING))
    lab.cluster.save("r1", "web.yaml", VM + b"# later\n")
    lab.world.run_for(90.0)
    move(lab, lab.source)
    lab.migrate()

    def arrived():
        return [guest for guest in lab.cluster.guests(lab.target) if guest.arrival is Arrival.COMPLETE]

    lab.world.run_until(arrived, 30.0, "it is complete on the target")
    copy = (lab.target, arrived()[0].incarnation)
    put_back(lab.cluster, backup, audits=lab.invariants)
    lab.until_counting()
    assert copy not in runs(lab)


@pytest.mark.parametrize("breaks", [False, True])
def test_a_guest_goes_on_when_the_last_node_accepts_the_store_in_the_middle_of_its_migration(
    lab: Lab, breaks: bool
) -> None:
    """The master cannot tell that it began after the store was put back; the daemon that called can."""
    third = next(name for name in NODES if name not in (lab.source, lab.target))
    backup = lab.world.storage.cluster.backup()
    lab.cluster.save("r1", "web.yaml", VM + b"# later\n")
    lab.world.run_for(15.0)
    put_back(lab.cluster, backup, but=third, audits=lab.invariants)
    ((_, run),) = runs(lab)
    if breaks:
        lab.cluster.wire.breaks["web"] = Stage.CONFIRM
    lab.migrate(on=lab.source)
    lab.world.run_for(0.5)
    lab.world.node(third).start()
    assert lab.until_ended().outdated
    lab.until_counting()
    ((host, now),) = runs(lab)
    assert (host, now.startswith(run)) == (lab.source if breaks else lab.target, True)


def test_the_old_call_does_not_resume_what_a_later_one_has_left_paused(lab: Lab) -> None:
    """That may have gone to any host, and run there."""
    backup = saved(lab, in_phase(MigrationPhase.RESOLVING))
    move(lab, lab.source)
    (guest,) = (each for each in lab.cluster.guests(lab.source) if each.life is Life.ALIVE)
    lab.cluster.put(lab.source, replace(guest, pause=PauseReason.MIGRATION))
    put_back(lab.cluster, backup, audits=lab.invariants)
    assert (lab.record().phase in ENDED, lab.running()) == (True, [])


@pytest.mark.parametrize("was", ["off", "on the source", "on the target", "on a third node"])
def test_of_a_guest_that_an_unknown_migration_has_left_paused_twice_a_person_is_told_which_copy_to_end(
    lab: Lab, was: str
) -> None:
    """`was`: in the older store."""
    if was == "off":
        lab.tell(Verb.STOP)
        lab.world.run_until(lambda: not lab.claim().node, 90.0, "it is off")
    backup = lab.world.storage.cluster.backup()
    lab.tell(Verb.START)
    lab.until_counting()
    if was in ("on the target", "on a third node"):
        move(lab, lab.target)
    ((source, run),) = runs(lab)
    target = lab.source if was == "on the target" else min({*NODES} - {source, lab.source})
    lab.cluster.wire.breaks["web"] = Stage.CONFIRM
    lab.migrate(target, on=source)
    lab.world.run_until(lambda: any(g.arrival is Arrival.COMPLETE for g in lab.cluster.guests(target)), 30.0)
    put_back(lab.cluster, backup, audits=lab.invariants)
    lab.tell(Verb.START)
    lab.world.run_for(5.0)
    assert "it stands still on node" in said(lab)
    assert "`virsh destroy web` on the migration's target" in said(lab)
    by_hand.destroy(lab.cluster, "web", target)
    lab.world.run_for(10.0)
    assert "`virsh resume web`" in said(lab)
    by_hand.resume(lab.cluster, "web")
    lab.until_counting()
    assert runs(lab) == [(source, run)]


@pytest.mark.parametrize("where", ["source", "target", "third"])
@pytest.mark.parametrize("verb", [Verb.RESET, Verb.RESTART])
def test_what_was_asked_during_the_migration_is_not_done_again(lab: Lab, verb: Verb, where: str) -> None:
    def booted():
        return [it.booted for host in NODES for it in lab.cluster.guests(host) if it.life is Life.ALIVE]

    first = booted()
    lab.migrate()
    lab.world.run_until(lambda: lab.record().phase is MigrationPhase.RUNNING, 10.0, "it is copied")
    lab.tell(verb)
    backup = lab.world.storage.cluster.backup()
    lab.world.run_until(lambda: getattr(lab.claim(), verb) and lab.counting(), 120.0, "it is done")
    lab.world.run_for(3.0)
    third = next(name for name in NODES if name not in (lab.source, lab.target))
    home = {"source": lab.source, "target": lab.target, "third": third}[where]
    if home != lab.claim().node:
        move(lab, home)
    second = booted()
    put_back(lab.cluster, backup, audits=lab.invariants)
    lab.until_counting()
    assert first != second == booted()
