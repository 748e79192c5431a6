"""The guest's image: what is in it, and that it is not built twice."""

from __future__ import annotations

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

builder: Any = sys.modules["vcl_guest_builder"]


@pytest.mark.libvirt
def test_an_image_has_all_that_the_guest_needs(guest_image: Any, tmp_path: Path) -> None:
    archive = Path(guest_image.initrd).read_bytes()
    done = subprocess.run(
        [builder._busybox(), "cpio", "-i", "-d"],
        input=archive,
        cwd=tmp_path,
        capture_output=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    for path in ("init", "bin/busybox", "sbin/shutdown", "etc/udhcpc", "usr/sbin/qemu-ga", "modules/order"):
        assert (tmp_path / path).is_file(), path
    order = (tmp_path / "modules/order").read_text().split()
    assert order.index("failover.ko") < order.index("net_failover.ko") < order.index("virtio_net.ko")
    assert {f"modules/{name}" for name in order} <= {
        f"modules/{p.name}" for p in (tmp_path / "modules").iterdir()
    }


@pytest.mark.libvirt
def test_it_is_built_again_only_when_its_recipe_changes(guest_image: Any) -> None:
    initrd = Path(guest_image.initrd)
    before = initrd.stat().st_mtime_ns
    builder.build(initrd.parent, initrd.parent / "cache")
    assert initrd.stat().st_mtime_ns == before


def test_what_is_missing_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(builder.BuildFailed, match="install busybox-static"):
        builder.build(tmp_path / "out", tmp_path / "cache")


def test_the_archive_pads_and_ends_as_the_kernel_wants_it() -> None:
    archive = builder.cpio([builder.Entry(path="a", data=b"abc")])
    assert archive.startswith(b"070701")
    assert len(archive) % 4 == 0
    assert b"TRAILER!!!\0" in archive
    assert b"abc\0" in archive


def test_without_a_compiler_there_is_no_guest_that_only_counts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert sys.modules["vcl_lab_counter"].build(tmp_path / "out") is None


@pytest.mark.libvirt
def test_builds_that_begin_at_once_fetch_the_packages_once(
    guest_image: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A second fetch would take them away from under the first build."""
    parts, fetched = builder._ingredients(Path(guest_image.initrd).parent / "cache"), []
    monkeypatch.setattr(builder, "_ingredients", lambda cache: fetched.append(cache) or parts)
    with ThreadPoolExecutor() as workers:
        list(workers.map(builder.build, [tmp_path] * 3, [tmp_path / "cache"] * 3))
    assert len(fetched) == 1


def test_a_download_that_hangs_is_given_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "apt-get").write_text("#!/bin/sh\nexec /bin/sleep 30\n")
    (tmp_path / "apt-get").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(builder, "PATIENCE", 0.1)
    with pytest.raises(builder.BuildFailed, match=r"look at the network: apt-get download: not done in 0\.1"):
        builder._download(tmp_path, ["qemu-guest-agent"])
