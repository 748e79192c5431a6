"""Disks and CD drives, with their controllers, at the addresses and with the serials that Proxmox gives them.

Invariant: no disk gets a `size` or a `source`. So an image that is not in its pool keeps the VM from
starting, and is never replaced by a blank one.
"""

from __future__ import annotations

import re
import xml.etree.ElementTree as ET
from urllib.parse import unquote

from reconciler.domainxml.elements import add, children, ensure
from reconciler.domainxml.names import disk_alias, next_target
from reconciler.importing.manifest import pool_of
from reconciler.importing.proxmox.addresses import put_address
from reconciler.importing.proxmox.config import FORMATS, drive, on
from reconciler.importing.proxmox.copying import copy_command, target
from reconciler.importing.proxmox.draft import Draft
from reconciler.resources.images import RbdName

KINDS = {"ide": 4, "scsi": 31, "virtio": 16, "sata": 6}
"""How many there can be, in the order in which Proxmox goes through them."""
_PREFIX = {"ide": "hd", "scsi": "sd", "virtio": "vd", "sata": "sd"}
_SCSI = {"lsi": "lsilogic", "lsi53c810": "lsilogic", "megasas": "lsisas1078", "pvscsi": "vmpvscsi"}
_UNSEEN = (
    "media",
    "size",
    "format",
    "aio",
    "detect_zeroes",
    "backup",
    "replicate",
    "iothread",
    "queues",
    "shared",
)
"""What the guest does not notice, or what vcl sees for itself."""
_LIMITS = {
    f"{kind}{end}": (f"{'total' if not end else 'read' if end == '_rd' else 'write'}_{unit}_sec", factor)
    for kind, unit, factor in (("mbps", "bytes", 1 << 20), ("iops", "iops", 1))
    for end in ("", "_rd", "_wr")
}


def is_cdrom(value: str) -> bool:
    """Whether a drive's line is a CD drive."""
    given = drive(value)
    return given.get("media") == "cdrom" or given.get("file") in ("none", "cdrom")


def put_drives(draft: Draft) -> None:
    """All of them, and the controllers that they need."""
    for kind, most in KINDS.items():
        for key in draft.numbered(kind, most):
            cdrom = is_cdrom(draft.left[key])
            given = drive(draft.take(key))
            file = draft.volume(key, given)
            disk = add(draft.devices, "disk", {"type": "file", "device": "cdrom" if cdrom else "disk"})
            add(disk, "driver", {"name": "qemu", "type": "raw" if cdrom else _format(file, given)})
            (_put_medium if cdrom else _put_image)(draft, disk, key, file)
            _attach(draft, disk, kind, int(key.removeprefix(kind)))
            _describe(draft, disk, key, given)
    draft.take("scsihw")


def _format(file: str, given: dict[str, str]) -> str:
    """A path is used as it is; a volume is raw, or is once it is copied."""
    ending = file.rpartition(".")[2]
    return given.get("format", ending if ending in FORMATS else "raw") if file[0] == "/" else "raw"


def _put_medium(draft: Draft, disk: ET.Element, key: str, file: str) -> None:
    """What is in a CD drive. cloud-init keeps the very same seed, or it would set the guest up anew."""
    add(disk, "readonly")
    if file == "none":
        return
    image = draft.image(file) if "cloudinit" in file else None
    if image is None:
        draft.say(f"{key}: the CD drive is empty now, it had {file}")
        return
    draft.media.append(
        {"name": key, "pool": pool_of(draft.around.places, image), "image": image.image, "readOnly": True}
    )
    draft.say(f"{key}: cloud-init keeps its seed {image.spec}, as Proxmox last wrote it")


def _put_image(draft: Draft, disk: ET.Element, key: str, file: str) -> None:
    """The disk's image: where it is, if vcl can use it there, else where it is to be copied."""
    if file.startswith("/dev/"):
        disk.attrib["type"] = "block"
        add(disk, "source", {"dev": file})
        return
    image: RbdName | str | None = file if file.startswith("/") else draft.image(file)
    if image is None:
        image = target(draft.around.places, f"{draft.name}.{key}")
        draft.say(
            f"{key}: {file} is in no pool of vcl's, and the VM does not start before it is. Shut the guest "
            f"down, then on a node:\n{copy_command(draft, file, image)}"
        )
    if isinstance(image, str):
        add(disk, "source", {"file": image})
    else:
        disk.attrib["type"] = "network"
        add(disk, "source", {"protocol": "rbd", "name": image.spec})


def _attach(draft: Draft, disk: ET.Element, kind: str, number: int) -> None:
    """Bus, target and address."""
    taken = [
        target.get("dev", "")
        for each in children(draft.devices, "disk")
        for target in children(each, "target")
    ]
    bus = "sata" if kind == "ide" and draft.q35 else kind
    add(disk, "target", {"dev": next_target("sd" if bus == "sata" else _PREFIX[kind], taken), "bus": bus})
    match kind:
        case "virtio":
            put_address(disk, f"virtio{number}", q35=draft.q35)
        case "ide" if draft.q35:  # the ports of the board: 0, 2, 1, 3
            _at(disk, 0, 0, (0, 2, 1, 3)[number])
        case "ide":
            _at(disk, 0, number // 2, number % 2)
        case "sata":
            index = 1 if draft.q35 else 0
            _controller(draft, "sata", index, "", "ahci0")
            _at(disk, index, 0, number)
        case "scsi":
            _attach_scsi(draft, disk, number)


def _attach_scsi(draft: Draft, disk: ET.Element, number: int) -> None:
    hardware = draft.config.values.get("scsihw", "lsi")
    model = _SCSI.get(hardware, "virtio-scsi")
    if hardware == "virtio-scsi-single":
        index = sum(1 for each in children(draft.devices, "controller") if each.get("type") == "scsi")
        _controller(draft, "scsi", index, model, f"virtioscsi{number}")
        _at(disk, index, 0, number)
        return
    index, unit = divmod(number, 7) if model == "lsilogic" else (0, number)
    _controller(draft, "scsi", index, model, f"scsihw{index}")
    _at(disk, index, 0, unit)


def _controller(draft: Draft, kind: str, index: int, model: str, device: str) -> None:
    """One controller, unless it is there."""
    for each in children(draft.devices, "controller"):
        if (each.get("type"), each.get("index")) == (kind, str(index)):
            return
    element = ET.Element(
        "controller", {"type": kind, "index": str(index)} | ({"model": model} if model else {})
    )
    put_address(element, device, q35=draft.q35)
    draft.devices.insert(sum(1 for _ in children(draft.devices, "controller")), element)


def _at(disk: ET.Element, controller: int, bus: int, unit: int) -> None:
    where = {"controller": str(controller), "bus": str(bus), "target": "0", "unit": str(unit)}
    add(disk, "address", {"type": "drive", **where})


def _describe(draft: Draft, disk: ET.Element, key: str, given: dict[str, str]) -> None:
    """Serial, cache, limits: everything that is said of a drive besides its image."""
    driver, kind = ensure(disk, "driver"), key.rstrip("0123456789")
    if cache := given.pop("cache", ""):
        driver.attrib["cache"] = cache
    if disk.get("device") == "disk":
        driver.attrib["error_policy"] = "stop"
        if given.pop("discard", "") == "on":
            driver.attrib["discard"] = "unmap"
        if on(given.pop("ro", "")):
            add(disk, "readonly")
        serial = unquote(given.pop("serial", "")) or _serial(draft, kind, int(key.removeprefix(kind)))
        if serial:
            add(disk, "serial", text=serial)
        if on(given.pop("ssd", "")) and kind != "virtio":
            ensure(disk, "target").attrib["rotation_rate"] = "1"
    if wwn := given.pop("wwn", ""):
        add(disk, "wwn", text=wwn.removeprefix("0x"))
    for name in sorted(_LIMITS.keys() & given.keys()):
        (tag, factor), limit = _LIMITS[name], given.pop(name)
        if not re.fullmatch(r"[0-9]{1,15}(\.[0-9]*)?", limit):
            raise draft.config.wrong(key, f"{name}: '{limit}' is no number", "correct it")
        add(ensure(disk, "iotune"), tag, text=str(int(float(limit) * factor)))
    add(disk, "alias", {"name": disk_alias(key)})
    draft.say_left(key, {name: value for name, value in given.items() if name not in _UNSEEN})


def _serial(draft: Draft, kind: str, number: int) -> str:
    """What QEMU makes up for a disk without one; /dev/disk/by-id has it. IDE and SATA ports are counted from
    1, two for each cable, those of the board first."""
    if kind == "scsi":
        return f"drive-scsi{number}"
    if kind == "ide":
        return f"QM{2 * (0, 2, 1, 3)[number] + 1 if draft.q35 else number + 1:05d}"
    return f"QM{(12 if draft.q35 else 4) + 2 * number + 1:05d}" if kind == "sata" else ""
