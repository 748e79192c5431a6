"""Each rule about what the store may accept is found broken when it is. The tests play the nodes."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.resources import keys
from reconciler.resources.records import Claim, ClaimMigration, DiskClaim, Epoch, Session, dump
from reconciler.resources.transactions import Compare, Put, Txn
from reconciler.sim.scenarios.invariants import InvariantBroken, Invariants
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.manifests import parse

EPOCH, R1, R2 = keys.EPOCH, keys.session("r1"), keys.session("r2")
CLAIM, IMAGE = keys.claim("web"), keys.disk("one")
ALL = (EPOCH, R1, R2)

ON_R1, ON_R2 = Claim(node="r1"), Claim(node="r2")
MOVING = Claim(node="r1", migration=ClaimMigration(id="m", source="r1", target="r2"))
FIRST = Epoch(epoch=1, holder="r1")
SESSION = Session(session=1, boot_id="b", machine_id="m", started="")
OF_WEB, OF_DB = DiskClaim(node="r1", vm="web", uid="u1"), DiskClaim(node="r1", vm="db", uid="u2")


class Audited:
    def __init__(self, world: World) -> None:
        self.store = world.storage.cluster
        self.cluster = SimCluster(world, ("r1", "r2"), parse)
        self.audit = Invariants(self.cluster)

    def write(self, key: str, record: object, compared: tuple[str, ...] = ALL) -> None:
        """None deletes. The audit looks afterwards."""
        now = {item.key: item.revision for item in self.store.list("").items}
        compares = tuple(Compare(key=each, revision=now.get(each, 0)) for each in compared)
        change = {"deletes": (key,)} if record is None else {"puts": (Put(key=key, value=dump(record)),)}
        self.store.apply(Txn(id=str(self.store.revision), compares=compares, **change))
        self.audit.check()


@pytest.fixture
def store() -> Iterator[Audited]:
    with World(seed=3) as world:
        yield Audited(world)


@pytest.mark.parametrize(
    ("key", "before", "then", "compared", "found"),
    [
        (EPOCH, FIRST, Epoch(epoch=3, holder="r2"), ALL, "epoch 3 of r2 follows epoch 1"),
        (EPOCH, FIRST, Epoch(epoch=2, holder="r2"), (), "epoch 2 of r2 follows epoch 1"),
        (EPOCH, FIRST, Epoch(epoch=1, holder="r2"), ALL, "r1 acted with epoch 1, which r2 took"),
        (R1, SESSION, SESSION, ALL, "went from 1 to 1"),
        (keys.binding("web"), None, None, (R1,), "does not compare the epoch"),
        (CLAIM, MOVING, ON_R1, (R1,), "does not compare the epoch"),
        (CLAIM, ON_R1, ON_R1, (EPOCH, R2), "written for r1 without comparing its session"),
        (CLAIM, ON_R1, ON_R2, ALL, "went from r1 to r2 without being emptied"),
        (IMAGE, OF_WEB, OF_DB, ALL, "went from web to db without being emptied"),
    ],
)
def test_a_write_against_a_rule_is_found(store, key, before, then, compared, found) -> None:
    store.write(key, before)
    with pytest.raises(InvariantBroken, match=found):
        store.write(key, then, compared)


def test_a_claim_and_an_image_go_on_by_being_emptied_and_a_claim_by_its_migration(store) -> None:
    for claim in (ON_R2, Claim(), MOVING, ON_R2):
        store.write(CLAIM, claim)
    for holder in (OF_WEB, None, OF_DB):
        store.write(IMAGE, holder)
    assert store.store.get([CLAIM, IMAGE]).keys() == {CLAIM, IMAGE}


def test_a_manifest_that_goes_without_its_text_being_kept_is_found(store) -> None:
    key = keys.manifest("web.yaml")
    store.cluster.save("r1", "web.yaml", b"# web")
    store.store.apply(Txn(id="saved", puts=(Put(key=key, value=b"# web"),)))
    store.audit.check()
    with pytest.raises(InvariantBroken, match="its text is not kept"):
        store.write(key, None)


def test_two_nodes_that_act_with_one_epoch_are_found(store) -> None:
    store.cluster.masters = lambda: {"r1": 1, "r2": 1}
    with pytest.raises(InvariantBroken, match="r1 and r2 are both master with epoch 1"):
        store.audit.check()
