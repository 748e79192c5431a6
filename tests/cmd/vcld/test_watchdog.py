"""What a daemon makes of a watchdog in its configuration."""

from __future__ import annotations

from vcld.config import config_from
from vcld.fencing import keeper_of

from reconciler.sim.clock import VirtualClock


def test_only_a_node_with_a_mesh_and_a_configured_watchdog_has_one() -> None:
    mesh = {"address": "10.0.0.1", "mesh": {}}
    assert keeper_of(config_from({"watchdog": {}}), VirtualClock()) is None
    assert keeper_of(config_from(mesh), VirtualClock()) is None
    assert keeper_of(config_from({**mesh, "watchdog": {"periodSeconds": 20}}), VirtualClock()) is not None
