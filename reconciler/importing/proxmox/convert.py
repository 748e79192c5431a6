"""From the configurations of Proxmox guests to manifests.

The way is the one that `vcl adopt` takes: a guest becomes the domain XML that stands for Proxmox's command
line, and what fields can say is taken out of that.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from reconciler.domainxml.adopting.adopt import adopt
from reconciler.domainxml.elements import add, child
from reconciler.domainxml.parse import serialize
from reconciler.importing.manifest import LONGEST_STOP, Manifest
from reconciler.importing.proxmox.addresses import buses
from reconciler.importing.proxmox.config import Config, drive, on
from reconciler.importing.proxmox.copying import target, variables_command
from reconciler.importing.proxmox.devices import put_devices
from reconciler.importing.proxmox.draft import Around, Draft
from reconciler.importing.proxmox.drives import KINDS, is_cdrom, put_drives
from reconciler.importing.proxmox.machine import put_machine
from reconciler.importing.proxmox.storage import Storage
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.virtualmachine import RunStrategy

_UNSEEN = (
    *("digest", "keyboard", "hotplug", "meta", "parent", "snaptime", "vmstate"),
    *("runningmachine", "runningcpu", "bootdisk", "autostart"),
)
_LABEL = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")
_DRIVE = re.compile(rf"({'|'.join(KINDS)})[0-9]+")


def images_of(configs: Sequence[Config], storages: Mapping[str, Storage]) -> Iterator[tuple[str, RbdName]]:
    """A name for the StoragePool, and the image, of each volume that is in a Ceph pool."""
    for config in configs:
        for key, value in config.values.items():
            name, _, volume = drive(value).get("file", "").partition(":")
            image = storages[name].image(volume) if name in storages and _DRIVE.fullmatch(key) else None
            if image is not None:
                yield name, image


def convert(config: Config, name: str, around: Around, *, kept: bool) -> Manifest:
    """One guest. `kept`: it is to run as it did there; otherwise only `vcl start` starts it, since it may
    still run there. Raises InvalidInput, with the line."""
    draft = Draft(config=config, name=name, around=around, left=dict(config.values))
    _tell_what_is_kept_apart(draft)
    add(draft.root, "name", text=name)
    put_machine(draft)
    single = config.values.get("scsihw") == "virtio-scsi-single"
    for controller in buses(q35=draft.q35, single=single):
        draft.devices.append(controller)
    put_drives(draft)
    put_devices(draft)
    _order(draft)
    draft.root.append(draft.devices)
    always = on(draft.take("onboot", "0"))
    strategy = RunStrategy.ALWAYS if always and kept else RunStrategy.MANUAL
    vm = adopt(serialize(draft.root), around.places, run_strategy=strategy)
    spec = _with_fields(draft, dict(vm.spec))
    if always and not kept:
        draft.say(
            "onboot: starts with its host there; here `vcl start` starts it, until runStrategy is Always"
        )
    for key, value in draft.left.items():
        if key not in _UNSEEN:
            draft.say(f"{key}: left out, since it has no equal here: {value}")
    about_pools = "taken to be in StoragePool"
    remarks = [str(remark) for remark in vm.remarks if not remark.text.startswith(about_pools)]
    return Manifest(
        kind=Kind.VIRTUAL_MACHINE,
        name=name,
        spec=spec,
        source=config.source,
        remarks=(*draft.remarks, *remarks),
        labels=_labels(draft.config.values.get("tags", "")),
        annotations={"description": config.description} if config.description else {},
    )


def _tell_what_is_kept_apart(draft: Draft) -> None:
    config = draft.config
    if config.snapshots:
        draft.say(
            f"snapshots ({', '.join(config.snapshots)}) stay in the images; `vcl snapshot` does not know them"
        )
    if config.pending:
        draft.say(
            f"[PENDING] {', '.join(config.pending)}: changes that had not come into effect are left out"
        )
    for key in draft.numbered("unused", 256):
        draft.say(f"{key}: {draft.take(key)} belonged to no drive, and stays where it is")
    for key in ("name", "tags"):
        draft.take(key)
    if any("cloudinit" in value for value in config.values.values()):
        for key in [
            key for key in draft.left if key.startswith(("ci", "ipconfig", "sshkeys", "nameserver", "search"))
        ]:
            draft.take(key)  # all of it is in the seed


def _order(draft: Draft) -> None:
    """What to boot from, as `boot: order=...` has it, or the letters of old files: c for the disk, d for
    CD drives, n for cards."""
    given = draft.options("boot", "legacy")
    drives = [key for kind, most in KINDS.items() for key in (f"{kind}{n}" for n in range(most))]
    there = [key for key in drives if key in draft.config.values]
    disks = [key for key in there if not is_cdrom(draft.config.values[key])]
    letters = {
        "c": [draft.config.values.get("bootdisk") or next(iter(disks), "")],
        "d": [key for key in there if key not in disks],
        "n": [key for key in draft.config.values if re.fullmatch("net[0-9]+", key)],
    }
    wanted = re.split("[; ]", given["order"]) if "order" in given else []
    if not wanted:
        wanted = [key for letter in given.get("legacy", "cdn") for key in letters.get(letter, [])]
    names = {
        f"ua-{kind}-{key}": place for place, key in enumerate(wanted, start=1) for kind in ("disk", "nic")
    }
    for device in draft.devices:
        alias = child(device, "alias")
        place = None if alias is None else names.get(alias.get("name", ""))
        if place is not None:
            add(device, "boot", {"order": str(place)})


def _with_fields(draft: Draft, spec: dict[str, Any]) -> dict[str, Any]:
    """What the domain XML does not say."""
    disks = list(spec.get("disks", ()))
    if draft.media:
        spec["disks"] = [*disks, *draft.media]
    startup = draft.options("startup", "order")  # the order is `startAfter`
    if startup.get("down", "").isdecimal():
        spec["terminationGracePeriodSeconds"] = min(int(startup["down"]), LONGEST_STOP)
    if "up" in startup:
        draft.say(f"startup: no {startup['up']} s of waiting: the next VM starts as soon as this one runs")
    variables = drive(draft.take("efidisk0"))
    if draft.take("bios") != "ovmf":
        return spec
    spec["firmware"] = "uefi"
    if not variables:
        draft.say(
            "bios: there was no efidisk0, so the guest starts with empty UEFI variables, as it did there"
        )
        return spec
    home = next((disk.get("pool") for disk in disks if not disk.get("readOnly")), None)
    to = target(draft.around.places, f"{draft.name}.nvram", home)
    command = variables_command(
        draft, draft.volume("efidisk0", variables), variables.get("efitype", "2m"), to
    )
    draft.say(
        "efidisk0: the UEFI variables say what to boot. Bring them along before the first start: shut the "
        f"guest down, then on a node:\n{command}"
    )
    if variables.get("efitype", "2m") == "2m":
        draft.say("efidisk0: these variables are for OVMF of 2 MiB, which most distributions have no more")
    return spec


def _labels(tags: str) -> dict[str, str]:
    return {tag: "" for tag in re.split("[;, ]+", tags) if _LABEL.fullmatch(tag)}
