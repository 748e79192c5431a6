"""Somebody misses a file and puts yesterday's backup of the manifest directory back, on one node of three."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.adapters.host.schema_files import load_schemas
from reconciler.resources import keys
from reconciler.resources.manifest import ParsedFile, parse_manifest
from reconciler.resources.texts import read
from reconciler.sim.clock import START
from reconciler.sim.guests.guests import Life
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World

pytestmark = pytest.mark.slow


SCHEMAS = load_schemas()


def parse(path: str, data: bytes) -> ParsedFile:
    return parse_manifest(path, data, SCHEMAS)


def vm(name: str, more: str = "") -> bytes:
    return (
        f"apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {{name: {name}}}\nspec:\n  controller: dummy\n"
        f"  cpu: {{cores: 1}}\n  memory: 64Mi\n  terminationGracePeriodSeconds: 2\n{more}"
    ).encode()


class Office:
    """Three nodes whose files have times, as on a disk."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.cluster = SimCluster(world, ("r1", "r2", "r3"), parse)
        self.cluster.found()
        world.power_on()
        world.run_for(8.0)

    @property
    def now(self) -> float:
        return START.timestamp() + self.world.now

    def save(self, node: str, path: str, data: bytes) -> None:
        self.cluster.save(node, path, data)
        self.cluster.hosts[node].directory.modified[path] = self.now
        self.world.run_for(2.0)

    def files(self, node: str) -> dict[str, bytes]:
        return dict(self.cluster.hosts[node].directory.files)

    def restore(self, node: str, backup: dict[str, bytes], *, taken: float | None) -> None:
        """Replace the whole directory; `taken`: the time that the files keep, None: they are written anew."""
        directory = self.cluster.hosts[node].directory
        directory.files.clear()
        directory.files.update(backup)
        directory.modified.update(dict.fromkeys(backup, taken or self.now))
        directory.hint()

    def running(self) -> set[str]:
        return {
            guest.name
            for host in self.cluster.hosts
            for guest in self.cluster.guests(host)
            if guest.life is Life.ALIVE
        }

    def history(self) -> set[bytes]:
        listing = self.world.storage.cluster.list(keys.TEXTS)
        return {kept.text() for kept in read(listing.items)}


POOL = (
    b"apiVersion: vcl/v1\nkind: StoragePool\nmetadata: {name: files}\n"
    b"spec: {type: directory, directory: {path: /files, format: raw, shared: true}}\n"
)
SHOP = vm("shop", "  deletionPolicy: Delete\n  disks: [{name: root, size: 1Gi, pool: files}]\n")
YESTERDAY, TODAY = vm("web"), vm("web", "  priority: 500\n")


@pytest.fixture
def office() -> Iterator[Office]:
    with World(seed=3) as world:
        made = Office(world)
        for number in range(3):
            made.save("r1", f"other{number}.yaml", vm(f"other{number}", "  runStrategy: Halted\n"))
        made.save("r1", "files.yaml", POOL)
        made.save("r1", "web.yaml", YESTERDAY)
        yield made


def test_todays_edits_and_vms_stand_and_the_old_files_are_kept_beside(office: Office) -> None:
    backup, taken = office.files("r3"), office.now
    office.world.run_for(90.0)
    office.save("r1", "web.yaml", TODAY)
    office.save("r2", "shop.yaml", SHOP)
    office.world.run_until(lambda: {"web", "shop"} <= office.running(), 30.0, "both run")
    image = office.cluster.files.files["/files/shop.root.raw"].inode
    office.restore("r3", backup, taken=taken)
    office.world.run_for(90.0)
    assert {"web", "shop"} <= office.running()
    for node in office.cluster.hosts:
        assert office.files(node)["web.yaml"] == TODAY
        assert office.files(node)["shop.yaml"] == SHOP
    assert office.files("r3")["web.conflict-r3.yaml"] == YESTERDAY
    assert office.cluster.files.files["/files/shop.root.raw"].inode == image


def test_a_backup_whose_files_are_written_anew_counts_and_todays_text_is_in_the_history(
    office: Office,
) -> None:
    """Plain `cp` leaves nothing by which it could be told from a person's edits."""
    backup = office.files("r3")
    office.world.run_for(90.0)
    office.save("r1", "web.yaml", TODAY)
    office.restore("r3", backup, taken=None)
    office.world.run_for(10.0)
    assert office.files("r1")["web.yaml"] == YESTERDAY
    assert TODAY in office.history()
