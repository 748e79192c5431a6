"""People mend what they have written wrongly."""

from __future__ import annotations

from random import Random

import pytest

from reconciler.sim.people.answers import Answers
from reconciler.sim.scenarios.writing import virtual_machine
from reconciler.sim.world import World
from tests.sim.site.site import Site

pytestmark = pytest.mark.slow


def test_a_vm_that_names_the_image_of_another_gets_its_own() -> None:
    with World(seed=3) as world:
        site, saved = Site(world).started(), []
        site.cluster.save("r1", "copy.yaml", virtual_machine("copy", disk="1Gi", image="web.root"))
        world.run_for(10.0)
        answers = Answers(site.cluster, Random(0), lambda *words: saved.append(words), choose=True)
        answers.give("web")
        answers.give("copy")
        assert saved == [("copy", {})]
