"""Whether vcl ends or moves a guest for nothing, leaves one off that it has ended itself, or starts one
with `Manual` that nobody has started.

It knows the reasons that a random run gives, not all that there are. For an end: the VM is deleted or told to
stop or, once, to restart; a manifest has it off, or lets another VM take its place; or its node is fenced,
drained, shut down, or cut from the store. For a move: a person asks for it, a rebalancing has it, or one of
its two nodes is drained or brought back. A daemon may act on old news, so a reason counts for a while after
its end. A guest that is told to end for a drain, or for the return to a node, has its reason for good: nobody
can take that back.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from reconciler.resources import keys
from reconciler.resources.domains import ExitReason, PauseReason
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import MigrationRecord
from reconciler.resources.rebalancing import RebalancePhase, RebalanceRecord
from reconciler.resources.records import Binding, Claim, Intent, NodeIntent, SpecRecord, load
from reconciler.resources.transactions import Txn
from reconciler.sim.guests.guests import Guest, Life
from reconciler.sim.scenarios.disk_audit import SPECS, Read
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world.links.storage import Reach

LATE = 30.0
"""Seconds for which a reason counts after its end."""
OF_VMS, OF_NODES = keys.intent(Kind.VIRTUAL_MACHINE, ""), keys.intent(Kind.NODE, "")
NODES, SETTINGS = keys.spec(Kind.NODE, ""), keys.spec(Kind.CLUSTER, "")
STATUS, BY_ITSELF = keys.node_status(Kind.VIRTUAL_MACHINE, ""), "the guest powered itself off"
RETURN = "return to "
SOURCES = (SPECS, NODES, SETTINGS, OF_VMS, OF_NODES, keys.FENCES, keys.REBALANCE)


class RestAudit:
    """`broken`: what happened that must not."""

    def __init__(self, cluster: SimCluster, read: Read) -> None:
        self.broken: list[str] = []
        self._cluster = cluster
        self._read = read
        self._running: set[tuple[str, str]] = set()
        """By host and incarnation."""
        self._last: dict[str, tuple[str, str]] = {}
        """Of each VM the run that began last: a fenced host may end an earlier one after it."""
        self._told: set[str] = set()
        """The VMs whose last guest vcl has ended."""
        self._drained: set[str] = set()
        """The VMs whose present guest is told to end, and was for a drain or a return."""
        self._left: set[tuple[str, str]] = set()
        """Such runs whose claim is gone: their end may be seen after that."""
        self._moves: set[str] = set()
        self._living: set[str] = set()
        self._standing: set[str] = set()
        """The keys that give a reason."""
        self._stops: set[tuple[str, str]] = set()
        """By key and time of the request."""
        self._taken_back: set[tuple[str, str]] = set()
        self._restarts: dict[str, str] = {}
        """By VM, the last request for a restart."""
        self._to_restart: set[str] = set()
        self._unasked: dict[str, str | None] = {}
        """By uid, the VMs that have always been Manual and never told to start: the start before them."""
        self._known: set[str] = set()
        self._ended: dict[str, float] = {}
        """When such a key gave it last; by uid, when a VM was not there last, which a file may bring back."""

    def begin_anew(self, *, written: bool = False) -> None:
        """Take the reasons of the store that is in place; `written`: it is the same one, after a write."""
        records = self._specs(SPECS)
        living = {each.metadata.uid for each in records if not each.metadata.deletion_timestamp}
        intents = {key: load(Intent, value) for key, value in self._read(OF_VMS).items()}
        self._note_starts(records, intents)
        stops = self._stops_that_count(intents, written)
        restarts = {key.removeprefix(OF_VMS): it.restart for key, it in intents.items() if it.restart}
        self._to_restart |= {vm for vm, _ in restarts.items() - self._restarts.items()}
        self._restarts = restarts
        nodes = {key: load(NodeIntent, value) for key, value in self._read(OF_NODES).items()}
        drains = {key for key, intent in nodes.items() if _moves_vms(intent)}
        returns = {RETURN + key.removeprefix(OF_NODES) for key, intent in nodes.items() if intent.bring_back}
        standing = {*stops, *drains, *returns, *self._read(keys.FENCES), *self._by_rules(records)}
        ended = (self._standing - standing) | (living - self._living)
        self._ended |= dict.fromkeys(ended, self._cluster.world.now)
        self._living, self._standing = living, standing

    def _stops_that_count(self, intents: Mapping[str, Intent], written: bool) -> set[str]:
        """One that has been taken back is no reason when an older store has it again. One that a write brings
        is new, whatever its time: the hosts' clocks differ."""
        stops = {(key, intent.requested) for key, intent in intents.items() if intent.run == "Stop"}
        self._taken_back |= self._stops - stops
        if written:
            self._taken_back -= stops - self._stops
        self._stops = stops
        return {key for key, _ in stops - self._taken_back}

    def _note_starts(self, records: Sequence[SpecRecord], intents: Mapping[str, Intent]) -> None:
        """A start that is there before the VM was meant for another one."""
        for record in records:
            uid, asked = record.metadata.uid, intents.get(OF_VMS + record.metadata.name, Intent())
            if uid not in self._known:
                self._known.add(uid)
                self._unasked[uid] = asked.start
            started = asked.run == "Start" and asked.start != self._unasked.get(uid)
            if started or record.spec.get("runStrategy") != "Manual":
                self._unasked.pop(uid, None)

    def _specs(self, prefix: str) -> list[SpecRecord]:
        return [load(SpecRecord, value) for value in self._read(prefix).values()]

    def _by_rules(self, vms: Sequence[SpecRecord]) -> Iterator[str]:
        """The reasons that manifests give, by the keys of the verbs that do the same; and a rebalancing's."""
        off = any(each.spec.get("power") == "Off" for each in self._specs(SETTINGS))
        above = max((vm.spec.get("priority", 0) for vm in vms if vm.spec.get("preemption")), default=0)
        for vm in vms:
            if off or vm.spec.get("runStrategy") == "Halted" or vm.spec.get("priority", 0) < above:
                yield OF_VMS + vm.metadata.name
        yield from (OF_NODES + it.metadata.name for it in self._specs(NODES) if it.spec.get("maintenance"))
        for run in (load(RebalanceRecord, value) for value in self._read(keys.REBALANCE).values()):
            if run.phase is RebalancePhase.RUNNING:
                yield from (keys.REBALANCE + move.vm for move in run.moves)

    def committed(self, txn: Txn) -> None:
        """Look at what was written."""
        if any(key.startswith(SOURCES) for key in (*(put.key for put in txn.puts), *txn.deletes)):
            self.begin_anew(written=True)
        by_master = any(compare.key == keys.EPOCH for compare in txn.compares)
        for put in txn.puts:
            vm, older = put.key.removeprefix(STATUS), self._cluster.world.storage.times_put_back
            if vm in self._told and BY_ITSELF.encode() in put.value and not older:
                self.broken.append(f"vm {vm} was ended by vcl, and is left off as if by itself")
            if put.key.startswith(keys.CLAIMS):
                self._claimed(put.key.removeprefix(keys.CLAIMS), load(Claim, put.value))
            if put.key.startswith(keys.MIGRATIONS) and put.key not in self._moves:
                self._moves.add(put.key)
                move = load(MigrationRecord, put.value)
                reasons = OF_NODES + move.source, OF_NODES + move.target, keys.REBALANCE + move.vm
                if by_master and not self._any(*reasons):
                    self.broken.append(f"vm {move.vm} is moved from {move.source} for nothing")

    def _claimed(self, vm: str, claim: Claim) -> None:
        if not (claim.cut_short and claim.node):
            if vm in self._drained and vm in self._last:
                self._left.add(self._last[vm])
            self._drained.discard(vm)
        elif self._any(OF_NODES + claim.node) or self._is_called_back(vm, claim):
            self._drained.add(vm)

    def _is_called_back(self, vm: str, claim: Claim) -> bool:
        bound = self._read(keys.binding(vm)).get(keys.binding(vm))
        home = load(Binding, bound).node if bound else claim.node
        return home != claim.node and self._any(RETURN + home)

    def look(self, hosts: Mapping[str, Sequence[Guest]]) -> None:
        """At the guests of each host, whenever one has changed."""
        self._note_shutdowns()
        for host, guests in hosts.items():
            for guest in guests:
                run = host, guest.incarnation
                if guest.life is Life.ALIVE and guest.pause is PauseReason.NONE:
                    if run not in self._running:
                        self._last[guest.name] = run
                        if guest.uid in self._unasked:
                            self.broken.append(f"vm {guest.name} runs on {host}, and nobody has started it")
                    self._running.add(run)
                elif guest.life is Life.ENDED and run in self._running:
                    self._running.remove(run)
                    if not self._by_vcl(guest):
                        self._told.discard(guest.name)
                        continue
                    if run == self._last[guest.name]:
                        self._told.add(guest.name)
                    if run not in self._left and not self._has_reason(host, guest):
                        self.broken.append(f"vm {guest.name} was ended on {host} for nothing")

    def _by_vcl(self, guest: Guest) -> bool:
        told = guest.exit in (ExitReason.SHUTDOWN, ExitReason.DESTROYED)
        return told and guest.incarnation not in self._cluster.excused

    def _has_reason(self, host: str, guest: Guest) -> bool:
        names = [node for node, each in self._cluster.nodes.items() if each == host]
        of_node = [key for node in names for key in (keys.fence(node), OF_NODES + node)]
        goes = guest.uid not in self._living or guest.name in self._drained
        if goes or self._any(guest.uid, OF_VMS + guest.name, host, *of_node) or self._is_cut(host):
            return True
        asked = guest.name in self._to_restart
        self._to_restart.discard(guest.name)
        return asked

    def _note_shutdowns(self) -> None:
        self._ended |= dict.fromkeys(filter(self._is_shut_down, self._cluster.hosts), self._cluster.world.now)

    def _is_shut_down(self, host: str) -> bool:
        known = self._cluster.hosts[host].orders.memory.known
        return bool(known.orders) or any(self._cluster.host_of(it.node) == host for it in known.local)

    def _is_cut(self, host: str) -> bool:
        storage, since = self._cluster.world.storage, self._cluster.world.now - LATE
        return storage.reach(host) is not Reach.OPEN or storage.closed_until.get(host, since) > since

    def _any(self, *reasons: str) -> bool:
        since = self._cluster.world.now - LATE
        return any(each in self._standing or self._ended.get(each, since) > since for each in reasons)


def _moves_vms(intent: NodeIntent) -> bool:
    return bool(intent.drain or intent.maintenance or intent.shutdown or intent.bring_back)
