"""The manifest of a new VM whose disks are made of what was kept of another one: a snapshot, a backup."""

from __future__ import annotations

import posixpath
import secrets
from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote

from reconciler.domainxml.adopting.readable import readable
from reconciler.domainxml.building.seed import INSTANCE, for_another_guest, meta_data
from reconciler.domainxml.cloning import disks_by_target, leave_out, rename_memory_files, renew_macs
from reconciler.domainxml.elements import drop, ensure
from reconciler.domainxml.names import disk_alias
from reconciler.domainxml.parse import parse
from reconciler.domainxml.read import DiskFacts, covered, describe_own
from reconciler.resources.macs import stable_mac
from vcl.api.client import Client
from vcl.api.session import warn

Object = dict[str, Any]


def images(client: Client, vm: str) -> dict[str, Object]:
    """Where the disks of a VM are, by their names. Those of its manifest go before those of its domainXML."""
    found = client.get(f"virtualmachines/{quote(vm, safe='')}/disks").get("items") or []
    return {str(each["name"]): each for each in reversed(found)}


def new_image(vm: str, disk: str) -> str:
    """A name that no image has. One that is there, say of a deleted VM, would be used whatever the disk's
    `source` is."""
    return f"{vm}.{disk}-{datetime.now(UTC):%Y%m%d%H%M%S}-{secrets.token_hex(2)}"


def own_disks(vm: Mapping[str, Any]) -> dict[DiskFacts, str]:
    """What a VM's domainXML has it write to, but for what a disk of its spec goes over by name; each with the
    disk of the spec that is the same image, if any: that link is lost with a new image."""
    facts = describe_own(vm["spec"].get("domainXML")).disks
    disks = vm["spec"].get("disks") or []
    under = covered(facts, (disk["name"] for disk in disks))
    files = {
        disk.get("image", f"{vm['metadata']['name']}.{disk['name']}") + suffix: disk["name"]
        for disk in disks
        for suffix in ("", ".qcow2", ".raw")
        if disk["name"] not in under.values()
    }
    own = (each for each in facts if each.writable and each not in under)
    return {each: files.get(posixpath.basename(each.source), "") for each in own}


def warn_of_unkept(vm: Mapping[str, Any]) -> None:
    """Of the disks of a domainXML, only those in Ceph are in snapshots and backups."""
    for disk, same in own_disks(vm).items():
        if not same and disk.protocol != "rbd":
            warn(
                f"{vm['metadata']['name']}: the disk {disk.target} of domainXML ({disk.source}) is left out; "
                "put it into a StoragePool, and name it in spec.disks"
            )


def cloned(
    vm: Mapping[str, Any], sources: Mapping[str, Object], name: str, places: Mapping[str, Object]
) -> Object:
    """`vm`: an object of the API; by disk, `sources`: what it is made of, and `places`: where the first VM
    has it, as far as that is known. It does not start by itself. Under its own name it is the same VM again:
    it keeps its addresses, and cloud-init does not set it up once more."""
    first, spec = vm["metadata"]["name"], {**vm["spec"], "runStrategy": "Manual"}
    own = ({"name": each.target} for each, same in own_disks(vm).items() if not same)
    disks = [*spec.get("disks", ()), *(disk for disk in own if disk["name"] in sources)]
    spec["disks"] = [
        _disk(disk, sources.get(disk["name"]), places.get(disk["name"], {}), first, name) for disk in disks
    ]
    if "cloudInit" in spec:
        had = spec["cloudInit"].get("metaData", "")
        said = meta_data(had, {INSTANCE: vm["metadata"]["uid"]}) if name == first else for_another_guest(had)
        spec["cloudInit"] = _with(spec["cloudInit"], metaData=said or None)
    macs: Mapping[str, str] = {}
    if spec.get("domainXML"):
        spec["domainXML"], macs = _xml(vm, sources, name)
    spec["interfaces"] = [
        _with(nic, mac=_mac(vm, nic) if name == first else macs.get(nic.get("mac", "").lower()))
        for nic in spec.get("interfaces") or []
    ]
    return {
        "apiVersion": vm["apiVersion"],
        "kind": vm["kind"],
        "metadata": _with({"name": name}, labels=vm["metadata"].get("labels") or None),
        "spec": {key: value for key, value in spec.items() if value != []},
    }


def _with(entry: Mapping[str, Any], **fields: Any) -> Object:
    """None takes a field away."""
    return {key: value for key, value in {**entry, **fields}.items() if value is not None}


def _disk(disk: Object, source: Object | None, place: Object, first: str, name: str) -> Object:
    """A read-only one stays shared, but a CD is copied again; one that nothing was kept of begins anew."""
    disk = _with(disk, pool=place.get("pool") or disk.get("pool"), replaces=None)
    if source or not disk.get("readOnly"):
        return _with(disk, image=new_image(name, disk["name"]), source=source or disk.get("source"))
    origin = None if "blank" in disk.get("source", {}) else disk.get("source")
    if origin and disk.get("bus") == "sata":
        return disk
    image = place.get("image") or disk.get("image") or f"{first}.{disk['name']}"
    return _with(disk, image=image, source=origin, size=None)  # so no empty one stands in for a lost one


def _mac(vm: Mapping[str, Any], nic: Object) -> str:
    """The address that it had, written down or not."""
    facts = describe_own(vm["spec"].get("domainXML")).interfaces
    written = nic.get("mac") or next((each.mac for each in facts if each.name == nic["name"]), "")
    return written or stable_mac(vm["metadata"]["uid"], nic["name"])


def _xml(vm: Mapping[str, Any], kept: Collection[str], name: str) -> tuple[str, Mapping[str, str]]:
    """Its domainXML for the new VM, and the MAC addresses that have changed in there."""
    root, others = parse(vm["spec"]["domainXML"]).root, []
    elements, again = dict(disks_by_target(root)), name == vm["metadata"]["name"]
    for disk, same in own_disks(vm).items():
        if same or disk.target in kept:
            drop(elements[disk.target], "source", "auth")
            ensure(elements[disk.target], "alias").attrib["name"] = disk_alias(same or disk.target)
        else:
            others.append(disk.target)
            fate = "it stays as it is" if again else "the new VM does not have it"
            warn(f"nothing was kept of the disk {disk.target} of domainXML ({disk.source}): {fate}")
    if again:
        return readable(root), {}
    leave_out(root, others)
    for path in rename_memory_files(root, f".{name}"):
        warn(f"nothing was kept of a memory device of domainXML: the new VM needs a file {path}")
    macs = renew_macs(root, secrets.token_hex())
    return readable(root), macs
