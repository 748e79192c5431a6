"""A purge takes nothing on the word of an older store alone (SAFETY rules 23 and 24)."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.loops.manifests.apply import Manifests
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, SpecRecord, load
from reconciler.sim.world import World
from tests.loops.people import ROOT, People, vm

pytestmark = pytest.mark.slow

FILE = "/files/web.root.raw"
SPEC = keys.spec(Kind.VIRTUAL_MACHINE, "web")


@pytest.fixture
def people() -> Iterator[People]:
    """`web` has run, and is off."""
    with World(seed=3) as world:
        people = People(world)
        people.save("web", vm("web", ROOT))
        people.runs("web", FILE)
        people.save("web", vm("web", ROOT, runStrategy="Halted"), wait=10.0)
        yield people


def order_purge(people: People, on: str) -> None:
    manifests = Manifests(people.cluster.loops(on).manifests)
    people.world.node(on).spawn(lambda ports: manifests.delete(Kind.VIRTUAL_MACHINE, "web", purge=True))
    people.world.run_until(lambda: load(SpecRecord, people.stored(SPEC)).purge, 10.0, "it is ordered")


def test_a_purge_that_an_older_store_has_half_of_keeps_the_disk_of_a_later_vm(people: People) -> None:
    order_purge(people, "r1")
    backup = people.world.storage.cluster.backup()
    people.world.run_until(lambda: people.stored(SPEC) is None, 60.0, "it is gone")
    anew = ROOT.replace("}", ", replaces: files/web.root}")
    people.save("web", vm("web", anew))
    people.runs("web", FILE)
    people.save("web", vm("web", anew, runStrategy="Halted"), wait=10.0)
    later, trashed = people.files.get(FILE).inode, list(people.files.trashed)
    people.put_back(backup)
    assert people.files.trashed == trashed
    assert people.files.get(FILE).inode == later
    assert "kept files/web.root: it is another image than the store knows" in people.events("web")


def test_a_purge_waits_for_a_host_that_is_not_heard_since_an_older_store(people: People) -> None:
    backup = people.world.storage.cluster.backup()
    people.save("web", vm("web", ROOT))
    people.runs("web", FILE)
    home = load(Claim, people.stored(keys.claim("web"))).node
    people.put_back(backup, but=home)
    order_purge(people, "r2" if home == "r1" else "r1")
    people.world.run_for(60.0)
    assert (people.files.trashed, people.disks("web")) == ([], (FILE,))
    people.says("web", f"it may run on {home}, not heard since")
    people.world.node(home).start()
    people.world.run_until(lambda: people.stored(SPEC) is None, 120.0, "it is gone")
    assert (people.files.trashed, people.disks("web")) == (["/files/.trash/web.root.raw.1"], ())
