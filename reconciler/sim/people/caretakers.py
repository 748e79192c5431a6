"""People who take nodes out of service and back, and move VMs."""

from __future__ import annotations

from random import Random

from reconciler.planning.guests.intents import Verb
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.kinds import Kind
from reconciler.resources.records import NodeIntent, load
from reconciler.resources.status import NodeMasterStatus
from reconciler.sim.guests.guests import Arrival, Life
from reconciler.sim.guests.wire import Stage
from reconciler.sim.people import by_hand
from reconciler.sim.people.users import VMS
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.verbs import ask_of_node, ask_of_vm, ask_to_migrate
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda


class Caretakers:
    """People who take nodes out of service and back, from any node. At the end they bring all of them back,
    but one that is being drained only when it is empty."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = Random(f"{seed}/caretakers")
        self._awaited = ""

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then."""
        agenda.now_and_then(self._random, 3 * pace, self._act)
        self._cluster.world.schedule.call_later(agenda.ends, self._end)

    def empty_a_node(self) -> None:
        """After the end: drain one more, and bring it back."""
        self._awaited = self._random.choice(sorted(self._cluster.hosts))

    @property
    def at_work(self) -> str:
        """The drain that they wait for, or nothing."""
        if not self._awaited:
            return ""
        drain = self._drain_of(self._awaited)
        waits = "".join(f"; {each.vm}: {each.reason}" for each in drain.waiting) if drain is not None else ""
        return f"{self._awaited} is still being drained{waits}"

    def _act(self) -> None:
        names = sorted(self._cluster.hosts)
        verb, back = self._random.choice(tuple(NodeVerb)), self._random.random() < 0.5
        self._ask(self._random.choice(names), verb, names, back)

    def _end(self) -> None:
        names = sorted(self._cluster.hosts)
        begun = [name for name in names if self._intent(name).drain and not self._is_drained(name)]
        self._awaited = self._random.choice(begun or [""])
        self._open(names)

    def _intent(self, node: str) -> NodeIntent:
        return load(NodeIntent, stored(self._cluster, keys.intent(Kind.NODE, node)) or b"{}")

    def _drain_of(self, node: str) -> NodeMasterStatus | None:
        """What the master says of the drain that is asked for."""
        value = stored(self._cluster, keys.master_status(Kind.NODE, node))
        said = load(NodeMasterStatus, value) if value is not None else None
        return said if said is not None and said.drain == self._intent(node).drain else None

    def _is_drained(self, node: str) -> bool:
        """By the master's word, and by the host's guests; one that no manifest is about is left alone."""
        cluster, drain = self._cluster, self._drain_of(node)
        living = (guest.name for guest in cluster.guests(node) if guest.life is Life.ALIVE)
        left = any(stored(cluster, keys.spec(Kind.VIRTUAL_MACHINE, name)) for name in living)
        return drain is not None and bool(drain.finished) and not left

    def _open(self, names: list[str]) -> None:
        """All nodes take VMs again. For ever: the store may be away, or an older one be put back."""
        if self._awaited and self._is_drained(self._awaited):
            self._awaited = ""
        for name in names:
            if name == self._awaited:
                if not self._intent(name).drain:
                    self._ask(name, NodeVerb.DRAIN, names, False)
                self._retry(name)
            elif stored(self._cluster, keys.intent(Kind.NODE, name)) is not None:
                for verb in (NodeVerb.MAINTENANCE_OFF, NodeVerb.UNCORDON):
                    self._ask(name, verb, names, False)
        self._cluster.world.schedule.call_later(1.0, self._open, names)

    def _retry(self, node: str) -> None:
        """The VMs that cannot leave it because other nodes have given them up: that lasts an hour."""
        drain = self._drain_of(node)
        for each in drain.waiting if drain is not None else ():
            if "it failed there" in each.reason:
                ask_of_vm(self._cluster, min(self._cluster.hosts), Verb.RETRY, each.vm)

    def _ask(self, node: str, verb: NodeVerb, on: list[str], bring_back: bool) -> None:
        ends = verb in (NodeVerb.UNCORDON, NodeVerb.MAINTENANCE_OFF)
        where = self._random.choice(on)
        ask_of_node(self._cluster, where, verb, node, bring_back=bring_back and ends)


class Movers:
    """People who migrate VMs from any node, and now and then think better of it, or do it past vcl with
    `virsh` while a colleague asks vcl for the same VM; hypervisors that break off."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = Random(f"{seed}/movers")

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then."""
        agenda.now_and_then(self._random, pace, self._act)
        self._cluster.world.schedule.call_later(agenda.ends, self._cluster.wire.breaks.clear)

    def _act(self) -> None:
        dice, vm = self._random.random(), self._random.choice(VMS)
        on = self._random.choice(sorted(self._cluster.hosts))
        if dice < 0.2:
            stage = self._cluster.wire.breaks[vm] = self._random.choice(tuple(Stage))
            self._cluster.world.say(f"a migration of {vm} will break off: {stage}")
        cluster = self._cluster
        # Accidents are short, so a host that nobody sees into would seldom be hit by chance.
        unseen = [
            host for host in sorted(cluster.hosts) if cluster.world.node(host).on and not cluster.loops(host)
        ]
        if unseen and dice > 0.6:
            self._virsh(vm, unseen[0])
        elif dice > 0.9:
            self._virsh(vm, on)
        else:
            ask_to_migrate(self._cluster, on, vm, cancel=dice > 0.8)

    def _virsh(self, vm: str, target: str) -> None:
        world = self._cluster.world
        if not world.node(target).on or self._is_shut_out(vm):
            return
        if self._is_left_over(vm):
            by_hand.resume(self._cluster, vm)
        try:
            by_hand.migrate(self._cluster, vm, target, takes=self._random.choice((0.0, 0.0, 0.5, 4.0)))
        except ValueError as error:
            world.say(f"virsh migrate {vm} to {target}: {error}")
        else:
            world.say(f"virsh migrate {vm} to {target}")
            self._meanwhile(vm)

    def _meanwhile(self, vm: str) -> None:
        cluster, dice = self._cluster, self._random.random()
        on, later = self._random.choice(sorted(cluster.hosts)), cluster.world.schedule.call_later
        if dice < 0.3:
            later(self._random.uniform(0.0, by_hand.STEP), ask_to_migrate, cluster, on, vm)
        elif dice < 0.6:
            later(self._random.uniform(0.0, 3.0), ask_of_vm, cluster, on, Verb.START, vm)

    def _is_left_over(self, vm: str) -> bool:
        """Whether a hand-over that broke off at its end has left it paused on two hosts."""
        guests = (it for host in self._cluster.hosts for it in self._cluster.guests(host))
        found = {(it.arrival, it.pause) for it in guests if it.name == vm and it.life is Life.ALIVE}
        return found == {(Arrival.HERE, PauseReason.MIGRATION), (Arrival.COMPLETE, PauseReason.MIGRATION)}

    def _is_shut_out(self, vm: str) -> bool:
        """Whether a fence has left a copy of it. On another host that would be a new client of Ceph, and
        write before any daemon could see it: people are told not to (docs/safety.md)."""
        site = self._cluster.site
        if site is None:
            return False
        copies = (it for host in self._cluster.hosts for it in site.living(host) if it.name == vm)
        return any(any(site.barred_clients(copy)) for copy in copies)
