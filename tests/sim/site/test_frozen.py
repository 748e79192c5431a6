"""A node that doubts the store leaves its manifests alone."""

from __future__ import annotations

import pytest

from reconciler.loops.manifests.apply import Manifests
from reconciler.resources import keys
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, vm

pytestmark = pytest.mark.slow


def test_to_look_at_a_manifest_removes_none_that_an_older_store_lacks() -> None:
    """Only r1 has the file, and was off while the others accepted the store and went on, so that its revision
    is no lower."""
    with World(seed=3) as world:
        people = People(world)
        backup, r1 = world.storage.cluster.backup(), people.cluster.hosts["r1"]
        for name in ("r2", "r3"):
            world.node(name).stop()
        people.save("web", vm("web", ROOT), wait=40.0)
        revision = world.storage.cluster.revision
        people.put_back(backup, but="r1")
        for number in range(revision):
            people.cluster.save("r2", "other.yaml", f"# {number}\n{vm('db', ROOT)}".encode())
            world.run_for(2.0)
        r1.accepts = False
        world.node("r1").start()
        world.run_for(20.0)
        assert people.cluster.loops("r1").frozen()
        manifests = Manifests(people.cluster.loops("r1").manifests)
        assert world.call("r1", lambda ports: manifests.read("web.yaml")) == vm("web", ROOT).encode()
        assert ("web.yaml" in r1.directory.files, "other.yaml" in r1.directory.files) == (True, False)
        world.node("r1").kill()
        r1.accepts = True
        world.node("r1").start()
        world.run_until(lambda: people.stored(keys.manifest("web.yaml")), 20.0, "the store has it")
