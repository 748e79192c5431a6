"""What a healed cluster must not have any more."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.rebalancing import RebalanceScope
from reconciler.resources.records import DiskClaim, dump
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.guests.guests import ALL, Faults
from reconciler.sim.scenarios.leftovers import leftovers
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_migrate, ask_to_rebalance
from reconciler.sim.scenarios.writing import document
from reconciler.sim.world import World
from tests.sim.site.site import Site


@pytest.fixture
def site() -> Iterator[Site]:
    with World(seed=3) as world:
        site = Site(world).started()
        assert left(site) == []
        yield site


def left(site: Site) -> list[str]:
    return list(leftovers(site.cluster, site.cluster.loops(site.master()).views))


def test_a_host_that_is_fenced_until_it_is_back(site: Site) -> None:
    host = site.owner()
    site.vanish(host)
    assert site.failed_over_from(host)
    assert [each for each in left(site) if not each.startswith("for ")] == [
        f"{host} is still fenced",
        f"vm web is on {host}, which has not taken it over",
    ]
    site.awake(host)
    site.world.run_until(lambda: site.master() and not left(site), 60.0, "nothing is left")


def test_nodes_that_do_not_hear_each_other(site: Site) -> None:
    site.world.faults.do("cut r2 r3")
    site.world.run_for(10.0)
    assert left(site) == ["for r2, r3 is degraded", "for r3, r2 is degraded"]


def test_a_migration_that_is_open(site: Site) -> None:
    ask_to_migrate(site.cluster, "r1", "web")
    site.world.run_for(0.5)
    of_target, of_claim, of_record = left(site)
    assert of_target.endswith("which has not taken it over")
    assert of_claim == "vm web is still being migrated, or given a disk"
    assert of_record.startswith("the migration of vm web has not ended")


def test_a_rebalancing_that_goes_on(site: Site) -> None:
    spec = f"{{type: NodeAntiAffinity, vms: {{names: [web]}}, nodes: {{names: [{site.owner()}]}}}}"
    site.cluster.save("r1", "away.yaml", document("PlacementConstraint", "away", spec))
    site.world.run_for(3.0)
    ask_to_rebalance(site.cluster, "r1", RebalanceScope.REPAIR)
    site.world.run_for(0.5)
    assert left(site)[-1].startswith("the rebalancing has not ended")
    site.world.run_until(lambda: not left(site), 60.0, "nothing is left")


@pytest.mark.parametrize("verb", [Verb.RESTART, Verb.RESET])
def test_a_word_to_a_guest_until_it_is_obeyed(site: Site, verb: Verb) -> None:
    host = site.cluster.hosts[site.owner()]
    host.suffer(Faults(unavailable=(ALL,)))
    ask_of_vm(site.cluster, "r1", verb, "web")
    site.world.run_for(2.0)
    assert left(site) == ["vm web is still to be restarted, or reset"]
    host.suffer(Faults())
    site.world.run_until(lambda: not left(site), 60.0, "nothing is left")


def test_a_guest_whose_file_systems_stand_still(site: Site) -> None:
    (guest,) = site.cluster.guests(site.owner())
    site.cluster.put(site.owner(), replace(guest, frozen=True))
    assert left(site) == [f"the file systems of web on {site.owner()} stand still"]


@pytest.mark.parametrize("operation", [None, "import-1"])
def test_an_image_that_is_held_beside_all_claims(site: Site, operation: str | None) -> None:
    held = dump(DiskClaim(node="r2", vm="web", uid="", operation=operation))
    site.world.storage.cluster.apply(Txn(id="1", puts=(Put(key=keys.disk("other"), value=held),)))
    site.world.run_for(0.1)
    assert left(site) == [f"other is held for {operation or 'web'}, and no claim has it"]


def test_a_tpm_that_is_not_in_the_store_unless_no_manifest_is_about_its_guest(site: Site) -> None:
    host = site.owner()
    (guest,) = site.cluster.guests(host)
    site.cluster.put(host, replace(guest, name="unknown", tpm={"state": "a key"}))
    assert left(site) == []
    site.cluster.put(host, replace(guest, tpm={"state": "a key"}))
    assert left(site) == ["the store does not have what the TPM of web remembers"]
