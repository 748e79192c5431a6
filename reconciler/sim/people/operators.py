"""People who work with guests while these run, and who shut everything down."""

from __future__ import annotations

import re
from collections.abc import Iterator
from random import Random

from reconciler.loops.power.requests import ShutdownRequest
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Intent, load
from reconciler.sim.ceph import SimImage
from reconciler.sim.guests.guests import Guest, Life
from reconciler.sim.people import by_hand
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_shut_down, ask_to_start
from reconciler.sim.scenarios.writing import vm_file
from reconciler.sim.site.ceph import POOL
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.site.ports import POOL_NAME
from reconciler.sim.world import Agenda

SPARE = "spare"
"""A disk that goes from VM to VM."""
IMAGES = (SPARE, "second")
"""What it may be; they are there from the beginning."""
DISKS = re.compile(r"^(  disks: \[.*\})\]$", re.MULTILINE)
PLUGGED = re.compile(rf", {{name: {SPARE}, [^}}]*}}")
MAY_COME = b"may still bring the disk"
"""Of one that was taken out again while no daemon ran: only a restart settles that."""
NOTE = re.compile(r"\A# .*\n")


class Operators:
    """They plug a disk in and out; pause, reset, restart and destroy guests; and shut the cluster down, or
    one host, at times to the power. At the end they switch on, start and resume what they have to."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = Random(f"{seed}/operators")
        self._serial = 0
        self._awaited: set[str] = set()

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Furnish the site, and act now and then."""
        site = self._cluster.site
        assert site is not None
        for number, image in enumerate(IMAGES):
            site.images.images[RbdName(pool=POOL, image=image)] = SimImage(id=f"5ba4e{number}", size=1 << 30)
        agenda.now_and_then(self._random, 2 * pace, self._plug)
        agenda.now_and_then(self._random, 2 * pace, self._tell)
        agenda.now_and_then(self._random, 40 * pace, self._shut_down)
        self._cluster.world.schedule.call_later(agenda.ends, self._go_on)

    def start_all_anew(self) -> None:
        """After the end: shut the cluster down, and start it when all guests are gone. What keeps a VM from
        its next start shows only so."""
        self._awaited = {guest.incarnation for guest in self._guests()}
        ask_to_shut_down(self._cluster, self._on(), ShutdownRequest(deadline=5.0))

    @property
    def at_work(self) -> str:
        """The guests that they wait for, or nothing."""
        left = [it.name for it in self._guests() if it.incarnation in self._awaited] if self._awaited else []
        return f"the shutdown has not ended {', '.join(left)}" if left else ""

    def _guests(self) -> Iterator[Guest]:
        found = (guest for host in self._cluster.hosts for guest in self._cluster.guests(host))
        return (guest for guest in found if guest.life is Life.ALIVE)

    def _on(self) -> str:
        return self._random.choice(sorted(self._cluster.hosts))

    def _plug(self) -> None:
        """Into one VM. Mostly they take it out of the others first."""
        on, chosen, careful = self._on(), self._random.choice(VMS), self._random.random() < 0.8
        for vm in sorted(VMS, key=chosen.__eq__) if self._cluster.world.node(on).on else ():
            path = vm_file(vm)
            text = self._cluster.hosts[on].directory.files.get(path, b"").decode()
            if PLUGGED.search(text) and careful:
                self._save(on, path, "out", PLUGGED.sub("", text))
            elif vm == chosen and not PLUGGED.search(text) and DISKS.search(text):
                self._save(on, path, "in", DISKS.sub(rf"\1{_entry(SPARE)}]", text))
                if self._random.random() < 0.4:
                    other = self._random.choice((IMAGES[1], f"{SPARE}, readOnly: true"))
                    wait = self._random.choice((0.01, 0.1, 1.0, 4.0)) * self._random.random()
                    self._cluster.world.schedule.call_later(wait, self._correct, on, path, other)

    def _correct(self, on: str, path: str, image: str) -> None:
        """They meant another image, or one that is only read; the first may be on its way to the guest."""
        text = self._cluster.hosts[on].directory.files.get(path, b"").decode()
        if self._cluster.world.node(on).on and PLUGGED.search(text):
            self._save(on, path, f"in as {image}", PLUGGED.sub(_entry(image), text))

    def _save(self, on: str, path: str, way: str, text: str) -> None:
        self._serial += 1
        self._cluster.world.say(f"saved on {on}: {path}, with {SPARE} plugged {way}")
        self._cluster.save(on, path, f"# plugged {self._serial}\n{NOTE.sub('', text)}".encode())

    def _tell(self) -> None:
        cluster, vm = self._cluster, self._random.choice(VMS)
        verb = self._random.choice((Verb.PAUSE, Verb.RESET, Verb.RESTART, None))
        if verb is None:
            cluster.world.say(f"virsh destroy {vm}")
            by_hand.destroy(cluster, vm)
            return
        ask_of_vm(cluster, self._on(), verb, vm)
        if verb is Verb.PAUSE:
            wait = self._random.uniform(0.0, 30.0)
            cluster.world.schedule.call_later(wait, ask_of_vm, cluster, self._on(), Verb.RESUME, vm)

    def _shut_down(self) -> None:
        cluster, random = self._cluster, self._random
        deadline, local = random.choice((0.0, 5.0, 60.0)), random.random() < 0.4
        request = ShutdownRequest(deadline=deadline, local=local, power_off=random.random() < 0.4)
        ask_to_shut_down(cluster, self._on(), request)
        for _ in range(2):
            cluster.world.schedule.call_later(random.uniform(0.0, 30.0), self._start, self._on())

    def _start(self, on: str) -> None:
        self._switch_on()
        if not self.at_work:
            ask_to_start(self._cluster, on)

    def _switch_on(self) -> None:
        while self._cluster.switched_off:
            self._cluster.world.node(self._cluster.switched_off.pop()).power_on()

    def _go_on(self) -> None:
        """For ever: the store may be away, or an older one be put back."""
        cluster, paused = self._cluster, {it.name for it in self._guests() if it.pause is PauseReason.USER}
        older = cluster.world.storage.times_put_back > 0
        for vm in VMS:
            intent = load(Intent, stored(cluster, keys.intent(Kind.VIRTUAL_MACHINE, vm)) or b"{}")
            # An older store may not know of the pause, and drops the restart or resume that would end it.
            if intent.paused or (older and vm in paused):
                ask_of_vm(cluster, self._on(), Verb.RESUME, vm)
            if MAY_COME in (stored(cluster, keys.node_status(Kind.VIRTUAL_MACHINE, vm)) or b""):
                ask_of_vm(cluster, self._on(), Verb.RESTART, vm)
        self._switch_on()
        if any(host.orders.stand for host in cluster.hosts.values()):
            self._start(self._on())
        cluster.world.schedule.call_later(2.0, self._go_on)


def _entry(image: str) -> str:
    return f", {{name: {SPARE}, pool: {POOL_NAME}, image: {image}}}"
