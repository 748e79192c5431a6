"""Accidents at random on real parts: `make chaos MINUTES=30`; SEED=N has the same ones again.

Three machines with real Ceph, libvirt and QEMU; guests that count on their disks, people who stop, start,
migrate and apply them, and a clerk on each machine. Meanwhile the lab's audit looks for two writers. In the
end all is mended: each VM runs once, its disk has every count that was ever told, written by one boot after
the other, and there is an order of calls that explains all that the store has answered to the clerks.

Only every other VM is migrated: the audit has to let the images of those be open on two hosts.
"""

from __future__ import annotations

import os
import re
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from random import Random, SystemRandom
from typing import Any

import pytest

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

clerk = sys.modules["vcl_lab_fixtures"].load("vcl_lab_clerk", Path(__file__).with_name("clerk.py"))

MINUTES = float(os.environ.get("MINUTES") or 5)
SEED = int(os.environ.get("SEED") or SystemRandom().randrange(1_000_000))
GUESTS = int(os.environ.get("GUESTS") or 12)
PAUSE = max(1.0, MINUTES / 5)
"""Seconds between a clerk's calls: some two thousand are soon put in order."""
LONGEST = 15.0
"""Seconds until an accident is undone; more than a failover takes."""


class Chaos:
    """`random` decides on everything: one seed is one course of events, but for the time they take."""

    def __init__(self, proof: Any, vms: list[str]) -> None:
        self._proof = proof
        self._fault = proof.fault
        self._vms = vms
        self.movers = vms[::2]
        self._random = Random(SEED)

    def accident(self) -> None:
        """One thing goes wrong, people go on working, and it is over."""
        name = self._random.choice(list(self._proof.nodes))
        what, begin = self._random.choice(self._accidents(name))
        lasts = self._random.uniform(0.5, LONGEST)
        self._vcl("mover", "migrate", self._random.choice(self.movers))
        time.sleep(self._random.uniform(0.5, 4.0))  # it strikes in any of their stages
        print(f"{time.monotonic():.0f}: {what} for {lasts:.1f} s", flush=True)
        begin()
        ends = time.monotonic() + lasts
        while time.monotonic() < ends:
            self._person()
            time.sleep(self._random.uniform(0.5, 3.0))
        self._fault.heal()
        self.clerks()
        time.sleep(self._random.uniform(0.0, 10.0))

    def clerks(self) -> None:
        """One on each machine; those that lost their power begin again."""
        for name, node in self._proof.nodes.items():
            if node.host.on():
                command = (sys.executable, clerk.__file__, "/etc/ceph/ceph.conf", "clerks", name, str(PAUSE))
                node.host.spawn("clerk", *command)

    def _accidents(self, name: str) -> list[tuple[str, Callable[[], None]]]:
        fault, other = self._fault, self._random.choice(self._proof.others(name))
        daemon = self._random.choice(("vcld", "libvirtd"))
        return [
            (f"{name} loses its power", lambda: fault.power_cut(name)),
            (f"{name} and {other} lose their power", lambda: fault.power_cut(name, other)),
            (f"{name} stands still", lambda: fault.freeze(name)),
            (f"the {daemon} of {name} is killed", lambda: fault.kill(name, daemon)),
            (f"the {daemon} of {name} stands still", lambda: fault.freeze(name, daemon)),
            (f"{name} is cut off", lambda: fault.cut(name)),
            (f"{name} is cut off from Ceph", lambda: fault.cut_from_ceph(name)),
            (f"{name} is cut off from the other nodes", lambda: fault.cut_from_mesh(name)),
            (f"{name} has a bad line", lambda: fault.slow(name, delay=0.05, jitter=0.2, loss=0.1)),
            ("Ceph stands still", lambda: fault.freeze("ceph")),
        ]

    def _person(self) -> None:
        vm, mover = self._random.choice(self._vms), self._random.choice(self.movers)
        edited = self._proof.lab.dir / f"{vm}.yaml"
        text = (self._proof.nodes["r1"].manifests / edited.name).read_text()
        edited.write_text(re.sub(r"memory: \d+Mi", f"memory: {self._random.choice((128, 160))}Mi", text))
        commands = (
            *([verb, vm] for verb in ("stop", "start", "start", "restart")),
            ["label", "vm", vm, "a=b"],
            ["apply", "-f", str(edited)],
            ["migrate", mover],
            ["migrate", mover, "--cancel"],
        )
        self._vcl("person", *self._random.choice(commands))

    def _vcl(self, who: str, *words: str) -> None:
        """On any host that is on. Whether it works does not matter: that may be cut off, or stand still."""
        host = self._proof.nodes[self._random.choice(list(self._proof.nodes))].host
        if host.on():
            print(f"    vcl {' '.join(words)} on {host.name}", flush=True)
            host.spawn(who, "vcl", *words)


def told(proof: Any, vm: str) -> Counter[int]:
    """How often it has told of each count, on whichever host. One that the disk has lost is told again."""
    consoles = (node.console(vm) for node in proof.nodes.values())
    return Counter(int(count) for text in consoles for count in re.findall(r"vcl-guest: tick (\d+)\n", text))


def test_nothing_is_lost_and_nothing_runs_twice(proof: Any) -> None:
    print(f"SEED={SEED} MINUTES={MINUTES:g} GUESTS={GUESTS}")
    vms = [f"c{number}" for number in range(GUESTS)]
    nodes = list(proof.nodes)
    proof.spread({vm: nodes[number % len(nodes)] for number, vm in enumerate(vms)})
    chaos, ends, accidents = Chaos(proof, vms), time.monotonic() + 60 * MINUTES, 0
    chaos.clerks()
    with proof.lab.audit.handing_over(*(f"{vm}.data" for vm in chaos.movers)):
        while time.monotonic() < ends:
            chaos.accident()
            accidents += 1
        proof.settle()
        for node in proof.nodes.values():
            for name in ("clerk", "person", "mover"):
                node.host.end(name, signal.SIGKILL)
        proof.nodes[proof.master()].vcl("start", *vms)
        all_count_once(proof, vms)
    calls, trouble = clerk.told(node.host.log("clerk").read_text() for node in proof.nodes.values())
    assert not trouble, trouble
    proof.lab.audit.looked()
    for vm in vms:
        assert [count for count, times in told(proof, vm).items() if times > 1] == [], vm
        (proof.written_in_turn if vm in chaos.movers else proof.sound)(vm)
    boots = sum(len(proof.boots(vm)) for vm in vms)
    moved = sum(node.host.log("vcld").read_text().count(": Migrated: ") for node in proof.nodes.values())
    print(f"{accidents} accidents, {boots} boots, {moved} migrations, {calls} calls of the store in order")


def all_count_once(proof: Any, vms: list[str]) -> None:
    """Wait until each counts on, in one process."""
    for vm, before in {vm: max(told(proof, vm)) for vm in vms}.items():

        def counts(vm: str = vm, before: int = before) -> bool:
            return max(told(proof, vm)) > before + 3 and len(proof.homes(vm)) == 1

        try:
            proof.until(counts, f"{vm} counts on")
        except BaseException:
            print(proof.nodes["r1"].vcl("describe", "vm", vm, check=False).stdout)
            for node in proof.nodes.values():
                print(f"--- the end of {vm}'s console on {node.name}\n{node.console(vm)[-600:]}")
            raise
