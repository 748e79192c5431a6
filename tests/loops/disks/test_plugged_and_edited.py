"""A disk is edited after vcld has asked for it, and before it has recorded that it came (SAFETY rule 6)."""

from __future__ import annotations

import asyncio

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.records import Claim, load
from reconciler.sim.guests.lifecycle import DummyLifecycle
from reconciler.sim.scenarios.verbs import ask_of_vm
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, vm

pytestmark = pytest.mark.slow

FILE, DATA = "/files/web.root.raw", "/files/data.raw"
FIRST = "image: data, size: 1Gi"
EDITS = {
    "image": "image: other, size: 1Gi, replaces: files/data",
    "read-only": "image: data, readOnly: true",
    "cd": "image: data, readOnly: true, bus: sata",
}


def web(fields):
    return vm("web", ROOT, f"{{name: data, pool: files, {fields}}}")


def edited(world, monkeypatch, fields, late=False):
    """vcld dies in its call, which has brought the disk, or does so (`late`) just before the next one."""
    change, calls = DummyLifecycle.change, []

    async def unanswered(self, *call, timeout):
        calls.append(call)
        if len(calls) == (2 if late else 1):
            await change(self, *calls[0], timeout=timeout)
        if len(calls) == 1:
            await asyncio.Event().wait()
        await change(self, *call, timeout=timeout)

    monkeypatch.setattr(DummyLifecycle, "change", unanswered)
    people = People(world)
    people.save("web", vm("web", ROOT))
    people.runs("web", FILE)
    people.save("web", web(FIRST), wait=0.0)
    world.run_until(lambda: calls, 30.0, "it is asked for")
    people.save("web", web(fields), wait=1.0)
    host = world.node(people.home("web"))
    host.kill()
    host.start()
    world.run_for(10.0)
    return people


def settles(people):
    people.world.run_until(lambda: not load(Claim, people.stored(keys.claim("web"))).plugging, 90.0)


@pytest.mark.parametrize("late", [False, True], ids=["early", "late"])
@pytest.mark.parametrize("edit", EDITS)
def test_the_image_that_the_guest_has_got_gets_no_second_writer(monkeypatch, edit, late):
    with World(seed=3) as world:
        people = edited(world, monkeypatch, EDITS[edit], late)
        people.save("db", vm("db", "{name: root, pool: files, image: data}"), wait=20.0)
        assert (people.disks("web"), people.disks("db")) == ((FILE, DATA), ())
        people.says("web", "spec.disks[data] waits for a restart", DATA)


def test_a_restart_brings_the_edit(monkeypatch):
    with World(seed=3) as world:
        people = edited(world, monkeypatch, EDITS["image"])
        ask_of_vm(people.cluster, "r1", Verb.RESTART, "web")
        people.runs("web", FILE, "/files/other.raw")
        settles(people)


@pytest.mark.parametrize("edit", EDITS)
def test_an_edit_that_is_taken_back_needs_none(monkeypatch, edit):
    with World(seed=3) as world:
        people = edited(world, monkeypatch, EDITS[edit])
        people.save("web", web(FIRST))
        settles(people)
        assert people.disks("web") == (FILE, DATA)
        assert "spec.disks[data]: the running guest has it" in people.events("web")


def test_a_larger_size_comes_too(monkeypatch):
    with World(seed=3) as world:
        people = edited(world, monkeypatch, "image: data, size: 2Gi")
        settles(people)
        (guest,) = people.cluster.guests(people.home("web"))
        assert guest.sizes == {"data": 2 << 30}
