"""A VM that writes to Ceph and to a file starts elsewhere only when its host can write to neither: the
blocklist is one proof, and of the file only a person knows (SAFETY rule 14)."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from reconciler.loops.fencing.confirmations import Confirmations
from reconciler.planning.fencing.confirming import Witness, Word
from reconciler.ports.fencer import Fencer
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError
from reconciler.resources.fencing import ConfirmRecord, FenceRecord
from reconciler.resources.records import dump
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.guests.guests import ALL, Faults, GuestFaults
from reconciler.sim.site.ceph import SiteCeph
from reconciler.sim.site.ports import SiteFencer
from reconciler.sim.world import NodePorts, World
from reconciler.testing.confirming import manual_fencer
from tests.loops.people import pool, put_back
from tests.sim.site.site import Site

FILES = pool("files", "/files").encode()
VM = b"""\
apiVersion: vcl/v1
kind: VirtualMachine
metadata: {name: web}
spec:
  controller: dummy
  cpu: {cores: 1}
  memory: 64Mi
  disks: [{name: root, pool: ceph, size: 1Gi}, {name: extra, pool: files, size: 1Mi}]
"""
STUBBORN = Faults(guests={ALL: GuestFaults(refuses_destroy=True)})


def fencers(ceph: SiteCeph, ports: NodePorts) -> Sequence[Fencer]:
    return (SiteFencer(ceph, ports.name), manual_fencer(ports))


class Storages(Site):
    """One that waits, its host `victim` shut out of Ceph."""

    def __init__(self, world: World) -> None:
        super().__init__(world, fencers=fencers, vm=VM, others=(FILES,), faults=STUBBORN)
        self.started()
        self.victim = self.owner()
        self.vanish(self.victim)
        world.run_until(lambda: "pool" in self.missing() or "5157a111" in self.missing(), 60.0, "it waits")

    def missing(self) -> str:
        record = self.record(self.victim)
        return "; ".join(record.missing) if record is not None else ""

    def fencing(self) -> FenceRecord:
        record = self.record(self.victim)
        assert record is not None
        return record

    def say_down(self, *, incident: str = "", boot_id: str = "") -> None:
        """`vcl node confirm-down` on the master. Raises ConflictError."""
        record, loops = self.fencing(), self.cluster.loops(self.master())
        assert loops is not None
        word = Word(node=self.victim, incident=incident or record.incident, boot_id=boot_id or record.boot_id)
        desk = Confirmations(
            loops.views,
            loops.writer,
            loops.ports.clock,
            loops.ports.timers,
            lambda: Witness(
                me=self.master(), sights=loops.membership.sights(), ran_for=loops.membership.ran_for()
            ),
            lambda *words: None,
        )
        self.world.call(self.master(), lambda ports: desk.confirm_down(word, "ann"))

    def write_down(self) -> None:
        """The same word in the store, whatever anybody sees."""
        record = self.fencing()
        word = ConfirmRecord(incident=record.incident, boot_id=record.boot_id, by="ann", at="")
        put = Put(key=keys.confirm(self.victim), value=dump(word))
        self.world.storage.cluster.apply(Txn(id="by hand", puts=(put,)))


@pytest.mark.slow
def test_the_blocklist_is_no_proof_for_the_file_and_a_word_about_this_boot_is() -> None:
    with World(seed=3) as world:
        site = Storages(world)
        assert site.ceph.bars(site.victim)
        world.run_for(20.0)
        assert site.owner() == site.victim
        with pytest.raises(ConflictError, match="what you confirm is"):
            site.say_down(incident="r9-1")
        with pytest.raises(ConflictError, match="what you confirm is"):
            site.say_down(boot_id="another")
        world.node(site.victim).power_off()
        site.say_down()
        assert site.failed_over_from(site.victim)


@pytest.mark.slow
def test_a_word_is_void_while_the_host_is_heard() -> None:
    with World(seed=3) as world:
        site = Storages(world)
        site.awake(site.victim)
        world.run_for(5.0)
        with pytest.raises(ConflictError, match="signs of life"):
            site.say_down()
        site.write_down()
        world.run_for(20.0)
        assert site.owner() == site.victim
        assert site.alive_on(site.victim)


@pytest.mark.slow
@pytest.mark.parametrize("restarted", [False, True])
def test_a_host_that_has_booted_before_the_blocklist_reaches_it_is_believed_and_let_in(
    restarted: bool,
) -> None:
    """Its hypervisor comes up late, so it has a session, and cannot write that nothing is left on it."""
    with World(seed=3) as world:
        site = Site(world, fencers=fencers, vm=VM, others=(FILES,)).started()
        victim = site.owner()
        site.ceph.blocklist.hang = True
        world.node(victim).power_off()
        world.run_until(lambda: site.record(victim) is not None, 30.0, "it is being fenced")
        site.cluster.hosts[victim].faults = Faults(unavailable=(ALL,))
        world.node(victim).power_on()
        world.run_until(lambda: site.cluster.loops(victim) is not None, 60.0, "it has a session")
        site.ceph.blocklist.hang = False
        world.run_until(lambda: site.ceph.bars(victim), 60.0, "it is shut out")
        world.run_for(20.0)
        assert site.owner() == victim
        site.cluster.hosts[victim].suffer(Faults())
        if restarted:
            world.node(victim).kill()
            world.node(victim).start()
        counted = site.counter()
        world.run_until(lambda: site.counter() > counted + 5, 60.0, "the guest counts on")
        world.run_until(lambda: site.record(victim) is None, 60.0, "its host is back")
        world.run_for(10.0)
        assert len(world.log.said("FencingBegun")) == 1, "its lease stood still only while it was shut out"


@pytest.mark.slow
def test_a_fenced_host_whose_boot_an_older_store_does_not_know_is_told_to_boot_again() -> None:
    with World(seed=3) as world:
        site = Site(world, fencers=fencers, vm=VM, others=(FILES,), audited=False).started()
        victim, backup = site.owner(), world.storage.cluster.backup()
        world.node(victim).power_off()
        world.node(victim).power_on()
        world.run_for(20.0)
        site.vanish(victim)
        world.run_until(lambda: site.ceph.bars(victim), 60.0, "it is shut out")
        put_back(site.cluster, backup, but=victim)
        site.awake(victim)
        world.node(victim).start()
        world.run_for(60.0)
        assert f"reboot {victim}" in site.record(victim).missing[0]
        counted, site.cluster.hosts[victim].accepts = site.counter(), True
        world.node(victim).power_off()
        world.node(victim).power_on()
        world.run_until(lambda: site.counter() > counted + 5, 120.0, "the guest counts on")
        world.run_until(lambda: site.record(victim) is None, 60.0, "its host is back")
