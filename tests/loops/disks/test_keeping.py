"""What an older version stored of disks gets the records of this one, and clones that people removed by hand
count no more."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest

from reconciler.resources import keys
from reconciler.resources.errors import ControllerUnavailable
from reconciler.resources.places import BaseRecord, DiskPlace
from reconciler.resources.records import Claim, SchemaRecord, VolumeRecord, dump, load
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.guests.lifecycle import DummyLifecycle
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from tests.loops.disks.test_accidents import IMAGE
from tests.loops.people import ROOT, People, pool, vm

pytestmark = pytest.mark.slow


CLONE = "{name: root, pool: files, format: qcow2, source: {image: golden}}"


@pytest.fixture
def people(request) -> Iterator[People]:
    with World(seed=5) as world:
        yield People(world, getattr(request, "param", SimCluster))


def made_by_28f96f8(people: People) -> None:
    """Leave of the records what that version had written, while no daemon runs: an image's identity began
    with the file system's id, claims named no machine, and there were no records of places and clones."""
    cluster, files = people.world.storage.cluster, people.files

    def then(identity: str) -> str:
        home, slash, inode = identity.rpartition("/")
        return f"{files.fsid if home in files.pools.values() else home}{slash}{inode}"

    puts = {keys.SCHEMA: dump(SchemaRecord(version=2))}
    for item in cluster.list(keys.VOLUMES).items:
        v = load(VolumeRecord, item.value)
        puts[item.key] = dump(
            VolumeRecord(identity=then(v.identity), uid=v.uid, created=v.created, node=v.node)
        )
    for item in cluster.list(keys.CLAIMS).items:
        claim = load(Claim, item.value)
        puts[item.key] = dump(replace(claim, machine="", disks=tuple(map(then, claim.disks))))
    held = {item.key: item.value for item in cluster.list(keys.DISKS).items}
    puts |= {keys.disk(then(key.removeprefix(keys.DISKS))): value for key, value in held.items()}
    gone = {item.key for prefix in (keys.PLACES, keys.BASES) for item in cluster.list(prefix).items}
    gone |= held.keys() - puts.keys()
    now = tuple(Put(key=key, value=value) for key, value in sorted(puts.items()))
    cluster.apply(Txn(id="as-before", puts=now, deletes=tuple(sorted(gone))))


@contextmanager
def upgraded(people: People) -> Iterator[None]:
    """The daemons of 28f96f8 end; afterwards those of today begin."""
    nodes = [people.world.node(name) for name in people.cluster.hosts]
    for node in nodes:
        node.kill()
    people.world.run_for(2.0)
    made_by_28f96f8(people)
    yield
    for node in nodes:
        node.start()


def places(people: People) -> dict[str, DiskPlace]:
    """By image."""
    items = people.world.storage.cluster.list(keys.PLACES).items
    return {place.where: place for item in items if (place := load(DiskPlace, item.value))}


def test_disks_of_an_older_version_get_their_records_while_their_vms_run_or_not(people: People) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("off", vm("off", ROOT))
    people.runs("off", "/files/off.root.raw")
    people.save("off", vm("off", ROOT, runStrategy="Halted"), wait=10.0)
    before = places(people)
    with upgraded(people):
        assert places(people) == {}
    people.world.run_until(lambda: len(places(people)) == 2, 40.0, "both have records")
    after = places(people)
    assert {where: (p.identity, p.made) for where, p in after.items()} == {
        where: (p.identity, True) for where, p in before.items()
    }
    people.save("web", vm("web", ROOT.replace("root", "system")))
    people.power_cut("web")
    people.says("web", "disk 'system'", "files/web.root", "its disk 'root' until now")


def test_a_template_of_an_older_version_is_kept_from_writers_until_its_last_clone_is_removed_by_hand(
    people: People,
) -> None:
    people.save("golden", vm("golden", ROOT))
    people.runs("golden", "/files/golden.root.raw")
    people.save("golden", vm("golden", ROOT, runStrategy="Halted"), wait=10.0)
    people.save("image", IMAGE)
    people.save("clone", vm("clone", CLONE))
    people.runs("clone", "/files/clone.root.qcow2")
    bases = people.world.storage.cluster
    with upgraded(people):
        assert not bases.list(keys.BASES).items
    people.world.run_until(lambda: bases.list(keys.BASES).items, 60.0, "what is built on it is known again")
    (base,) = (load(BaseRecord, item.value) for item in bases.list(keys.BASES).items)
    assert [clone.where for clone in base.clones] == ["files/clone.root"]
    people.delete("clone", purge=False)
    people.save("image", None, wait=10.0)
    people.save("golden", vm("golden", ROOT))
    people.says("golden", "would write to an image on which files/clone.root is built")
    del people.files.files["/files/clone.root.qcow2"]
    people.runs("golden", "/files/golden.root.raw")


def test_a_guest_of_an_older_version_keeps_its_image_from_one_that_reaches_it_by_another_pool(
    people: People,
) -> None:
    people.save("web", vm("web", ROOT))
    people.runs("web", "/files/web.root.raw")
    people.save("again", pool("again", "/files"))
    with upgraded(people):
        people.save("twin", vm("twin", "{name: root, size: 1Gi, pool: again, image: web.root}"), wait=0.0)
    people.says("twin", "its image is held by another VM", "web")
    people.world.run_for(60.0)
    assert people.disks("twin") == ()
    claim = load(Claim, people.stored(keys.claim("web")) or b"")
    assert people.files.identity("/files/web.root.raw") in claim.disks
    people.save("web", vm("web", ROOT, runStrategy="Halted"))
    people.runs("twin", "/files/web.root.raw")


class Mute(DummyLifecycle):
    async def stranger(self, name, *, timeout):
        raise ControllerUnavailable("it does not answer")


class MuteCluster(SimCluster):
    """Its nodes do not learn what a guest writes to, so that claims keep the names of schema 2."""

    def _controller(self, ports, host):
        controller = super()._controller(ports, host)
        controller.lifecycle = Mute(host.hypervisor)
        return controller


@pytest.mark.parametrize("people", [SimCluster, MuteCluster], indirect=True)
def test_nothing_is_built_on_what_a_guest_of_an_older_version_writes(people: People) -> None:
    people.save("golden", vm("golden", ROOT))
    people.runs("golden", "/files/golden.root.raw")
    people.save("image", IMAGE)
    with upgraded(people):
        people.save("clone", vm("clone", CLONE), wait=0.0)
    people.says("clone", "disk 'root' is to be built on", "written", "golden")
    people.world.run_for(60.0)
    assert people.disks("clone") == ()
    people.save("golden", vm("golden", ROOT, runStrategy="Halted"))
    people.runs("clone", "/files/clone.root.qcow2")
