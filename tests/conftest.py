"""What all tests share. The fixtures come from tests/lab/fixtures.py; nothing starts before a test asks."""

from __future__ import annotations

import gc
import importlib.util
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

# A run in the background inherits an ignored SIGINT, and so would every program that a test interrupts.
signal.signal(signal.SIGINT, signal.default_int_handler)

pytest.register_assert_rewrite("reconciler.testing")

# How long an example takes is the machine's affair, not the test's.
settings.register_profile("vcl", settings(), deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("vcl")

_SOURCE = Path(__file__).parent / "lab" / "fixtures.py"
_spec = importlib.util.spec_from_file_location("vcl_lab_fixtures", _SOURCE)
assert _spec is not None
assert _spec.loader is not None
_fixtures = importlib.util.module_from_spec(_spec)
sys.modules["vcl_lab_fixtures"] = _fixtures
_spec.loader.exec_module(_fixtures)

private_libvirtd = _fixtures.private_libvirtd
guest_image = _fixtures.guest_image
chromium = _fixtures.browser.chromium
visit = _fixtures.browser.visit
counter = _fixtures.counter
private_ceph = _fixtures.private_ceph


@pytest.fixture
def free_port() -> Iterator[int]:
    from reconciler.testing.tcp_ports import reserved_port  # after register_assert_rewrite

    with reserved_port() as port:
        yield port


@pytest.fixture
def without_ceph(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """The processes that the test starts cannot load Ceph's bindings."""
    place = tmp_path_factory.mktemp("without-ceph")
    for name in ("rados", "rbd"):
        (place / f"{name}.py").write_text(f"raise ImportError('lib{name}.so is not there')\n")
    monkeypatch.setenv("PYTHONPATH", str(place), prepend=":")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "linux: the guests of `node` and `vm` do more than count")
    if _fixtures.cluster.runs.begin():
        config.add_cleanup(_fixtures.cluster.runs.end)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """For `--dist loadgroup`: tests that share a Ceph or a libvirtd are in one process, and such long rows
    begin first."""
    for item in items:
        if _fixtures.kind(item) is None and (name := _fixtures.shared(item)):
            item.add_marker(pytest.mark.xdist_group(name))
    items.sort(key=lambda item: _fixtures.shared(item) == "")


def pytest_collection_finish() -> None:
    """Thousands of tests and their modules stay to the end: the collector need not walk them."""
    gc.freeze()
