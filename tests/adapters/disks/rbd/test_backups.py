"""Backups of RBD images on a real Ceph cluster restore byte for byte, whatever was done between them."""

from __future__ import annotations

import contextlib
import random
from typing import Any

import pytest
import rbd

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.making.meter import Effort
from reconciler.adapters.backups.vcl_restore import Backup, Plain, restore
from reconciler.adapters.disks.rbd import Clusters, Limits
from reconciler.adapters.disks.rbd.backups import restored_image, snapshot_source
from reconciler.adapters.disks.rbd.images import Images
from reconciler.resources.errors import ImageMissing, PoolUnavailable
from reconciler.resources.infrastructure import RbdPool
from reconciler.sim.backups import SimTarget
from reconciler.testing.backups import restored, subject

pytestmark = pytest.mark.ceph

MIB = 1 << 20
OSDS = (0, 1, 2)


@pytest.fixture
def images(pool: RbdPool, clusters: Clusters) -> Images:
    return Images(cluster=clusters.get(pool.conf, pool.user), pool=pool.pool, namespace=pool.namespace)


def live(opened: Any, chance: random.Random) -> None:
    """A day of an image's life."""
    for _ in range(chance.randrange(1, 6)):
        size = opened.size()
        at = chance.randrange(size)
        length = min(size - at, chance.choice((1, 512, 5000, 4096, 300_000, 5 * MIB)))
        match chance.randrange(7):
            case 0:
                opened.discard(at, length)
            case 1:
                opened.write_zeroes(at, length)
            case 2 if snaps := [snap["name"] for snap in opened.list_snaps()]:
                opened.rollback_to_snap(chance.choice(snaps))
            case 3:
                opened.resize(chance.randrange(MIB, 14 * MIB))
            case _:
                opened.write(chance.randbytes(length), at)


def test_a_full_backup_and_thirty_increments_are_equal_to_their_snapshots(
    images: Images, context: Any
) -> None:
    chance, target = random.Random(0), SimTarget()
    rbd.RBD().create(context, "a", 12 * MIB)
    expected: dict[str, bytes] = {}
    with rbd.Image(context, "a") as opened:
        opened.write(chance.randbytes(6 * MIB), 0)
        for day in range(31):
            opened.create_snap(f"day{day}")
            with snapshot_source(images, "a", f"day{day}") as source:
                made = back_up(target, subject(day), {"root": source})
                expected[made.id] = source.read(0, source.size)
            assert made.remark == ""
            for old, share in ((day - 1, 0.8), (day, 0.2)):
                if chance.random() < share:
                    with contextlib.suppress(rbd.ImageNotFound):
                        opened.remove_snap(f"day{old}")
            live(opened, chance)
    for id, data in expected.items():
        assert restored(target, id) == data


def test_a_clone_is_backed_up_with_its_templates_data_and_restored_over_another_image(
    images: Images, context: Any
) -> None:
    target = SimTarget()
    rbd.RBD().create(context, "template", 9 * MIB)
    with rbd.Image(context, "template") as opened:
        opened.write(b"template" * 9000, MIB)
        opened.create_snap("base")
        opened.protect_snap("base")
    rbd.RBD().clone(context, "template", "base", context, "clone")
    with rbd.Image(context, "clone") as opened:
        opened.write(b"clone" * 100, 5 * MIB)
        opened.create_snap("a")
        data = opened.read(0, 9 * MIB)
    with snapshot_source(images, "clone", "a") as source:
        made = back_up(target, subject(), {"root": source})
    rbd.RBD().create(context, "other", 9 * MIB)
    with rbd.Image(context, "other") as opened:
        opened.write(b"old" * MIB, 0)
    with restored_image(images, "other", fresh=False) as output:
        restore(Backup(target, f"backups/{made.id}.vcl", Plain()), "root", target, output)
    with rbd.Image(context, "other", read_only=True) as opened:
        assert opened.read(0, 9 * MIB) == data
    with rbd.Image(context, "clone") as opened:
        opened.remove_snap("a")


def test_a_small_change_is_read_and_stored_as_such(images: Images, context: Any) -> None:
    target = SimTarget()
    rbd.RBD().create(context, "a", 32 * MIB)
    with rbd.Image(context, "a") as opened:
        opened.write(random.randbytes(32 * MIB), 0)
        for name in ("first", "second"):
            opened.create_snap(name)
            with snapshot_source(images, "a", name) as source:
                made = back_up(target, subject(ord(name[0])), {"root": source})
            opened.write(random.randbytes(512), 9 * MIB + 512)
    assert made.read < 20 * 65536
    assert made.stored < 4096 + 100


def test_a_missing_snapshot_is_told(images: Images, context: Any) -> None:
    rbd.RBD().create(context, "a", MIB)
    for image, snapshot in (("a", "nowhen"), ("nothing", "now")):
        with (
            pytest.raises(ImageMissing, match=f"{image}@{snapshot}"),
            snapshot_source(images, image, snapshot),
        ):
            pass


def test_osds_that_stop_in_the_middle_end_the_backup_and_the_next_one_succeeds(
    pool: RbdPool, context: Any, ceph: Any
) -> None:
    hasty = Clusters(Limits(op=3, monitor=20)).get(pool.conf, pool.user)
    images, target = Images(cluster=hasty, pool=pool.pool, namespace=pool.namespace), SimTarget()
    rbd.RBD().create(context, "a", 40 * MIB)
    with rbd.Image(context, "a") as opened:
        opened.write(random.randbytes(40 * MIB), 0)
        opened.create_snap("now")
    with snapshot_source(images, "a", "now") as source:
        effort = Effort(threads=1, progress=lambda progress: ceph.freeze(*OSDS))
        with pytest.raises(PoolUnavailable, match=r"a@now.*Ceph does not answer"):
            back_up(target, subject(0), {"root": source}, effort=effort)
    ceph.thaw(*OSDS)
    assert not target.names("backups")
    with snapshot_source(images, "a", "now") as source:
        made = back_up(target, subject(1), {"root": source})
        assert restored(target, made.id) == source.read(0, source.size)
    hasty.close()


def test_the_progress_goes_on_where_a_disk_has_nothing_to_read(
    images: Images, context: Any, monkeypatch
) -> None:
    monkeypatch.setattr("reconciler.adapters.disks.rbd.backups._WINDOW", 16 * MIB)
    monkeypatch.setattr("reconciler.adapters.backups.making.meter._EVERY", 0.0)
    rbd.RBD().create(context, "a", 64 * MIB)
    target, told = SimTarget(), []
    with rbd.Image(context, "a") as opened:
        for day in range(2):
            opened.write(b"day%d" % day, 0)
            opened.create_snap(f"day{day}")
            told.clear()
            effort = Effort(progress=lambda progress: told.append(progress.done // MIB))
            with snapshot_source(images, "a", f"day{day}") as source:
                back_up(target, subject(day), {"root": source}, effort=effort)
            assert told == sorted(told)
            assert {32, 48, 64} <= set(told)
