"""A person who asked to be told is told by the real daemon."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.slow


CLUSTER = """\
apiVersion: vcl/v1
kind: Cluster
metadata: {{name: cluster}}
spec:
  notifications:
    - to: {{command: [/bin/sh, -c, "cat > {said}"]}}
"""


def test_the_first_message_arrives_soon_after_the_manifest(node: Any, tmp_path: Path) -> None:
    node.start()
    node.save("cluster", CLUSTER.format(said=tmp_path / "said"))
    node.until(lambda: (tmp_path / "said").exists() and "From now on" in (tmp_path / "said").read_text())
    node.save("cluster", CLUSTER.format(said="/no/such/directory/said"))
    node.until(lambda: "NotDelivered" in node.vcl("events", "cluster/cluster").stdout)
