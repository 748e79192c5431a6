"""A template is not changed under clones in other pools, neither by the records that there are, nor when an
older store was put back that knows nothing of them (SAFETY rules 23 and 24)."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.resources.kinds import Kind
from reconciler.sim.scenarios.verbs import ask_where_it_is
from reconciler.sim.world import World
from tests.loops.disks.test_accidents import IMAGE
from tests.loops.people import ROOT, People, pool, vm

pytestmark = pytest.mark.slow


class Templates(People):
    """`golden` is off, and has a snapshot `s`."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self.save("golden", vm("golden", ROOT))
        self.runs("golden", "/files/golden.root.raw")
        self.save("golden", vm("golden", ROOT, runStrategy="Halted"), wait=10.0)
        ask_where_it_is(self.cluster, "r1", "golden", "create", lambda at: at.snapshots.take("golden", "s"))
        world.run_for(10.0)
        self.inode = self.files.get("/files/golden.root.raw").inode

    def clone(self, where: str, **more: str) -> None:
        """A VM that is built on it, and off by now."""
        self.save("image", IMAGE)
        disk = f"{{name: root, pool: {where}, format: qcow2, source: {{image: golden}}}}"
        self.save("clone", vm("clone", disk, **more))
        self.runs("clone", f"/{where}/clone.root.qcow2")
        self.save("clone", vm("clone", disk, runStrategy="Halted", **more), wait=10.0)

    def roll_back(self) -> str:
        """What is said of it."""
        begun = self.world.now
        ask_where_it_is(
            self.cluster, "r1", "golden", "rollback", lambda at: at.snapshots.roll_back("golden", "s")
        )
        self.world.run_for(10.0)
        return "".join(line.text for line in self.world.log.lines if line.at >= begun)


@pytest.fixture
def people() -> Iterator[Templates]:
    with World(seed=3) as world:
        yield Templates(world)


@pytest.mark.parametrize("known", [True, False], ids=["in the records", "an older store was put back"])
def test_a_template_is_neither_rolled_back_nor_put_aside_under_a_clone_in_another_pool(
    people: Templates, known: bool
) -> None:
    people.save("other", pool("other", "/other"))
    backup = people.world.storage.cluster.backup()
    people.clone("other")
    if not known:
        people.put_back(backup)
    assert "would write to an image on which other/clone.root is built" in people.roll_back()
    people.delete("golden", kind=Kind.IMAGE)
    people.delete("golden")
    assert people.files.get("/files/golden.root.raw").inode == people.inode


def test_a_template_is_not_written_while_its_clone_is_in_a_directory_of_another_host(
    people: Templates,
) -> None:
    """Only that host can tell it, after an older store was put back."""
    nodes = "---\n".join(
        f"apiVersion: vcl/v1\nkind: Node\nmetadata: {{name: {name}, labels: {{at: {name}}}}}\nspec: {{}}\n"
        for name in people.cluster.hosts
    )
    people.save("nodes", nodes)
    people.save("local", pool("local", "/local", shared=False))
    backup = people.world.storage.cluster.backup()
    people.clone("local", nodeSelector="{at: r2}")
    people.put_back(backup)
    people.delete("golden", kind=Kind.IMAGE)
    people.save("golden", vm("golden", ROOT, nodeSelector="{at: r1}"))
    people.says("golden", "would write to an image on which local/clone.root is built")


@pytest.mark.parametrize("format", ["qcow2", "raw"])
def test_nothing_is_made_of_a_template_that_a_guest_on_an_unheard_host_may_write_to(
    people: Templates, format: str
) -> None:
    backup = people.world.storage.cluster.backup()
    people.save("golden", vm("golden", ROOT))
    people.runs("golden", "/files/golden.root.raw")
    home = people.home("golden")
    people.put_back(backup, but=home)
    people.save("image", IMAGE)
    people.save(
        "clone", vm("clone", f"{{name: root, pool: files, format: {format}, source: {{image: golden}}}}")
    )
    people.says("clone", f"a guest on {home}, not heard since, may write to")
    assert not [path for path in people.files.files if "clone" in path]
