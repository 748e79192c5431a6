"""What single images' snapshots amount to: only what was finished is a snapshot of the VM."""

from reconciler.planning.snapshots.gathering import SnapshotDisk, VmImage, gather
from reconciler.resources.snapshots import ImageSnapshot, Level, SnapshotNote

ROOT = VmImage(disk="root", pool="ceph", image="web.root")
DATA = VmImage(disk="data", pool="ceph", image="web.data")


def part(name: str, note: str = "") -> ImageSnapshot:
    return ImageSnapshot(name=name, path=f"rbd:vms/x@{name}", size=1 << 20, note=note)


def note(taken: str, **disks: str) -> SnapshotNote:
    return SnapshotNote(vm="web", uid="u", taken=taken, level=Level.CRASH, reason="no agent", disks=disks)


def test_the_oldest_comes_first_whatever_its_name() -> None:
    notes = {"1": note("2026-12-01T00:00:00Z"), "2": note("2026-12-02T00:00:00Z")}
    found = gather([(ROOT, [part("a", "2"), part("b", "1")])], notes)
    assert [each.name for each in found.whole] == ["b", "a"]
    assert found.whole[0].disks == (
        SnapshotDisk(name="root", image="ceph/web.root", size=1 << 20, path="rbd:vms/x@b"),
    )


def test_what_has_no_note_was_broken_off() -> None:
    found = gather([(ROOT, [part("a"), part("b", "not ours")]), (DATA, [part("a")])], {})
    assert found.whole == ()
    assert found.broken == ("a", "b")


def test_one_note_is_enough_since_it_comes_after_all_snapshots() -> None:
    notes = {"1": note("2026-12-01T00:00:00Z", root="ceph/web.root", data="ceph/web.data")}
    (found,) = gather([(ROOT, [part("a", "1")]), (DATA, [part("a")])], notes).whole
    assert [disk.name for disk in found.disks] == ["root", "data"]
    assert found.missing == ()


def test_a_disk_that_the_vm_has_no_more_is_named() -> None:
    notes = {"1": note("2026-12-01T00:00:00Z", root="ceph/web.root", data="ceph/old.data")}
    (found,) = gather([(ROOT, [part("a", "1")]), (DATA, [])], notes).whole
    assert found.missing == ("data",)


def test_an_image_is_the_same_when_its_pool_has_another_name() -> None:
    notes = {"1": note("2026-12-01T00:00:00Z", root="old/web.root", data="old/web.data")}
    (found,) = gather([(ROOT, [part("a", "1")]), (DATA, [part("a", "1")])], notes).whole
    assert found.missing == ()


def test_but_not_one_of_that_name_whose_snapshot_is_another() -> None:
    notes = {"1": note("2026-12-01T00:00:00Z", root="old/web.root", data="old/web.data")}
    (found,) = gather([(ROOT, [part("a", "1")]), (DATA, [part("a", "2")])], notes).whole
    assert found.missing == ("data",)


def test_nor_does_one_image_stand_for_two_of_its_name() -> None:
    notes = {"1": note("2026-12-01T00:00:00Z", first="ceph/web.data", data="other/web.data")}
    (found,) = gather([(DATA, [part("a", "1")])], notes).whole
    assert found.missing == ("data",)
