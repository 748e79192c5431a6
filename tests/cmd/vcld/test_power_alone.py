"""Without a store, the order in which guests end is that of the files that a daemon takes for manifests."""

from __future__ import annotations

import json
import os
from pathlib import Path

from vcld.storeless.power_alone import machines_in


def write(path: Path, name: str, **spec: object) -> None:
    """As JSON, which is YAML too."""
    path.parent.mkdir(exist_ok=True)
    head = {"apiVersion": "vcl/v1", "kind": "VirtualMachine", "metadata": {"name": name}}
    path.write_text(json.dumps(head | {"spec": {"cpu": {"cores": 1}, "memory": "1Gi", **spec}}))


def test_each_kind_of_manifest_counts(tmp_path: Path) -> None:
    write(tmp_path / "db.yml", "db", priority=5)
    write(tmp_path / "shop/web.json", "web", startAfter=["db"])
    found = machines_in(tmp_path)
    assert (found.priorities, found.start_after) == ({"db": 5, "web": 0}, {"db": (), "web": ("db",)})


def test_copies_that_are_no_manifests_do_not(tmp_path: Path) -> None:
    write(tmp_path / "all.yaml", "db", priority=5)
    write(tmp_path / "db.conflict-node2.yaml", "db", priority=1)
    write(tmp_path / ".stversions/web.yaml", "web")
    assert machines_in(tmp_path).priorities == {"db": 5}


def test_what_cannot_be_read_is_told_and_holds_nothing_up(tmp_path: Path, caplog) -> None:
    os.mkfifo(tmp_path / "a.yaml")
    (tmp_path / "b.yaml").write_bytes(bytes(2 << 20))
    write(tmp_path / "db.yaml", "db", priority=5)
    assert machines_in(tmp_path).priorities == {"db": 5}
    assert "a.yaml is a FIFO" in caplog.text
    assert "b.yaml: the file is 2.0 MiB" in caplog.text


def test_a_directory_that_is_not_there_is_told(tmp_path: Path, caplog) -> None:
    assert machines_in(tmp_path / "nowhere").priorities == {}
    assert "create or mount it" in caplog.text
