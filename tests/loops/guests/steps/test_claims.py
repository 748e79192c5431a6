"""A claim is written only over the one that was decided on."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.loops.guests.steps.claims import claim_revision
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError
from reconciler.resources.records import Claim
from reconciler.sim.site.desk import Desk


async def test_one_that_has_changed_since_is_not_written_over() -> None:
    desk, before = Desk(), Claim(node="r1", uid="u")
    await desk.start()
    await desk.put({keys.claim("web"): before})
    context: Any = SimpleNamespace(views=desk.views)
    job: Any = SimpleNamespace(name="web", view=SimpleNamespace(claim=before))
    assert claim_revision(context, job) == desk.cache.revision
    await desk.put({keys.claim("web"): Claim(node="r2", uid="u")})
    with pytest.raises(ConflictError, match="changed while it was worked on"):
        claim_revision(context, job)
