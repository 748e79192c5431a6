"""Work on images that no VM runs on."""

from __future__ import annotations

from dataclasses import replace

import pytest

from reconciler.loops.disks.operations import ImageOperations
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError
from tests.loops.snapshots.one_node import OneNode


@pytest.fixture
async def node():
    made = OneNode().node
    await made.start()
    yield made
    await made.kill()


async def test_a_node_is_not_empty_while_one_is_under_way(node):
    async with ImageOperations(node.context, "rollback").holding("web", ["files/1"]):
        assert not await node.agent.empty()
    assert await node.agent.empty()


async def test_none_begins_while_the_node_may_be_saying_that_nothing_is_left_on_it(node):
    hold = ["this node alone has not reached the store"]
    operations = ImageOperations(replace(node.context, held=lambda: "".join(hold)), "rollback")
    with pytest.raises(ConflictError, match="may not do it now: this node alone"):
        async with operations.holding("web", ["files/1"]):
            pytest.fail("it has begun")
    hold.clear()
    async with operations.holding("web", ["files/1"]):
        assert node.views.exists(keys.disk("files/1"))
