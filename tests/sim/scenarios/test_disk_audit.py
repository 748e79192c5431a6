"""The audit of disks: a new image in place of one that a VM had. The tests play the store."""

from __future__ import annotations

import json

from reconciler.resources import keys
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import dump
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.scenarios.disk_audit import SPECS, DiskAudit


class Store:
    """`web` has run with its disk `system` on ceph/old."""

    def __init__(self) -> None:
        had = DiskPlace(disk="system", pool="ceph", image="old", identity="1")
        self.values = {keys.place("u1", "system"): dump(had)}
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


def test_a_new_image_for_which_nobody_gave_the_old_one_up_is_found() -> None:
    assert Store().begins("new", replaces="ceph/other") == [
        "u1 gets the new image ceph/new, and had ceph/old"
    ]


def test_an_image_stays_given_up_when_what_replaces_it_is_replaced_before_it_is_finished() -> None:
    store = Store()
    assert store.begins("new", replaces="ceph/old") == []
    assert store.begins("newer", replaces="ceph/new") == []
