"""While a cluster is upgraded, nothing is stored that an older node would carry out in part."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from reconciler.ports.manifests import ApplyInput
from reconciler.resources import keys
from reconciler.resources.records import STORE_SCHEMA, SchemaRecord, dump
from reconciler.sim.store import MemoryStore
from reconciler.testing.manifests import ManifestWorld, vm

DISK = "disks: [{{name: a, size: 1Gi}}, {{name: b, size: 1Gi, {}}}]"
NEWER = {
    "tpm": "tpm: true",
    "os": "os: windows",
    "firmware": "firmware: uefi-secure",
    "hostDevices": "hostDevices: [{class: gpu}]",
    "disks[1].source.backup": DISK.format("source: {backup: {id: web/1}}"),
    "disks[1].source.clone.snapshot": DISK.format("source: {clone: {image: db.root, snapshot: s}}"),
}


@pytest.fixture
async def world():
    made = ManifestWorld(MemoryStore())
    await made.put(keys.SCHEMA, dump(SchemaRecord(version=2)))
    await made.start()
    await made.look()
    yield made
    await made.stop()


async def apply(world, line):
    sent = ApplyInput(name="web.yaml", content=vm("web", extra=f"  {line}\n"))
    return await world.service.apply([sent], dry_run=False)


@pytest.mark.parametrize("field", NEWER)
async def test_a_newer_field_is_refused_until_every_node_knows_it(world, field):
    (problem,) = (await apply(world, NEWER[field])).problems
    assert problem.startswith("web.yaml:8:")
    assert f"spec.{field}: a node runs an older vcld" in problem
    assert world.living() == []
    await world.put(keys.SCHEMA, dump(SchemaRecord(version=3)))
    await apply(world, NEWER[field])
    assert world.living() == ["web"]


@pytest.mark.parametrize(
    "line",
    ["tpm: false", "os: linux", "firmware: uefi", "hostDevices: []", DISK.format("replaces: default/web.c")],
)
async def test_what_an_older_node_does_alike_is_taken(world, line):
    await apply(world, line)
    assert world.living() == ["web"]


async def test_a_saved_file_waits_for_the_last_node_and_its_vm_stays_as_it_was(world):
    world.files["web.yaml"] = vm("web")
    await world.settle()
    before = world.record("web")
    text = world.files["web.yaml"] = vm("web", extra="  tpm: true\n")
    await world.settle()
    assert (world.record("web"), world.stored("web.yaml")) == (before, text)
    assert "a node runs an older vcld" in world.condition("web").message
    await world.put(keys.SCHEMA, dump(SchemaRecord(version=3)))
    await world.settle()
    assert world.record("web").spec["tpm"] is True
    assert world.condition("web") is None


def test_a_vm_gets_no_field_or_choice_without_a_thought_for_older_nodes():
    def words(schema):
        inner = [*schema.get("properties", {}).values(), *([schema["items"]] if "items" in schema else [])]
        return 1 + len(schema.get("enum", ())) + sum(map(words, inner))

    schema = json.loads((Path(__file__).parents[3] / "schemas/virtualmachine.json").read_text())
    assert (STORE_SCHEMA, words(schema)) == (3, 131), "raise STORE_SCHEMA, and name it in newer_fields.py"
