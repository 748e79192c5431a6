"""Whole nodes on the run's private libvirtd, and whole clusters.

A lab costs half a minute and a good part of the machine, so a process has one at a time, and tests that want
the same one share it, whichever file they are in. Each begins without VMs; one in which a test failed is not
used any more.
"""

from __future__ import annotations

import contextlib
import functools
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

cluster = sys.modules["vcl_lab_cluster"]
_fixtures = sys.modules["vcl_lab_fixtures"]
lab_node = _fixtures.load("vcl_lab_node", Path(__file__).with_name("node.py"))
watched = _fixtures.load("vcl_lab_watched", Path(__file__).with_name("watched.py"))
proofs = _fixtures.load("vcl_lab_proofs", Path(__file__).with_name("proofs.py"))
migrating = _fixtures.load("vcl_lab_migrating", Path(__file__).with_name("migrating.py"))
kind = _fixtures.kind
shipped_libvirtd = _fixtures.shipped_libvirtd


class Labs:
    """The lab that runs now, if any. `spoiled`: a test failed in it."""

    def __init__(self) -> None:
        self.spoiled = False
        self._settings: Any = None
        self._lab: Any = None
        self._open = contextlib.ExitStack()

    def want(self, settings: Any) -> Any:
        """One like that: the present one, or a new one in its place."""
        if self.spoiled or settings != self._settings:
            self.close()
            self._lab = self._open.enter_context(cluster.cluster_lab(settings))
            self._settings = settings
        return self._lab

    def close(self) -> None:
        """Raises LabFailed when its audit has told of anything."""
        self.spoiled, self._settings = False, None
        self._open.close()


_LABS = Labs()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "shipped: `node` has a libvirtd with a distribution's settings")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Tests of one lab in a row. With `--dist loadgroup` only those of `formed` are shared out, singly where
    their file does not say otherwise: each begins without VMs."""
    chosen = [item for item in items if kind(item) is not None]
    if not chosen:
        return
    for item in chosen:
        name = _fixtures.KINDS[kind(item)]
        if name != "formed":
            item.add_marker(pytest.mark.xdist_group(name))
    first = items.index(chosen[0])
    rest = [item for item in items if kind(item) is None]
    before = sum(1 for item in items[:first] if kind(item) is None)
    items[:] = [*rest[:before], *sorted(chosen, key=lambda item: kind(item) or 0), *rest[before:]]


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Again, up to three times, when the emulator has lost a page of a guest that was migrated
    (Proofs.slipped)."""
    made = pyfuncitem.funcargs.get("proof")
    if made is None:
        return None
    given = {name: pyfuncitem.funcargs[name] for name in pyfuncitem._fixtureinfo.argnames}
    for left in reversed(range(4)):
        try:
            pyfuncitem.obj(**given)
            break
        except Exception as failed:
            slipped = made.slipped() if left else []
            if not slipped:
                raise
            print(f"{slipped}: panicked or stood still after a migration under emulation: again; {failed}")
        made.begin_anew()
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Iterator[None]:
    report = yield
    if report.failed and kind(item) is not None:
        _LABS.spoiled = True
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Iterator[None]:
    """After the last file with tests in a lab it ends, before other tests need the machine."""
    result = yield
    if nextitem is None or (nextitem.path != item.path and kind(nextitem) is None):
        _LABS.close()
    return result


@pytest.fixture
def node(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Any]:
    """A node that is not started yet. For tests with the mark `shipped`, on a libvirtd as distributions ship
    it; for those with the mark `linux` with the small Linux as its guest."""
    guest = request.getfixturevalue("guest_image" if request.node.get_closest_marker("linux") else "counter")
    shipped = request.node.get_closest_marker("shipped") is not None
    libvirtd = request.getfixturevalue("shipped_libvirtd" if shipped else "private_libvirtd")
    libvirtd.start()
    with contextlib.ExitStack() as places:
        if shipped:
            tmp_path = places.enter_context(_open_to_qemu())
            guest = guest.copied(tmp_path)
        made = lab_node.LabNode(tmp_path, libvirtd, guest)
        try:
            yield made
        finally:
            made.close()
        cluster.no_traceback(tmp_path / "log")


@contextlib.contextmanager
def _open_to_qemu() -> Iterator[Path]:
    """A directory that every user may enter, as /var/lib is: those of pytest are root's alone."""
    with tempfile.TemporaryDirectory(prefix="vcl-node-", dir="/var/tmp") as made:
        Path(made).chmod(0o755)
        yield Path(made)


@pytest.fixture(scope="module")
def bare_lab() -> Iterator[Any]:
    """Three machines with libvirtd and a Ceph, without vcld."""
    lab = _LABS.want(cluster.LabSettings(vcld=False))
    yield lab
    lab.audit.check()
    lab.fault.heal()


@pytest.fixture(scope="module")
def formed(counter: Any, guest_image: Any) -> Iterator[Any]:
    """Three nodes and a Ceph of its own, as Proofs, as `begin_anew` leaves them. `VCLD_STOP_AT` is in
    /etc/vcl/stop-at of each, and a host that is switched off leaves /var/lib/vcl/off instead."""
    environment = {"VCLD_STOP_AT": "@/etc/vcl/stop-at"}
    config = {"timers": watched.TIMERS, "power": {"offCommand": ["touch", "/var/lib/vcl/off"]}}
    settings = cluster.LabSettings(config=config, environment=environment)
    made = proofs.Proofs(_LABS.want(settings), counter, guest_image)
    made.begin_anew()
    yield made
    made.lab.audit.check()


@pytest.fixture(scope="module")
def hyperconverged() -> Iterator[Any]:
    """Three nodes that run Ceph themselves, as Watched."""
    config = {"timers": watched.TIMERS}
    lab = _LABS.want(cluster.LabSettings(layout=cluster.Layout.HYPERCONVERGED, config=config))
    yield watched.Watched(lab)
    lab.audit.check()


@pytest.fixture
def proof(formed: Any) -> Iterator[Any]:
    """As `begin_anew` leaves it, also after a test that failed. The audit has looked before the test ends."""
    formed.begin_anew()
    begun = formed.lab.audit.seen("passes")
    yield formed
    formed.lab.audit.looked(since=begun)


@pytest.fixture
def patient(proof: Any) -> Iterator[Any]:
    """`proof` in which nobody is fenced, however slow the machine is."""
    proof.retime({**watched.TIMERS, "leaseSilent": watched.PATIENCE})
    proof.settle_by_rank()
    yield proof
    proof.retime(watched.TIMERS)


@pytest.fixture
def begun(proof: Any) -> Iterator[Any]:
    """`migrating.begin`, and its Cluster is taken away at the end."""
    yield functools.partial(migrating.begin, proof)
    proof.settle()
    proof.nodes["r1"].vcl("delete", "cluster", "cluster", "--no-wait", check=False)


@pytest.fixture
def stop_at(proof: Any) -> Iterator[Any]:
    """As master that node is killed before the next such step (`:STOP`: frozen); empty: it goes on."""

    def stop_at(node: str, step: str) -> None:
        file = proof.nodes[node].host.files / "etc/vcl/stop-at"
        file.write_text(f"migration:{step}\n" if step else "")

    yield stop_at
    for node in proof.nodes.values():
        stop_at(node.name, "")
        node.start_vcld()
