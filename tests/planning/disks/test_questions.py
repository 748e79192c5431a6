"""No rename, default or edit puts a VM on a new image in place of one that it had: the person is asked."""

from dataclasses import replace

import pytest

from reconciler.planning.disks.places import placed_disk
from reconciler.planning.disks.preparing import DiskView, Make, Use, plan_disk
from reconciler.planning.disks.questions import Old, Past
from reconciler.resources.errors import DiskInQuestion, ImageMissing
from reconciler.resources.images import ImageInfo
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import VolumeRecord
from reconciler.resources.virtualmachine import Disk, DiskBus, DiskFormat, DiskSource

ROOT = Disk(name="root", size=2**30)
PLACE = DiskPlace(disk="root", pool="slow", image="web.root", identity="s/1", created="2026-01-01T00:00:00Z")


def image(identity):
    return ImageInfo(name="web.root", path="/p", identity=identity, size=2**30, format=DiskFormat.RAW)


def plan(past, *, info=None, name="web.root", disk=ROOT):
    """Of a disk that the manifest has in pool `fast`."""
    return plan_disk(DiskView(disk=disk, pool="fast", image=name, uid="u", info=info, past=past))


MOVED = Past(place=PLACE, still=image("s/1"))


def test_a_disk_in_another_pool_is_asked_about_while_its_old_image_is_there():
    with pytest.raises(DiskInQuestion, match=r"is slow/web\.root, and the manifest has it in fast/web\.root"):
        plan(MOVED)
    assert isinstance(plan(MOVED, disk=replace(ROOT, replaces="slow/web.root")), Make)


def test_another_cd_is_made_without_a_question_and_a_disk_in_place_of_one_is_not():
    first, other = (
        Disk(name="cd", bus=DiskBus.SATA, read_only=True, source=DiskSource(import_path=path))
        for path in ("/srv/one.iso", "/srv/two.iso")
    )
    place = replace(PLACE, disk="cd", pool="fast", image="web.cd", iso="/srv/one.iso")
    assert placed_disk("web", first, place).image == "web.cd"
    changed = placed_disk("web", other, place)
    assert changed.image not in (None, "web.cd")
    past = Past(place=place, still=image("s/1"))
    assert isinstance(plan(past, disk=changed, name=changed.image), Make)
    with pytest.raises(DiskInQuestion):
        plan(past, disk=ROOT, name="new")


@pytest.mark.parametrize("before", ["", "/srv/one.iso", "one"])
@pytest.mark.parametrize("source", [DiskSource(import_path="/srv/two.iso"), DiskSource(image="two")])
def test_a_cd_of_something_else_is_an_image_of_its_own(before, source):
    cd = Disk(name="cd", bus=DiskBus.SATA, read_only=True, source=source)
    place = replace(PLACE, disk="cd", image="one.iso", iso=before)
    assert placed_disk("web", cd, place).image.startswith("web.cd.")
    assert placed_disk("web", cd, replace(place, iso=cd.iso)).image == "one.iso"


def test_a_pool_that_does_not_answer_may_have_the_old_image():
    with pytest.raises(DiskInQuestion):
        plan(Past(place=PLACE, unknown="the pool does not answer"))


def test_an_old_image_that_is_gone_is_missing_wherever_the_manifest_looks():
    with pytest.raises(ImageMissing, match=r"neither slow/web\.root, which it was, nor fast/web\.root"):
        plan(Past(place=PLACE))


@pytest.mark.parametrize(
    ("found", "past", "name"),
    [
        ("s/1", MOVED, "web.root"),  # the pool has another name
        ("f/9", Past(place=PLACE), "web.root"),  # somebody moved the file, and said so
        ("f/9", MOVED, "restored"),  # another image was named outright
    ],
)
def test_an_image_that_is_meant_is_used(found, past, name):
    assert isinstance(plan(past, info=image(found), name=name), Use)


def test_of_two_images_of_one_name_the_person_says_which():
    with pytest.raises(DiskInQuestion, match=r"there is an image fast/web\.root too"):
        plan(MOVED, info=image("f/9"))


def test_making_that_was_cut_off_goes_on():
    assert isinstance(plan(Past(place=replace(PLACE, pool="fast", identity=""))), Make)


def test_a_first_disk_is_asked_about_when_its_data_may_be_elsewhere():
    past = Past(others=(Old(whose="its disk 'system' until now", pool="slow", image="web.system"),))
    with pytest.raises(DiskInQuestion, match=r"slow/web\.system \(its disk 'system' until now\)"):
        plan(past)
    assert isinstance(plan(past, disk=replace(ROOT, replaces="slow/web.system")), Make)


def test_a_purged_image_is_told_of_and_not_made_anew():
    stone = VolumeRecord(
        identity="f/1", uid="old", created="", trashed="2026-02-01T00:00:00Z", vm="old", restore="mv A B"
    )
    with pytest.raises(DiskInQuestion, match=r"went into the trash with VM 'old' on 2026-02-01.*mv A B"):
        plan(Past(volume=stone))
    assert isinstance(plan(Past(volume=stone), disk=replace(ROOT, replaces="fast/web.root")), Make)
    both = Past(volume=stone, others=(Old(whose="of the same name", pool="slow", image="web.root"),))
    with pytest.raises(DiskInQuestion, match=r"`replaces: slow/web\.root`"):
        plan(both, disk=replace(ROOT, replaces="fast/web.root"))
    assert isinstance(plan(both, disk=replace(ROOT, replaces="slow/web.root")), Make)
