"""What people do with machines: they say that one is down, and put another one in its place."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from random import Random
from typing import Any

from reconciler.planning.disks.working import working
from reconciler.planning.fencing.confirming import Word
from reconciler.planning.migration.steps import hosts_of
from reconciler.planning.power.node_intents import NodeVerb
from reconciler.resources import keys
from reconciler.resources.errors import VclError
from reconciler.resources.fencing import ConfirmRecord, FenceRecord
from reconciler.resources.membership import Member
from reconciler.resources.records import Claim, DiskClaim, Session, load
from reconciler.sim.scenarios.expect import stored
from reconciler.sim.scenarios.verbs import ask_of_node, ask_to_forget
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda, NodePorts

PAUSE = 2.0
OFF = 15.0
WRONG = "x"
"""At the end of a name that a host is not to have."""
NOT_NEEDED = ("nothing to confirm", "is fenced already")


def confirm_down(cluster: SimCluster, on: str, node: str, by: str = "ann") -> ConfirmRecord:
    """`vcl node confirm-down NODE` on the host `on`, of whatever is under way. Raises ConflictError with the
    reason why the word is not taken, ValueError when no daemon runs there."""
    taken: ConfirmRecord = cluster.world.call(on, _saying(cluster, on, node, by))
    return taken


class Technicians:
    """People who replace a host that has broken by another machine, with its name and its address, and call
    one otherwise by mistake."""

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = Random(f"{seed}/technicians")
        self._broken: set[str] = set()
        self.replaced = 0

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Now and then. Afterwards they finish what they have begun."""
        agenda.now_and_then(self._random, 10 * pace, self._act)
        self.boot_when_told()
        self._look()

    def _act(self) -> None:
        act = self._random.choice((self._breaks, self._misname))
        act(self._random.choice(sorted(self._cluster.hosts)))

    @property
    def at_work(self) -> str:
        """What they have begun, or nothing."""
        misnamed = [host.node for name, host in self._cluster.hosts.items() if host.node != name]
        if misnamed:
            return f"{misnamed[0]} is not to be called so"
        return f"{' and '.join(sorted(self._broken))} is being replaced" if self._broken else ""

    def _breaks(self, host: str) -> None:
        """Only while all others take part: two at once can leave nobody who could be master."""
        cluster = self._cluster
        others = (cluster.loops(n) and not self._barred(n) for n in cluster.hosts if n != host)
        ready = not self._wrong_names() and all(others)
        if host not in self._broken and ready:
            self._broken.add(host)
            cluster.world.say(f"{host} is broken, and is replaced")
            self._go_on(host)

    def _misname(self, host: str) -> None:
        """Its guests run on; they take the name back when they have noticed."""
        cluster = self._cluster
        if not self._wrong_names() and not self._broken and not any(map(self._waits, cluster.hosts)):
            self._call(host, host + WRONG)
            cluster.world.schedule.call_later(self._random.uniform(5.0, 25.0), self._name_rightly, host)

    def _name_rightly(self, host: str) -> None:
        """Its daemon may have begun under the wrong name, and have VMs: the host is off until the others have
        taken them over."""
        self._call(host, host)
        if stored(self._cluster, keys.member(host + WRONG)) is not None:
            self._cluster.world.node(host).power_off()
            self._cluster.world.schedule.call_later(OFF, self._cluster.world.node(host).power_on)

    def _wrong_names(self) -> list[str]:
        """Those that hosts have, or that are members still."""
        members = self._cluster.world.storage.cluster.list(keys.MEMBERS).items
        known = {item.key.removeprefix(keys.MEMBERS) for item in members}
        known |= {host.node for host in self._cluster.hosts.values()}
        return sorted(name for name in known if name.endswith(WRONG))

    def _call(self, host: str, node: str) -> None:
        """So, and start its daemon again."""
        self._cluster.world.say(f"{host} is called {node}")
        self._cluster.rename(host, node)
        if self._cluster.world.node(host).running:
            self._cluster.world.node(host).kill()
            self._cluster.world.node(host).start()

    def _go_on(self, host: str) -> None:
        """Keep it off until another node knows that, or has nothing of it."""
        cluster = self._cluster
        if host not in self._broken:
            return
        cluster.world.node(host).power_off()
        cluster.world.schedule.call_later(PAUSE, self._go_on, host)
        others = [name for name in sorted(cluster.hosts) if name != host and cluster.loops(name) is not None]
        if not others:
            return

        def told() -> None:
            if host in self._broken and not cluster.world.node(host).on:
                self._replace(host)

        self._say_down(host, self._random.choice(others), told)

    def _say_down(self, host: str, on: str, told: Callable[[], None]) -> None:
        """Of the node `host`, on another one; `told()`: the word is taken, or nobody needs it."""
        world, saying = self._cluster.world, _saying(self._cluster, on, host, "bob")

        async def run(ports: NodePorts) -> None:
            try:
                await saying(ports)
            except VclError as error:
                world.say(f"{host} is not said to be down: {error.message}")
                if "shows signs of life" in error.message and self._waits(host):
                    world.node(host).power_off()  # the new machine, as the error's cure says
                if not any(words in error.message for words in NOT_NEEDED):
                    return
            told()

        self._cluster.ask(on, run)

    def _replace(self, host: str) -> None:
        self.replaced += 1
        self._broken.discard(host)
        self._cluster.replace(host)
        self._cluster.world.node(host).power_on()

    def _look(self) -> None:
        """Whether a new machine waits: they say that the old one is off, and switch the new one on when they
        had to switch it off for that. When so many wait that there can be no master, one becomes the old
        machine by its id, and is taken off the blocklist if all are on it (docs/nodes.md). Not one that has
        its wrong name back: with another id it would be neither node."""
        cluster = self._cluster
        cluster.world.schedule.call_later(5 * PAUSE, self._look)
        waiting = [host for host in sorted(cluster.hosts) if self._waits(host)]
        others = [name for name in sorted(cluster.hosts) if cluster.loops(name) is not None]
        if len(others) <= len(cluster.world.storage.cluster.list(keys.MEMBERS).items) // 2:
            for name in self._wrong_names():
                self._call_back(name.removesuffix(WRONG))
            self._forget_wrong_names(others)
            if new := [host for host in waiting if cluster.hosts[host].node == host]:
                self._pass_for_the_old_one(min(new, key=self._barred))
            return
        for host in waiting:
            if not self._is_up(host):
                self._say_down(host, others[0], cluster.world.node(host).power_on)
        self._forget_wrong_names(others)

    def boot_when_told(self) -> None:
        """From now on: vcl may ask for that where no machine breaks, too."""
        self._cluster.world.schedule.call_later(5 * PAUSE, self.boot_when_told)
        for host in sorted(self._cluster.hosts):
            value, machine = stored(self._cluster, keys.fence(host)), self._cluster.world.node(host)
            asked = value is not None and f"reboot {host}" in str(load(FenceRecord, value).missing)
            asked |= self._fenced_in_a_lost_store(host)
            if machine.on and (asked or self._shut_out_as_nobody(host)):
                machine.power_off()
                if self._fenced_in_a_lost_store(host) and self._cluster.hosts[host].last_run is None:
                    self._unblock(host)  # a new machine does not let itself in
                machine.power_on()

    def _fenced_in_a_lost_store(self, host: str) -> bool:
        """Whether it is shut out, and has had no session in this store."""
        value = stored(self._cluster, keys.session(host))
        unknown = value is None or not load(Session, value).boot_id
        return unknown and self._barred(host) and self._cluster.world.storage.times_put_back > 0

    def _shut_out_as_nobody(self, host: str) -> bool:
        """Whether it has its name back, and ran in this boot under one that is no member."""
        cluster, last = self._cluster, self._cluster.hosts[host].last_run
        if last is None or last.node == cluster.hosts[host].node or not self._barred(host):
            return False
        same_boot = last.boot_id == cluster.world.node(host).boot_id
        return same_boot and stored(cluster, keys.member(last.node)) is None

    def _forget_wrong_names(self, others: list[str]) -> None:
        """Those that no host has any more, on the first of these hosts."""
        for name in self._wrong_names() if others else ():
            if self._cluster.hosts[name.removesuffix(WRONG)].node != name:
                self._say_down(name, others[0], lambda: None)
                ask_to_forget(self._cluster, others[0], name)

    def _call_back(self, host: str) -> None:
        """A host that waits because it has VMs under its wrong name, and is missed for a majority, gets that
        name again until they are moved away, as its daemon says."""
        cluster, wrong = self._cluster, host + WRONG
        value = stored(cluster, keys.member(wrong))
        applicant = load(Member, value).applicant if value is not None else None
        if applicant is not None and applicant.node == cluster.hosts[host].node and not cluster.loops(host):
            self._call(host, wrong)
            self._drain(host)

    def _drain(self, host: str) -> None:
        cluster, wrong = self._cluster, host + WRONG
        store = cluster.world.storage.cluster
        claims = [load(Claim, item.value) for item in store.list(keys.CLAIMS).items]
        claims += working({i.key: load(DiskClaim, i.value) for i in store.list(keys.DISKS).items}).values()
        if any(wrong in hosts_of(claim) for claim in claims):
            ask_of_node(cluster, host, NodeVerb.DRAIN, wrong)
            if self._is_new(host) and cluster.loops(host) is not None:
                self._say_down(host, host, lambda: None)  # its VMs may wait for the machine before
            cluster.world.schedule.call_later(PAUSE, self._drain, host)
        else:
            self._call(host, host)

    def _pass_for_the_old_one(self, host: str) -> None:
        cluster, machine = self._cluster, self._cluster.world.node(host)
        machine.power_off()
        self._unblock(host)
        if (value := stored(cluster, keys.session(host))) is not None:
            cluster.world.say(f"{host} gets the machine id of the one before")
            cluster.hosts[host].machine_id = load(Session, value).machine_id
        machine.power_on()

    def _unblock(self, host: str) -> None:
        cluster, entry = self._cluster, f"{self._cluster.world.node(host).address}:0/0"
        if cluster.site is not None and cluster.site.bars(host):
            cluster.world.say(f"ceph osd blocklist rm {entry}")
            cluster.site.blocklist.remove(entry)

    def _barred(self, host: str) -> bool:
        return self._cluster.site is not None and self._cluster.site.bars(host)

    def _waits(self, host: str) -> bool:
        """Whether a new machine is there, and has not come in yet."""
        if host in self._broken or host not in self._cluster.hosts or self._cluster.loops(host) is not None:
            return False
        value = stored(self._cluster, keys.member(host))
        asks = value is not None and load(Member, value).applicant is not None
        # One that came in since an older store was saved cannot ask while Ceph shuts it out.
        shut_out = self._is_new(host) and self._barred(host)
        return asks or self._cluster.hosts[host].last_run is None or shut_out

    def _is_up(self, host: str) -> bool:
        """Whether the boot that the store knows goes on: of a host that is cut off vcl would believe them."""
        value, machine = stored(self._cluster, keys.session(host)), self._cluster.world.node(host)
        return machine.on and value is not None and load(Session, value).boot_id == machine.boot_id

    def _is_new(self, host: str) -> bool:
        """Whether the store knows another machine by its name."""
        value = stored(self._cluster, keys.session(host))
        return value is not None and load(Session, value).machine_id != self._cluster.hosts[host].machine_id


def _saying(
    cluster: SimCluster, on: str, node: str, by: str
) -> Callable[[NodePorts], Coroutine[Any, Any, ConfirmRecord]]:
    loops = cluster.loops(on)
    if loops is None:
        raise ValueError(f"no daemon runs on {on}")
    fence = loops.views.record(keys.fence(node), FenceRecord)
    word = Word(
        node=node,
        incident=fence.incident if fence is not None else "",
        boot_id=fence.boot_id if fence is not None else "",
    )
    return lambda _: loops.confirmations.confirm_down(word, by)
