"""The audit of purges has teeth: it finds a vcl that spares no image."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.loops.disks import purge
from reconciler.sim.scenarios.invariants import InvariantBroken, Invariants
from reconciler.sim.world import World
from tests.loops.people import People, vm

DATA, FILE = "{name: root, size: 1Gi, pool: files, image: data}", "/files/data.raw"


@pytest.fixture
def people(monkeypatch) -> Iterator[People]:
    """`old` has had its image made, and runs."""
    monkeypatch.setattr(purge, "spared", lambda *given, made: "")
    with World(seed=3) as world:
        people = People(world)
        files = Invariants(people.cluster).files
        people.save("old", vm("old", DATA))
        people.runs("old", FILE)
        for name in ("old", "next"):
            files.deleted("r1", f"{name}.yaml")  # the audit of manifests is told what people are about to do
        yield people


def test_a_vm_may_take_its_own_image_along(people: People) -> None:
    people.delete("old")
    assert people.files.trashed == ["/files/.trash/data.raw.1"]


def test_the_purge_of_an_image_that_the_vm_has_only_used_is_found(people: People) -> None:
    people.delete("old", purge=False)
    people.save("next", vm("next", DATA))
    people.runs("next", FILE)
    with pytest.raises(InvariantBroken, match=r"files/data is purged with .*, which has not had it made"):
        people.delete("next")


def test_the_purge_of_an_image_that_another_vm_names_is_found(people: People) -> None:
    people.save("next", vm("next", DATA, runStrategy="Halted"))
    with pytest.raises(InvariantBroken, match=r"files/data is purged with .*, and is a disk of "):
        people.delete("old")
