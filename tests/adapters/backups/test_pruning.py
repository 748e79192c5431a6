"""No order of the steps of backups and prunes on several hosts, and no death in between, loses a block."""

from __future__ import annotations

import itertools
import os
import random
from collections.abc import Callable
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.pruning import YOUNG, prune
from reconciler.adapters.backups.vcl_restore import backups
from reconciler.adapters.backups.verifying import verify
from reconciler.ports.backups import Found
from reconciler.resources.errors import BackupDamaged, BackupError
from reconciler.sim.backups import SimDisk, SimTarget
from reconciler.testing.backups import ALONE, prepared, restored, subject
from reconciler.testing.turns import Killed, Turns

KIB = 1 << 10


def small(image: str, content: bytes) -> SimDisk:
    """A disk with little in it, so that thousands of steps take a moment."""
    disk = SimDisk(64 * KIB, image=image)
    disk.write(0, content)
    return disk


def test_blocks_that_no_other_backup_needs_are_removed() -> None:
    target, disk = prepared(), small("sim:a", b"kept" * KIB)
    disk.write(16 * KIB, os.urandom(KIB))
    first = back_up(target, subject(0), {"root": disk.snapshot("a")})
    disk.write(0, b"new" * KIB)
    second = back_up(target, subject(1), {"root": disk.snapshot("b")})
    target.now = YOUNG + 1
    assert prune(target, ()).blocks == 0
    assert prune(target, [second.id]).blocks == 1
    assert backups(target) == [first.id]
    assert verify(target, deep=True).damages == ()
    assert prune(target, [first.id]).blocks == 1
    assert not [name for name in target.files if name.startswith("blocks/")]


def test_young_blocks_are_left_to_the_backup_that_may_be_under_way() -> None:
    target = SimTarget()
    made = back_up(target, subject(), {"root": small("sim:a", b"data").snapshot("a")})
    assert prune(target, [made.id]).blocks == 0


def test_a_damaged_list_keeps_all_blocks() -> None:
    target = SimTarget()
    made = back_up(target, subject(), {"root": small("sim:a", b"data").snapshot("a")})
    target.flip(f"backups/{made.id}.vcl", 30)
    target.now = YOUNG + 1
    with pytest.raises(BackupDamaged, match=f"no block can be removed: backups/{made.id}.vcl is damaged"):
        prune(target, ())


def test_what_killed_runs_have_left_is_removed() -> None:
    target = SimTarget()
    target.write("partial/1", (b"half",))
    target.write("arriving/20260101T000000Z-1.vcl", ())
    target.now = YOUNG + 1
    with pytest.raises(BackupDamaged):  # it would be heeded if it were a list
        prune(target, ())
    target.remove("arriving/20260101T000000Z-1.vcl")
    prune(target, ())
    assert target.files == {}


CACHED = 60.0
"""Seconds for which a host may not see what others did in a directory, as with NFS."""


class Hosts:
    """Several hosts on one target, whose files are old at once: nothing is protected by being young.
    `seconds`: how long a step takes, at most."""

    def __init__(self, chance: random.Random, kill: Callable[[str], bool], seconds: float) -> None:
        self.turns = Turns(stubborn(chance), kill)
        self.target = prepared()
        self.clock = itertools.count(0, int(2 * YOUNG))
        self.chance = chance
        self.seconds = seconds
        self.now = 0.0
        self.past: list[tuple[float, SimTarget]] = []

    def view(self, name: str) -> View:
        """The target, as a host sees it."""
        return View(self, name)

    def step(self, name: str) -> None:
        """Somebody does something; time passes."""
        self.turns.step(name)
        self.now += self.chance.uniform(0.0, self.seconds)
        self.past.append((self.now, SimTarget(files=dict(self.target.files))))


class View(SimTarget):
    """Names are looked up in a cache for each directory, which may be old; files are opened where they
    are."""

    def __init__(self, hosts: Hosts, name: str) -> None:
        super().__init__(files=hosts.target.files, patience=CACHED if hosts.seconds else 0.0)
        self.before = self._before
        self._hosts = hosts
        self._name = name
        self._own: dict[str, float] = {}

    def names(self, directory: str) -> list[str]:
        self._hosts.step(self._name)
        return self._cached(directory).names(directory)

    def find(self, name: str) -> Found | None:
        self._hosts.step(self._name)
        return self._cached(name.rpartition("/")[0]).find(name)

    def wait(self, seconds: float) -> None:
        """While others go on."""
        end = self._hosts.now + seconds
        while self._hosts.now < end:
            self._hosts.step(self._name)

    def _before(self, step: str) -> None:
        self._hosts.step(self._name)
        self.now = next(self._hosts.clock)
        verb, file = step.split()[:2]
        if verb != "read":
            self._own[file.rpartition("/")[0]] = self._hosts.now

    def _cached(self, directory: str) -> SimTarget:
        now = self._hosts.now
        if not self._hosts.seconds:
            return self._hosts.past[-1][1]
        oldest = max(now - CACHED, self._own.get(directory, 0.0))
        states = [state for time, state in self._hosts.past if time > oldest] or [self._hosts.past[-1][1]]
        return self._hosts.chance.choice(states)


def stubborn(chance: random.Random) -> Callable[[int], int]:
    """Who takes the next step: mostly the same one again, so that others find things half done."""
    last = 0

    def choose(count: int) -> int:
        nonlocal last
        if chance.random() < 0.15:
            last = chance.randrange(count)
        return last % count

    return choose


@settings(max_examples=100)
@given(seed=st.integers(0, 1 << 32), seconds=st.sampled_from((0.0, 3.0)))
def test_no_order_of_steps_loses_a_block(seed: int, seconds: float) -> None:
    chance = random.Random(seed)
    deaths = {chance.randrange(100) for _ in range(chance.randrange(3))}
    steps = itertools.count()
    hosts = Hosts(chance, lambda name: next(steps) in deaths, seconds)
    disk, expected = small("sim:a", b"one" * KIB), dict[str, bytes]()
    for day in range(2):
        made = back_up(hosts.target, subject(day), {"root": disk.snapshot(f"day{day}")}, effort=ALONE)
        expected[made.id] = bytes(disk.data)
        disk.write(8 * KIB, b"two" * KIB)
    first, second = old = list(expected)

    def save(vm: str, disk: SimDisk) -> None:
        made = back_up(hosts.view(vm), subject(9, vm), {"root": disk.snapshot("now")}, effort=ALONE)
        expected[made.id] = bytes(disk.data)

    # One builds on the last backup. The other happens to need the blocks of the first one.
    works: dict[str, Callable[[], object]] = {
        "web1": lambda: save("web1", disk),
        "copy": lambda: save("copy", small("sim:b", expected[first])),
    }
    going = [chance.choice(([first], [second], old)), chance.choice(([], [second]))]
    for number, ids in enumerate(going):
        view = hosts.view(f"prune{number}")
        works[f"prune{number}"] = partial(prune, view, ids, wait=view.wait)

    for name, error in hosts.turns.run(works).items():
        assert error is None or isinstance(error, Killed | BackupError), (name, error)
    there = backups(hosts.target)
    assert set(old) - set(going[0]) - set(going[1]) <= set(there)
    for last in (False, True):
        assert verify(hosts.target, deep=True, effort=ALONE).damages == ()
        assert all(restored(hosts.target, id) == expected[id] for id in there if id in expected)
        if not last:
            hosts.target.now = next(hosts.clock)
            prune(hosts.target, ())
    assert not hosts.target.names("aside")
