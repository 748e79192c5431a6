"""Restoring a backup as a VM: its manifest names the backup, and the node that starts it does the rest."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from typing import Any

from reconciler.domainxml.names import disk_alias
from reconciler.planning.manifests.patching import merged
from reconciler.resources.errors import ConflictError, NotFound
from reconciler.resources.kinds import Kind, info_for
from reconciler.resources.places import where
from vcl.api.client import Client
from vcl.api.session import warn
from vcl.backups.targets import data_disks
from vcl.manifests.applying import print_report, submit
from vcl.manifests.changing import change
from vcl.manifests.cloning import cloned, images, new_image, own_disks
from vcl.manifests.inputs import Input
from vcl.printing import output
from vcl.printing.waiting import look

VM = info_for(Kind.VIRTUAL_MACHINE)

Object = dict[str, Any]


def to_vm(client: Client, head: Mapping[str, Any], id: str, target: str, name: str, *, only: str = "") -> int:
    """Of a backup with that `head`. `only`: the one disk that a VM which is there gets. Returns the exit
    code. Raises VclError."""
    disks = data_disks(head)
    if only and only not in disks:
        raise NotFound(f"{id} has no disk '{only}' for a VM", cure=f"it has {', '.join(disks)}")
    source = {"backup": {"id": id, **({"target": target} if target else {})}}
    if there := look(client, VM, name):
        _over(client, there, [only] if only else disks, source)
        for disk in sorted(_written(there) - {*disks}):
            warn(f"the disk {disk} is not in that backup, and stays as it is")
    elif not _anew(client, head, name, source):
        return 1
    elif only and disks != [only]:
        warn(f"a new VM gets all disks of the backup: {', '.join(disks)}")
    print(f"'vcl start {name}' starts it, and restores its disks first")
    return 0


def refuse_awaited(client: Client, ids: Collection[str]) -> None:
    """Raises ConflictError when a disk is still to be made of one of these backups."""
    for vm in client.objects(VM).get("items") or []:
        name = vm["metadata"]["name"]
        for disk in vm["spec"].get("disks", ()):
            id = disk.get("source", {}).get("backup", {}).get("id")
            if id in ids and not _is_made(images(client, name)[disk["name"]]):
                raise ConflictError(
                    f"{VM.singular}/{name} is still to get its disk {disk['name']} from {id}",
                    cure=f"'vcl start {name}' restores it; or restore another backup, or delete that VM",
                )


def _is_made(disk: Object) -> bool:
    """Of an image that only another host sees, the record tells."""
    return bool(disk.get("identity")) or disk.get("recorded") == where(disk["pool"], disk["image"])


def _anew(client: Client, head: Mapping[str, Any], name: str, source: Object) -> bool:
    """Whether the VM was made."""
    first, disks = json.loads(head["manifest"]), data_disks(head)
    first["metadata"]["uid"] = head["uid"]
    new = cloned(first, dict.fromkeys(disks, source), name, {})
    file = Input(name=f"{name}.yaml", data=output.to_yaml(new).encode())
    if not print_report(submit(client, [file], dry_run=False).report):
        return False
    for disk in sorted({*disks} - {each["name"] for each in new["spec"].get("disks", ())}):
        warn(f"the backup has a disk {disk} too, which its manifest lacks; --disk and --to make a file of it")
    if name == head["vm"] and (strategy := first["spec"].get("runStrategy", "Always")) != "Manual":
        warn(f"its runStrategy is Manual, and was {strategy}; 'vcl edit vm {name}' changes that")
    return True


def _over(client: Client, there: Object, disks: list[str], source: Object) -> None:
    """Give a VM that is stopped new disks in place of its own."""
    name = there["metadata"]["name"]
    if (phase := (there.get("status") or {}).get("phase")) != "Stopped":
        state = "runs" if phase == "Running" else f"is {phase or 'not Stopped'}"
        raise ConflictError(f"{VM.singular}/{name} {state}", cure=f"vcl stop {name} --wait")
    now = images(client, name)
    _require_disks(there, disks, now)
    # The manifest may name the image of an earlier restore, which no start has made.
    named = {disk: where(now[disk]["pool"], now[disk]["image"]) for disk in disks}
    had = {disk: now[disk].get("recorded") or named[disk] for disk in disks}
    of_xml = {own.target for own in own_disks(there)}
    new = [
        {
            "name": disk,
            **({"pool": now[disk]["pool"]} if disk in of_xml else {}),
            "image": new_image(name, disk),
            "source": source,
            "replaces": had[disk],
        }
        for disk in disks
    ]

    def restored(document: Mapping[str, Any]) -> Mapping[str, Any]:
        """A disk has one source: the new one is not merged with the old."""
        found: Object = merged(document, {"spec": {"disks": new}}, strategic=True)
        entries = found["spec"]["disks"]
        found["spec"]["disks"] = [
            each | {"source": source} if each["name"] in had else each for each in entries
        ]
        return found

    change(client, VM, name, restored)
    print(f"{VM.singular}/{name} gets its disks from {source['backup']['id']}")
    for disk in disks:
        if now[disk].get("missing") and had[disk] == named[disk]:
            print(f"the disk {disk} gives up {had[disk]}")
        else:
            print(f"the disk {disk} that it had stays as {had[disk]}")


def _require_disks(vm: Object, disks: list[str], now: Mapping[str, Object]) -> None:
    """Raises ConflictError unless the guest would have new images for these in place of the old ones."""
    about = f"{VM.singular}/{vm['metadata']['name']}"
    if missing := [disk for disk in disks if disk not in now]:
        raise ConflictError(
            f"{about} has no disk '{missing[0]}'", cure="restore the backup as a new VM instead"
        )
    for own, same in own_disks(vm).items():
        if same in disks:
            raise ConflictError(
                f"{about} would keep the old image of disk '{same}', which its domainXML has as {own.target}",
                cure=f"write <alias name='{disk_alias(same)}'/> into that <disk>",
            )


def _written(vm: Object) -> set[str]:
    """The names of the disks that it writes to."""
    named = {disk["name"] for disk in vm["spec"].get("disks", ()) if not disk.get("readOnly")}
    return named | {same or own.target for own, same in own_disks(vm).items()}
