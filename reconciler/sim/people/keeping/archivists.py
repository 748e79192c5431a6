"""People who back VMs up, by hand and by a schedule, and restore them over what they have become."""

from __future__ import annotations

from random import Random

from reconciler.resources import keys
from reconciler.resources.errors import BackupDamaged
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import SpecRecord, load
from reconciler.sim.people.keeping.keepers import Keepers
from reconciler.sim.scenarios.expect import running, stored
from reconciler.sim.scenarios.verbs import ask_where_it_is
from reconciler.sim.scenarios.writing import virtual_machine, vm_file
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

MANIFESTS = b"""\
apiVersion: vcl/v1
kind: BackupTarget
metadata: {name: nas}
spec: {directory: /mnt/nas}
---
apiVersion: vcl/v1
kind: BackupSchedule
metadata: {name: often}
spec: {schedule: "*/2 * * * *", vms: {names: [a, b, c]}, retention: {keepLast: 2}}
"""
TAKES = 4.0
"""Seconds of a backup: faults come in between."""


class Archivists(Keepers):
    """What those do with snapshots they do with backups. Their target is away or damaged now and then."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        super().__init__(cluster, seed)
        self._random = Random(f"{seed}/archivists")
        self._serial = 0

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Furnish the site, and act now and then."""
        self._cluster.backups.takes = TAKES
        self._cluster.save(min(self._cluster.hosts), "backups.yaml", MANIFESTS)
        super().begin(agenda, 2 * pace)
        agenda.now_and_then(self._random, 15 * pace, self._mishap)
        self._cluster.world.schedule.call_later(agenda.ends, self._mend)

    def _mishap(self) -> None:
        """For a while."""
        world, backups, dice = self._cluster.world, self._cluster.backups, self._random.random()
        if dice < 0.5:
            world.say("the backup target is not mounted")
            backups.available = False
        else:
            world.say("the backup target is damaged")
            backups.damaged, backups.failure = True, BackupDamaged("a block is not as it was written")
        world.schedule.call_later(self._random.uniform(1.0, 60.0), self._mend)

    def _mend(self) -> None:
        backups = self._cluster.backups
        if backups.damaged or not backups.available:
            self._cluster.world.say("the backup target is well again")
            backups.available, backups.damaged, backups.failure = True, False, None

    def _take(self, vm: str) -> None:
        words = f"vcl backup create {vm}"
        ask_where_it_is(self._cluster, self._on(), vm, words, lambda loops: loops.backups.back_up(vm))

    def _roll_back(self, vm: str) -> None:
        """As `vcl backup restore VM --vm VM` changes the manifest."""
        cluster, on, place = self._cluster, self._on(), self._place(vm)
        ids = [id for id, job in cluster.backups.jobs.items() if job.vm == vm]
        if not ids or place is None or running(cluster, vm) or cluster.loops(on) is None:
            return
        self._serial += 1
        id = self._random.choice(ids)
        cluster.world.say(f"vcl backup restore {id} --vm {vm} on {on}")
        text = virtual_machine(
            vm,
            note=f"restored {self._serial}",
            disk="1Gi",
            called=place.disk,
            pool=place.pool,
            image=f"{vm}.{place.disk}-{self._serial}",
            backup=id,
            replaces=place.where,
        )
        cluster.save(on, vm_file(vm), text)

    def _place(self, vm: str) -> DiskPlace | None:
        """Of the disk that it has."""
        value = stored(self._cluster, keys.spec(Kind.VIRTUAL_MACHINE, vm))
        if value is None:
            return None
        found = self._cluster.world.storage.cluster.list(keys.places(load(SpecRecord, value).metadata.uid))
        return next((each for item in found.items if not (each := load(DiskPlace, item.value)).left), None)
