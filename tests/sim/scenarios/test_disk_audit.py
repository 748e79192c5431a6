"""The audit of disks: a new image in place of one that a VM had. The tests play the store."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from reconciler.resources import keys
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import Pin, dump, load
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.scenarios.disk_audit import SPECS, DiskAudit

ROOT = DiskPlace(disk="root", pool="fast", image="first", identity="2")


class Store:
    """`web` has run with its disk `system` on ceph/old."""

    def __init__(self, *more: DiskPlace) -> None:
        had = (DiskPlace(disk="system", pool="ceph", image="old", identity="1"), *more)
        self.values = {keys.place("u1", each.disk): dump(each) for each in had}
        self.audit = DiskAudit(lambda prefix: {k: v for k, v in self.values.items() if k.startswith(prefix)})

    def begins(self, image: str, **more: str) -> list[str]:
        """To make that image for its only disk, which is called `root` by now. What the audit finds."""
        spec = {"disks": [{"name": "root", "pool": "ceph", "image": image, **more}]}
        metadata, source = {"name": "web", "uid": "u1"}, {"path": "web.yaml"}
        record = {"kind": "VirtualMachine", "metadata": metadata, "spec": spec, "source": source}
        put = Put(key=keys.place("u1", "root"), value=dump(DiskPlace(disk="root", pool="ceph", image=image)))
        self.values |= {f"{SPECS}web": json.dumps(record).encode(), put.key: put.value}
        self.audit.committed(Txn(id=image, puts=(put,)))
        return self.audit.broken

    def runs(self, *, without: bool) -> None:
        """`without`: the disk `root`."""
        key = keys.place("u1", "root")
        self.values[key] = dump(replace(load(DiskPlace, self.values[key]), left=without))
        pin = Pin(uid="u1", machine="q35", domain_uuid="u1")
        self.audit.committed(Txn(id="runs", puts=(Put(key=keys.pin("web"), value=dump(pin)),)))


def test_a_new_image_for_which_nobody_gave_the_old_one_up_is_found() -> None:
    assert Store().begins("new", replaces="ceph/other") == [
        "u1 gets the new image ceph/new, and had ceph/old"
    ]


def test_an_image_stays_given_up_when_what_replaces_it_is_replaced_before_it_is_finished() -> None:
    store = Store()
    assert store.begins("new", replaces="ceph/old") == []
    assert store.begins("newer", replaces="ceph/new") == []


@pytest.mark.parametrize("image", ["fast/first", "ceph/new"])
def test_a_new_image_in_place_of_the_disks_own_is_found(image: str) -> None:
    pool, name = image.split("/")
    store = Store(replace(ROOT, pool=pool, image=name))
    assert store.begins("new", replaces="ceph/old") == [f"u1 gets the new image ceph/new, and had {image}"]


def test_a_disk_that_gives_up_its_own_image_answers_for_no_other_also_at_its_second_try() -> None:
    store = Store(ROOT)
    assert store.begins("new", replaces="fast/first") == []
    assert store.begins("new", replaces="fast/first") == []


def test_nor_for_one_that_is_taken_out_while_its_unfinished_image_is_replaced() -> None:
    store = Store(ROOT)
    other = store.values.pop(key := keys.place("u1", "system"))  # as if the manifest had it still
    assert store.begins("new", replaces="fast/first") == []
    store.values[key] = other
    assert store.begins("newer", replaces="ceph/new") == []


def test_a_new_disk_can_give_up_only_one_of_two_that_are_taken_out() -> None:
    assert Store(replace(ROOT, disk="data")).begins("new", replaces="ceph/old") == []


def test_that_one_may_be_what_a_disk_had_before_an_image_that_was_never_finished() -> None:
    begun = DiskPlace(disk="data", pool="fast", image="restored", before=replace(ROOT, disk="data"))
    assert Store(begun).begins("new", replaces="fast/first") == []
    assert Store(begun).begins("new", replaces="fast/other") == [
        "u1 gets the new image ceph/new, and had ceph/old",
        "u1 gets the new image ceph/new, and had fast/first",
    ]


def test_an_answer_that_is_taken_back_before_the_image_is_finished_gives_up_nothing() -> None:
    store = Store(ROOT)
    assert store.begins("new", replaces="fast/first") == []
    assert "u1 gets the new image ceph/new, and had fast/first" in store.begins("new")


@pytest.mark.parametrize("taken_over", [False, True])
def test_what_was_given_up_is_so_again_in_an_older_store_with_the_unfinished_image(taken_over: bool) -> None:
    store = Store()
    assert store.begins("new", replaces="ceph/old") == []
    older = dict(store.values)
    store.runs(without=True)
    store.values |= older
    store.audit.begin_anew()
    if taken_over:
        store.runs(without=False)
    assert store.begins("newer", replaces="ceph/new") == []


def test_a_disk_that_the_vm_has_run_without_answers_for_what_it_had_instead() -> None:
    assert Store(replace(ROOT, left=True)).begins("new", replaces="fast/first") == [
        "u1 gets the new image ceph/new, and had ceph/old"
    ]


def test_an_image_with_which_the_vm_runs_again_is_given_up_no_more() -> None:
    store = Store()
    assert store.begins("new", replaces="ceph/old") == []
    store.runs(without=True)
    assert store.begins("newer", replaces="ceph/new") == [
        "u1 gets the new image ceph/newer, and had ceph/old"
    ]


@pytest.mark.parametrize("was_back", [False, True])
def test_a_vm_answers_for_the_one_that_its_file_defined_before_unless_both_have_stood_in_files_since(
    was_back: bool,
) -> None:
    store, web = Store(), {"name": "web", "uid": "u1"}
    for name, uid, more in (("web", "u1", {}), ("db", "u2", {"instead": web})):
        metadata, source = {"name": name, "uid": uid}, {"path": f"{name}.yaml"}
        record = {"kind": "VirtualMachine", "metadata": metadata, "spec": {}, "source": source, **more}
        store.values[f"{SPECS}{name}"] = json.dumps(record).encode()
    if was_back:
        text = Put(key=keys.manifest("web.yaml"), value=b"web")
        store.values[text.key] = text.value
        store.audit.committed(Txn(id="back", puts=(text,)))
        del store.values[text.key]
    put = Put(key=keys.place("u2", "root"), value=dump(DiskPlace(disk="root", pool="ceph", image="new")))
    store.audit.committed(Txn(id="new", puts=(put,)))
    assert store.audit.broken == ([] if was_back else ["u2 gets the new image ceph/new, and had ceph/old"])


def test_the_records_of_a_store_that_is_put_back_count() -> None:
    store = Store()
    store.values[keys.place("u1", "root")] = dump(ROOT)
    store.audit.begin_anew()
    assert store.begins("new", replaces="ceph/old") == ["u1 gets the new image ceph/new, and had fast/first"]


def test_uefi_variables_stand_for_no_disk_and_no_disk_for_them() -> None:
    variables = DiskPlace(disk="nvram", pool="ceph", image="web.nvram")
    begun = Txn(id="variables", puts=(Put(key=keys.place("u1", "nvram"), value=dump(variables)),))
    first, again = Store(), Store(replace(variables, identity="3"))
    first.audit.committed(begun)
    assert first.audit.broken == []
    assert again.begins("new", replaces="ceph/old") == []
    again.audit.committed(begun)
    assert again.audit.broken == ["u1 gets the new image ceph/web.nvram, and had ceph/web.nvram"]
