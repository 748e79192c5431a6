"""The audit of manifests: what it takes for a lost edit, and what it lets pass. The tests play the store."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from reconciler.loops.manifests.reader import digest
from reconciler.resources import keys
from reconciler.resources.texts import Replaced, pack
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.scenarios.invariants import PATIENCE, Ancestry
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.manifests import parse

PATH = "web.yaml"
FIRST, SECOND = b"# first", b"# second"


@pytest.fixture
def cluster() -> Iterator[SimCluster]:
    with World(seed=3) as world:
        yield SimCluster(world, ("r1", "r2"), parse)


@pytest.fixture
def audit(cluster: SimCluster) -> Ancestry:
    """Somebody on r1 has saved one text, and then another."""
    audit = Ancestry(cluster)
    for text in (FIRST, SECOND):
        cluster.save("r1", PATH, text)
        audit.stored(PATH, text)
    assert audit.broken == []
    return audit


def test_an_edit_by_somebody_who_had_not_seen_the_last_one_is_found(cluster, audit) -> None:
    cluster.save("r2", PATH, b"# third")
    audit.stored(PATH, b"# third")
    assert audit.broken == ["web.yaml: '# second' was replaced by '# third', whose author had not seen it"]


def test_a_deletion_that_nobody_made_is_found(audit) -> None:
    audit.stored(PATH, None)
    assert audit.broken == ["web.yaml: '# second' was deleted, and nobody who had it removed it"]


@pytest.mark.parametrize(("on", "after", "found"), [("r1", 0, 0), ("r2", 0, 1), ("r1", PATIENCE, 1)])
def test_a_file_that_vcl_delete_removed_may_leave_the_store_much_later(cluster, audit, on, after, found):
    """Its host may be fenced for long. What goes on another host, or after the command, is not excused."""
    audit.deleted(on, PATH)
    cluster.world.run_for(after)
    del cluster.hosts["r1"].directory.files[PATH]
    audit.look()
    cluster.world.run_for(2 * PATIENCE)
    audit.stored(PATH, None)
    assert len(audit.broken) == found


def test_a_saved_text_that_is_nowhere_is_found(cluster, audit) -> None:
    cluster.save("r2", PATH, b"# third")
    assert audit.lost() == ()
    del cluster.hosts["r2"].directory.files[PATH]
    assert audit.lost() == ("web.yaml as saved on r2 ('# third') is nowhere",)


@pytest.mark.parametrize("by_git", [False, True])
def test_the_old_copy_of_a_backup_must_not_win_unless_git_saves_that_text_anew(
    cluster, audit, by_git: bool
) -> None:
    kept = pack(Replaced(digest=digest(FIRST), size=len(FIRST), node="r1", time=""), FIRST)
    cluster.world.storage.cluster.apply(Txn(id="kept", puts=(Put(key=keys.text(PATH, 1), value=kept),)))
    audit.put_back("r1", {PATH: FIRST}, {PATH: SECOND})
    if by_git:
        audit.follows({PATH: FIRST}, {PATH: SECOND})
    audit.stored(PATH, FIRST)
    assert audit.broken == ([] if by_git else ["web.yaml: '# second' was replaced by the old copy '# first'"])


def test_an_old_copy_that_has_left_the_history_is_an_edit_when_it_is_put_back_again(cluster, audit):
    kept = pack(Replaced(digest=digest(FIRST), size=len(FIRST), node="r1", time=""), FIRST)
    store = cluster.world.storage.cluster
    store.apply(Txn(id="kept", puts=(Put(key=keys.text(PATH, 1), value=kept),)))
    audit.put_back("r1", {PATH: FIRST}, {PATH: SECOND})
    store.apply(Txn(id="fifty more", deletes=(keys.text(PATH, 1),)))
    audit.put_back("r1", {PATH: FIRST}, {PATH: SECOND})
    audit.stored(PATH, FIRST)
    assert audit.broken == []


def test_the_end_of_a_rebase_has_seen_the_text_that_it_writes_over(audit) -> None:
    audit.follows({PATH: FIRST}, {PATH: SECOND})
    audit.stored(PATH, FIRST)
    assert audit.broken == []


def test_after_an_older_store_only_texts_that_were_there_count_by_their_times(cluster, audit) -> None:
    audit.begin_anew({PATH: b"# of the older store"})
    audit.stored(PATH, SECOND)
    audit.accepted({PATH: FIRST})
    audit.stored(PATH, FIRST)
    assert (audit.broken, audit.stores) == ([], 2)
    audit.stored(PATH, b"# of nobody")
    assert len(audit.broken) == 1


@pytest.mark.parametrize("put_back", [False, True])
def test_so_does_what_a_command_writes_on_a_node_that_has_not_compared_yet(cluster, audit, put_back) -> None:
    if put_back:
        audit.begin_anew({PATH: SECOND})
    cluster.hosts["r2"].directory.save(PATH, b"# applied")
    audit.stored(PATH, b"# applied")
    assert len(audit.broken) == (0 if put_back else 1)
