"""A VM has one TPM for life, whichever node it runs on."""

from collections.abc import Iterator

import pytest

from reconciler.resources import keys
from reconciler.resources.records import Claim, ClaimPhase, load
from reconciler.sim.fencer import SimBlocklist, SimCephFencer
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.verbs import ask_to_migrate
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.manifests import parse
from tests.loops.people import ROOT, domain, pool, vm


@pytest.fixture
def cluster() -> Iterator[SimCluster]:
    with World(seed=5) as world:
        fencers = (SimCephFencer(SimBlocklist(fsid="ceph", now=lambda: world.now)),)
        made = SimCluster(world, ("r1", "r2", "r3"), parse, fencers=lambda ports: fencers)
        made.found()
        world.power_on()
        world.run_for(20.0)
        yield made


def host_of(cluster: SimCluster, name: str) -> str:
    """Where it runs; empty when it does not."""
    key = keys.claim(name)
    found = cluster.world.storage.cluster.get([key]).get(key)
    claim = load(Claim, found.value) if found is not None else None
    return claim.node or "" if claim is not None and claim.phase is ClaimPhase.RUNNING else ""


def runs(cluster: SimCluster, name: str, *, not_on: str = "") -> str:
    cluster.world.run_until(lambda: host_of(cluster, name) not in ("", not_on), 120.0, f"{name} runs")
    cluster.world.run_for(5.0)
    return host_of(cluster, name)


def remembered(cluster: SimCluster, node: str) -> tuple[bytes, bytes]:
    """Of the only TPM on the node: when it was made, and how often its guest has started."""
    (files,) = cluster.hosts[node].tpms.values()
    return files["made"], files["starts"]


def test_it_comes_along_when_the_host_dies(cluster: SimCluster) -> None:
    cluster.save("r1", "desk.yaml", vm("desk", tpm="true").encode())
    first = runs(cluster, "desk")
    made, starts = remembered(cluster, first)
    assert starts == b"1"
    cluster.world.node(first).power_off()
    second = runs(cluster, "desk", not_on=first)
    assert remembered(cluster, second) == (made, b"2")


@pytest.mark.parametrize(
    ("answer", "starts"),
    [
        ("image: desk.root", b"2"),
        ("replaces: files/desk.root, source: {clone: {image: desk.root}}", b"2"),
        ("replaces: files/desk.root", b"1"),
    ],
)
def test_it_comes_along_when_the_vm_is_renamed_and_keeps_its_disk(cluster, answer, starts):
    cluster.save("r1", "files.yaml", pool("files", "/files").encode())
    cluster.save("r1", "desk.yaml", vm("desk", ROOT, tpm="true", nodeSelector="{node: r1}").encode())
    runs(cluster, "desk")
    renamed = vm("office", f"{ROOT[:-1]}, {answer}}}", tpm="true", nodeSelector="{node: r2}")
    cluster.save("r1", "desk.yaml", renamed.encode())
    assert remembered(cluster, runs(cluster, "office"))[1] == starts


@pytest.mark.parametrize(("disk", "starts"), [("/dev/vg/desk", b"2"), ("/dev/vg/other", b"1")])
def test_or_that_of_its_domain_xml(cluster, disk, starts):
    for name, path, node in (("desk", "/dev/vg/desk", "r1"), ("office", disk, "r2")):
        text = vm(name, tpm="true", domainXML=domain(path), nodeSelector=f"{{node: {node}}}")
        cluster.save("r1", "desk.yaml", text.encode())
        assert runs(cluster, name) == node
    assert remembered(cluster, "r2")[1] == starts


def test_the_copy_on_a_host_where_it_ran_before_is_not_taken_for_the_newest(cluster: SimCluster) -> None:
    def run_on(node: str) -> None:
        where = f"{{node: {node}}}"
        cluster.save("r1", "desk.yaml", vm("desk", tpm="true", runStrategy="Halted").encode())
        cluster.world.run_until(lambda: not host_of(cluster, "desk"), 60.0, "it is off")
        cluster.save("r1", "desk.yaml", vm("desk", tpm="true", nodeSelector=where).encode())
        assert runs(cluster, "desk") == node

    run_on("r1")
    run_on("r2")
    run_on("r1")
    assert remembered(cluster, "r1")[1] == b"3"


def migrated(cluster, to):
    ask_to_migrate(cluster, "r1", "desk", to)
    cluster.world.run_until(lambda: host_of(cluster, "desk") == to)


def edited(cluster, **spec):
    cluster.save("r1", "desk.yaml", vm("desk", **spec).encode())
    cluster.world.run_for(10.0)


def learns(cluster, node):
    (uid,) = tpms = cluster.hosts[node].tpms
    tpms[uid] = {**tpms[uid], "key": b"secret"}


def knows(cluster):
    (files,) = cluster.hosts[runs(cluster, "desk")].tpms.values()
    return files.get("key") == b"secret"


@pytest.mark.parametrize("together", [False, True], ids=["while it runs", "with its stop"])
def test_a_guest_without_one_does_not_bring_back_what_an_earlier_host_has_left(cluster, together):
    edited(cluster, tpm="true", nodeSelector="{node: r1}")
    edited(cluster, tpm="true")
    migrated(cluster, "r2")
    cluster.world.run_for(5.0)
    learns(cluster, "r2")
    edited(cluster, runStrategy="Halted")
    edited(cluster, nodeSelector="{node: r2}")
    edited(cluster)
    migrated(cluster, "r1")
    if not together:
        edited(cluster, tpm="true")
    edited(cluster, tpm="true", runStrategy="Halted")
    edited(cluster, tpm="true")
    assert knows(cluster)


def test_it_is_copied_while_the_guest_has_it_whatever_its_manifest_says_by_then(cluster):
    edited(cluster, tpm="true", nodeSelector="{node: r1}")
    edited(cluster)
    migrated(cluster, "r2")
    cluster.world.run_for(5.0)
    learns(cluster, "r2")
    edited(cluster, runStrategy="Halted")
    edited(cluster, tpm="true")
    assert knows(cluster)


def test_a_new_daemon_copies_that_of_a_guest_which_has_ended_meanwhile(cluster):
    edited(cluster, tpm="true", nodeSelector="{node: r1}")
    edited(cluster)
    cluster.world.node("r1").kill()
    by_hand.destroy(cluster, "desk")
    learns(cluster, "r1")
    cluster.world.node("r1").start()
    edited(cluster, runStrategy="Halted")
    edited(cluster, tpm="true")
    assert knows(cluster)
