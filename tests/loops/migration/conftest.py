"""The cluster that the tests of migrations begin with."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.sim.world import World
from tests.loops.migration.lab import Lab


@pytest.fixture
def lab() -> Iterator[Lab]:
    with World(seed=11) as world:
        yield Lab(world)
