"""The backends of a node's pools, while their manifests are edited."""

from types import SimpleNamespace

from reconciler.loops.host.pools import Pools
from reconciler.resources.errors import InvalidInput


class Backend:
    closed = False

    def __init__(self, name, spec):
        if spec == "unusable":
            raise InvalidInput("it needs the Python bindings of Ceph")

    def close(self):
        self.closed = True


def test_a_pool_works_again_when_an_edit_that_this_node_cannot_serve_is_taken_back():
    specs = {"fast": "good"}
    pools = Pools(SimpleNamespace(specs=lambda kind: specs), Backend, {})
    first = pools.all()["fast"]
    specs["fast"] = "unusable"
    assert pools.all() == {}
    assert "bindings" in pools.errors["fast"]
    assert first.closed
    specs["fast"] = "good"
    assert not pools.all()["fast"].closed
