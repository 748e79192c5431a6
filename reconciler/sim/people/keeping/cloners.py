"""People who make new VMs of snapshots, and start, stop and purge them by hand."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from random import Random

from reconciler.loops.assembly import Node as Loops
from reconciler.planning.guests.intents import Verb
from reconciler.planning.status.merge import merged_object
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.sim.people import by_hand
from reconciler.sim.people.answers import Answers
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.expect import stored, wanted
from reconciler.sim.scenarios.invariants import Ancestry
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_delete, ask_where_it_is
from reconciler.sim.scenarios.writing import virtual_machine, vm_file
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

COPIES = ("o", "p")
NO_SOURCE = "its source image"
"""What loops/disks/templates.py says of a snapshot, or its image, that is gone."""


class Cloners:
    """At the end they do what the statuses of COPIES ask."""

    def __init__(self, cluster: SimCluster, files: Ancestry, seed: int) -> None:
        self._serial = 0
        self._cluster = cluster
        self._files = files
        self._random = Random(f"{seed}/cloners")
        self._answers = Answers(cluster, self._random, self._say_disk, choose=True)

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then."""
        agenda.now_and_then(self._random, 2 * pace, self._act)
        self._cluster.world.schedule.call_later(agenda.ends, self._answer)

    def _answer(self) -> None:
        """For ever: the store may be away, or an older one be put back."""
        cluster = self._cluster
        for vm in COPIES:
            self._answers.give(vm)
            said = self._message(vm)
            self._answers.end_earlier(said)  # the node of one that is stopped does not say it
            if stored(cluster, keys.spec(Kind.VIRTUAL_MACHINE, vm)) is None:
                if cluster.world.storage.times_put_back:  # else vcl has to end it
                    by_hand.destroy(cluster, vm)
            elif NO_SOURCE in said:
                self._purge(self._on(), vm)
            elif f"`vcl start {vm}`" in said:
                ask_of_vm(cluster, self._on(), Verb.START, vm)
        cluster.world.schedule.call_later(3.0, self._answer)

    def _message(self, vm: str) -> str:
        """What `vcl get vm` says of it on some host."""
        loops = self._cluster.loops(self._on())
        found = merged_object(loops.views.cache, Kind.VIRTUAL_MACHINE, vm) if loops is not None else None
        return str(found["status"]["message"]) if found is not None else ""

    def _on(self) -> str:
        return self._random.choice(sorted(self._cluster.hosts))

    def _act(self) -> None:
        on, vm, dice = self._on(), self._random.choice(COPIES), self._random.random()
        if not wanted(self._cluster, vm):
            first = self._random.choice(VMS)
            words = f"vcl snapshot clone {first} {vm}"
            ask_where_it_is(self._cluster, on, first, words, partial(self._clone, on, first, vm))
        elif dice < 0.2:
            self._purge(on, vm)
        else:
            ask_of_vm(self._cluster, on, Verb.STOP if dice < 0.4 else Verb.START, vm)

    async def _clone(self, on: str, first: str, vm: str, loops: Loops) -> None:
        """Of its oldest snapshot, which is the next to be deleted; or of a new one."""
        found = (await loops.snapshots.show(first)).items
        snapshot = found[0] if found else await loops.snapshots.take(first)
        pool, _, image = snapshot.disks[0].image.partition("/")
        new = f"{vm}.root-{self._serial}"
        self._save(on, vm, {"pool": pool, "image": new, "clone": f"{image}@{snapshot.name}"})

    def _say_disk(self, vm: str, disk: Mapping[str, str]) -> None:
        self._save(min(self._cluster.hosts), vm, disk)

    def _save(self, on: str, vm: str, disk: Mapping[str, str]) -> None:
        if self._cluster.world.node(on).on:
            self._serial += 1
            note = f"clone {self._serial}"
            self._cluster.world.say(f"saved on {on}: {vm_file(vm)}, {note}")
            text = virtual_machine(vm, note=note, memory="64Mi", runStrategy="Manual", disk="1Gi", **disk)
            self._cluster.save(on, vm_file(vm), text)

    def _purge(self, on: str, vm: str) -> None:
        self._files.deleted(on, vm_file(vm))
        ask_to_delete(self._cluster, on, Kind.VIRTUAL_MACHINE, vm)
