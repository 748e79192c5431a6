"""What the proofs of failover share: VMs that count on a disk in Ceph, and how it is known that each
counter goes on, that no earlier run writes any more, and that one copy runs.

A guest prints a counter after it is on the disk. So the next boot must find at least what was printed last,
and at most one more (written, and cut off before it could be printed).
"""

from __future__ import annotations

import itertools
import re
import subprocess
import sys
import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any

cluster = sys.modules["vcl_lab_cluster"]
Watched = sys.modules["vcl_lab_watched"].Watched
POOL = """\
apiVersion: vcl/v1
kind: StoragePool
metadata: {name: ceph}
spec:
  type: rbd
  rbd: {pool: vms}
"""
MANIFEST = """\
apiVersion: vcl/v1
kind: VirtualMachine
metadata: {{name: {name}}}
spec:
  cpu: {{cores: 1, model: qemu64{cpu}}}
  memory: {memory}
  terminationGracePeriodSeconds: {grace}
  boot:
    kernel: {kernel}
    initrd: {initrd}
    cmdline: vcl.every=0.3 {words} {boot}vcl.name={name}
  disks: [{{name: data, pool: ceph, size: 4Mi}}{more}]
  evictionStrategy: {eviction}
{also}"""
NODE = """\
apiVersion: vcl/v1
kind: Node
metadata: {{name: {name}}}
spec: {{unschedulable: {closed}, overcommit: {{cpu: 16}}}}
---
"""
_BROKEN = re.compile(r"Kernel panic|: [0-9a-f]{4} \[#1\]")
"""A panic, or the first oops: after that a guest may count on, and never let go of a disk."""
STILL = 10.0
"""Seconds in which a guest that can would have counted on, and QEMU have suspended it."""
_LINE = re.compile(r"vcl-guest: (?:disk found (\d+)|boot (\d+) (\w+)|tick (\d+))\n")
"""To its end: after a guest that was killed in the middle of a line, the next boot goes on in that line."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Boot:
    """One boot of a guest, as it told of itself: `number` of this disk, the counter that it found and its
    last one. `node`: whose console."""

    number: int
    id: str
    node: str
    found: int
    last: int


class Proofs(Watched):
    """A lab whose VMs count."""

    def __init__(self, lab: Any, counter: Any, linux: Any) -> None:
        super().__init__(lab)
        self._counter = counter
        self._linux = linux
        lab.nodes["r1"].save("ceph.yaml", POOL)

    # The VMs.

    def run(self, vm: str, home: str, **fields: Any) -> None:
        """Make it, and have it on `home`, counting; `fields` as of `spread`."""
        self.spread({vm: home}, **fields)

    def spread(
        self,
        homes: Mapping[str, str],
        *,
        more: str = "",
        grace: int = 0,
        eviction: str = "Stop",
        memory: str = "128Mi",
        cpu: str = "",
        boot: str = "",
        also: str = "",
        linux: bool = False,
    ) -> None:
        """Make these VMs, and have each on its node, counting: until a VM is bound, the other nodes take
        nothing new. `more`: disks after the one that it counts on; `grace`: seconds to shut down in;
        `eviction`: its strategy; `cpu`, `boot`, `also`: more of the CPU, of the kernel's command line, and
        more lines of the spec; `linux`: it does more than count."""
        for vm, home in homes.items():
            self._close(*self.others(home))
            image = asdict(self._linux if linux else self._counter)
            fields = {"more": more, "grace": grace, "eviction": eviction, "memory": memory}
            text = MANIFEST.format(name=vm, cpu=cpu, boot=boot and f"{boot} ", also=also, **fields, **image)
            self.nodes[home].save(f"{vm}.yaml", text)
            self.until(lambda vm=vm, home=home: self._bound(vm, home), f"{vm} is bound to {home}")
        self._close()
        self.count(*homes)
        assert {vm: self.homes(vm) for vm in homes} == {vm: [home] for vm, home in homes.items()}

    def _bound(self, vm: str, node: str) -> bool:
        found = self._object(vm)
        return bool(found and found["status"].get("binding", {}).get("node") == node)

    def _object(self, vm: str) -> dict[str, Any] | None:
        """It as r1 shows it; None when there is none, or r1 does not answer."""
        found: dict[str, Any] = self.nodes["r1"].api(f"/apis/vcl/v1/vm/{vm}") or {}
        return found if found.get("kind") == "VirtualMachine" else None

    def _close(self, *names: str) -> None:
        """Nothing new is put on these nodes, and on the others it is; returns when every node knows."""
        closed = {name: str(name in names).lower() for name in self.nodes}
        text = "".join(NODE.format(name=name, closed=word) for name, word in closed.items())
        next(iter(self.nodes.values())).save("nodes.yaml", text)
        self.until(lambda: self.everywhere("nodes.yaml", text), "all nodes know")

    def end(self, *vms: str) -> None:
        """Delete the VMs; returns when nothing of them is left, and a VM of the name begins anew."""
        if vms:
            self.nodes["r1"].vcl("delete", "vm", *vms, "--no-wait")
        for vm in vms:
            self.until(lambda vm=vm: self._object(vm) is None and not self.homes(vm), f"{vm} is gone")
            for node in self.nodes.values():
                node.console_log(vm).unlink(missing_ok=True)
        self.lab.storage.remove(*(f"{vm}.data" for vm in vms))

    def end_all(self) -> None:
        """All VMs that a test, also one that failed, has left."""
        self.end(*self.vms())

    def vms(self) -> list[str]:
        """All that there are."""
        paths = sorted(self.nodes["r1"].manifests.glob("*.yaml"))
        return [path.stem for path in paths if "kind: VirtualMachine" in path.read_text()]

    def boots(self, vm: str) -> list[Boot]:
        """All of it, on whichever node, as its consoles tell, in order."""
        told, arrived = list[Boot](), dict[str, int]()
        for node in self.nodes.values():
            some, arrived[node.name] = _boots(node.name, node.console(vm))
            told += some
        told.sort(key=lambda boot: (boot.number, boot.id))
        for name, last in sorted(arrived.items(), key=lambda each: each[1]):
            told = _migrated(told, name, last)
        return told

    def last(self, vm: str) -> Boot:
        return self.boots(vm)[-1]

    def count(self, *vms: str, more: int = 3) -> dict[str, Boot]:
        """Wait until each has counted on by as much; the boots that did."""
        nothing = Boot(number=0, id="", node="", found=0, last=0)
        begun = {vm: (self.boots(vm) or [nothing])[-1] for vm in vms}

        def counted() -> bool:
            return all((self.boots(vm) or [nothing])[-1].last >= begun[vm].last + more for vm in vms)

        try:
            self.until(counted, f"all count on from {begun}")
        except cluster.LabFailed as error:
            for vm in vms:
                status = (self._object(vm) or {}).get("status", {})
                error.add_note(f"{vm}: {self.boots(vm)[-1:]}, {status.get('phase')}: {status.get('message')}")
            raise
        return {vm: self.last(vm) for vm in vms}

    def restarts(self, vm: str, after: Boot, on: str = "") -> Boot:
        """Wait until a boot after that one counts, elsewhere than `after` (or `on` that node)."""

        def counts() -> bool:
            boot = self.last(vm)
            return boot.number > after.number and boot.last >= boot.found + 2

        took = self.until(counts, f"{vm} runs again after {after}")
        boot = self.last(vm)
        print(f"{vm}: again on {boot.node} after {took:.1f} s, from {boot.found} on; before: {after}")
        assert boot.node == on or (not on and boot.node != after.node)
        return boot

    def retire(self, *vms: str) -> None:
        """Everybody is back: one copy of each, sound; then they are deleted."""
        self.settle()
        self.count(*vms)
        for vm in vms:
            self.sound(vm)
        self.end(*vms)

    def clients(self, vm: str) -> list[str]:
        """The Ceph clients of its claim."""
        status = self.nodes[self.master()].ask("get", "vm", vm)["status"]
        return [each for each in status["claim"]["clients"] if not each.startswith("pid:")]

    def sound(self, vm: str, copies: int = 1) -> None:
        """The counter went on at each boot, the disk has one boot's writes after the other's, and it runs
        once."""
        boots = [boot for boot in self.boots(vm) if boot.last > boot.found]
        for before, after in itertools.pairwise(boots):
            # A boot may have ended after its first write, and before it could print it.
            assert before.number < after.number, (before, after)
            assert before.last <= after.found <= before.last + after.number - before.number, (before, after)
        self.written_in_turn(vm, copies)

    def written_in_turn(self, vm: str, copies: int = 1) -> None:
        """That without the consoles, which do not tell of which boot a guest is that was migrated to them."""
        assert cluster.foreign(cluster.records(self.lab.storage.content(f"{vm}.data"))) == ()
        assert len(self.homes(vm)) == copies, self.homes(vm)
        assert self.lab.audit.findings() == []

    def slipped(self) -> list[str]:
        """The VMs whose kernel panicked or stands still after they came from another host. An emulating QEMU
        now and then misses a page that the guest changes while its memory is copied, mostly one of its
        timers' (qemu-devel, 3 September 2015, "Page dirtying and migration in pure-QEMU VM mode")."""
        consoles = {vm: {name: node.console(vm) for name, node in self.nodes.items()} for vm in self.vms()}
        # One that stands still from the start has told nothing where it arrived.
        been = {vm: {*self.homes(vm), *filter(told.get, told)} for vm, told in consoles.items()}
        moved = [vm for vm, nodes in been.items() if len(nodes) > 1]
        panicked = lambda vm: any(map(_BROKEN.search, consoles[vm].values()))  # noqa: E731
        for vm in moved:
            for name, text in consoles[vm].items():
                print(f"--- {vm} on {name}\n{text[:6000]}")
        return [vm for vm in moved if panicked(vm) or self._sleeps_on(vm)]

    def _sleeps_on(self, vm: str) -> bool:
        """Whether it has lost the timer that it sleeps by: its processor runs, its disk owes it nothing, and
        yet it does not count. QEMU suspends a guest only when each of its requests is answered."""
        homes, before = self.homes(vm), self.last(vm).last
        if len(homes) != 1 or self.nodes[homes[0]].virsh("domstate", vm).strip() != "running":
            return False
        time.sleep(STILL)
        if self.last(vm).last != before:
            return False
        try:
            self.nodes[homes[0]].host.run("virsh", "-q", "suspend", vm, timeout=STILL)
        except cluster.LabFailed, subprocess.TimeoutExpired:
            return False
        return True

    def begin_anew(self) -> None:
        """`settle_by_rank`, and there are no VMs, whatever a test has left."""
        for node in self.nodes.values():
            (node.host.files / "etc/vcl/stop-at").unlink(missing_ok=True)
        self.settle_by_rank()
        self.end_all()

    def steady(self, *vms: str) -> None:
        """Before they are migrated: nothing takes the processors from them. An emulated guest that loses them
        between a look at a page's mark and its write to the page keeps that write from the other host, and
        panics or stands still there (`slipped`)."""
        for pids in self.pids(*vms).values():
            for pid in pids:
                subprocess.run(["chrt", "--all-tasks", "--fifo", "--pid", "1", str(pid)], check=True)

    def pids(self, *vms: str) -> dict[str, list[int]]:
        """The processes of these VMs, whichever node they are on."""
        return {vm: [pid for node in self.nodes.values() for pid in node.qemus(vm)] for vm in vms}


def _migrated(told: list[Boot], node: str, last: int) -> list[Boot]:
    """With what the newest boot that may have done so has counted there, where it did not begin."""
    able = [at for at, boot in enumerate(told) if boot.found < last and boot.last < last]
    if able:
        told = [*told]
        told[able[-1]] = replace(told[able[-1]], node=node, last=last)
    return told


def _boots(node: str, console: str) -> tuple[list[Boot], int]:
    """Those that began on this console, and how far one had counted that came from another host."""
    told: list[Boot] = []
    found = arrived = 0
    for match in _LINE.finditer(console):
        counter, number, name, tick = match.groups()
        if counter is not None:
            found = int(counter)
        elif number is not None:
            told.append(Boot(number=int(number), id=name, node=node, found=found, last=found))
        elif tick is not None and told:
            last = told[-1]
            told[-1] = Boot(number=last.number, id=last.id, node=node, found=last.found, last=int(tick))
        elif tick is not None:
            arrived = int(tick)
    return told, arrived
