"""What to do about each disk of a VM before it starts: use it, grow it, make it, or say why not.

Invariant (SAFETY rules 18, 21): an image that was recorded once is never made again, and nothing is made for
a disk whose data may be elsewhere; missing is an error.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from reconciler.domainxml.building.machine import sets_up_uefi
from reconciler.domainxml.read import describe_own
from reconciler.planning.disks.places import in_force
from reconciler.planning.disks.questions import (
    ANEW,
    Past,
    moved,
    refuse_loss,
    refuse_return,
    settle_move,
    settle_variables,
)
from reconciler.resources.backups import BackupTargetSpec
from reconciler.resources.errors import ImageInUse, ImageMissing, PoolUnavailable
from reconciler.resources.images import Blank, CloneOf, Content, CopyOf, ImageInfo, Restored, whole_blocks
from reconciler.resources.infrastructure import ImageSpec
from reconciler.resources.places import DiskPlace
from reconciler.resources.quantity import format_bytes
from reconciler.resources.virtualmachine import BackupSource, Disk, DiskFormat, Firmware, VirtualMachineSpec

NVRAM = "nvram"
"""UEFI variables are a disk of this name, where they are in a pool."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Template:
    """A resolved source: an existing file on the node.

    `shared`: a template that nobody writes, so that clones may be built on top of it; another VM's disk is
    copied in full instead, because its owner goes on writing to it. So is the snapshot of a file, which can
    be deleted then. `identity`: empty for a snapshot, which needs no key.
    """

    path: str
    format: DiskFormat | None
    identity: str
    shared: bool

    @property
    def held(self) -> bool:
        """Whether nobody may write to it while it is copied."""
        return not self.shared and bool(self.identity)


@dataclass(frozen=True, slots=True, kw_only=True)
class Use:
    """The image is ready. `note`: something the user should know, such as a size that is not shrunk to."""

    info: ImageInfo
    note: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Grow:
    info: ImageInfo
    size: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Make:
    content: Content


@dataclass(frozen=True, slots=True, kw_only=True)
class Revert:
    """The image was about to become what it was at a snapshot: it does, before anything else."""

    info: ImageInfo
    snapshot: str


DiskAction = Use | Grow | Make | Revert


@dataclass(frozen=True, slots=True, kw_only=True)
class Attachment:
    """That a VM is to have an image. `what`: as which disk, for a person; `image`: its identity, or its name
    while there is none."""

    what: str
    image: str
    writes: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskView:
    """One disk as found where the manifest has it. `past`: what is known of it besides; `template`: the
    resolved `source.image` or `source.clone`; `uid`: the VM's; `targets`: the BackupTargets; `variables`: it
    stands for the UEFI variables."""

    disk: Disk
    pool: str
    image: str
    uid: str
    info: ImageInfo | None
    past: Past = field(default_factory=Past)
    template: Template | None = None
    targets: Mapping[str, BackupTargetSpec] = field(default_factory=dict)
    variables: bool = False


def plan_disk(view: DiskView) -> DiskAction:
    """What to do about one disk. Raises ImageMissing and DiskInQuestion, with the cure."""
    disk, image, past = view.disk, view.image, view.past
    elsewhere = moved(past, view.pool, image)
    if elsewhere and view.variables:
        settle_variables(view.uid, view.pool, view.info, past)
    elif elsewhere:
        settle_move(disk, view.pool, image, view.info, past)
    if view.info is not None:
        refuse_return(disk, view.pool, image, past)
        return _existing(disk, view.info)
    since = "" if elsewhere else _made_before(view)
    if since and disk.read_only and past.place is not None and past.place.node and past.volume is None:
        if not (disk.iso and past.place.iso):  # which is nobody's data, and is copied again
            raise ImageMissing(
                f"disk '{disk.name}': image '{image}' is not on this node",
                cure=f"each node has a pool '{view.pool}' of its own: "
                "put it into this one too, or take the disk out of the manifest",
            )
    elif since:
        raise ImageMissing(
            f"disk '{disk.name}': image '{image}' was there before ({since}) and is missing now",
            cure="bring it back (a backup, the pool's trash, a mount); vcl never replaces it with a new one. "
            f"If its data may be lost, {ANEW}",
        )
    if past.place is None:
        refuse_loss(disk, view.pool, image, past)
    if disk.source is not None and disk.source.backup is not None:
        return Make(content=_restored(disk, disk.source.backup, view.targets))
    return Make(content=_content(disk, image, view.template))


def _made_before(view: DiskView) -> str:
    """Since when this VM has had the image; empty when it has not, or its making has not ended."""
    place, volume = view.past.place, view.past.volume
    if place is not None:
        return place.created if place.identity else ""
    theirs = volume is not None and volume.uid == view.uid and not volume.trashed
    return volume.created if volume is not None and theirs else ""


def _existing(disk: Disk, info: ImageInfo) -> DiskAction:
    if info.reverting and not disk.read_only:
        return Revert(info=info, snapshot=info.reverting)
    if disk.size is None or disk.size <= info.size <= whole_blocks(disk.size):
        return Use(info=info)
    if disk.size > info.size:
        if disk.read_only:
            return Use(info=info, note=f"disk '{disk.name}' is read-only and is not grown")
        return Grow(info=info, size=whole_blocks(disk.size))
    note = (
        f"disk '{disk.name}' stays at {format_bytes(info.size)}: an image is never shrunk to "
        f"{format_bytes(disk.size)}"
    )
    return Use(info=info, note=note)


def _restored(disk: Disk, source: BackupSource, targets: Mapping[str, BackupTargetSpec]) -> Restored:
    name = source.target or (min(targets) if len(targets) == 1 else "")
    if name not in targets:
        wanted = f"'{name}'" if name else "without a name, of which there is not exactly one"
        known = ", ".join(sorted(targets)) or "none"
        raise ImageMissing(
            f"disk '{disk.name}': there is no BackupTarget {wanted} (known: {known})",
            cure="name one in `source: {backup: {target: ...}}`",
        )
    spec = targets[name]
    return Restored(
        directory=spec.directory, id=source.id, disk=source.disk or disk.name, key_file=spec.key_file
    )


def _content(disk: Disk, image: str, template: Template | None) -> Content:
    source, size = disk.source, None if disk.size is None else whole_blocks(disk.size)
    if source is not None and source.import_path is not None:
        return CopyOf(path=source.import_path, size=size)
    if template is not None and not template.shared:
        return CopyOf(path=template.path, size=size)
    if template is not None:
        return CloneOf(path=template.path, format=template.format, size=size)
    if size is None:
        raise ImageMissing(
            f"disk '{disk.name}': there is no image '{image}' in its pool",
            cure="give the disk a `size` (an empty image is made) or a `source`",
        )
    return Blank(size=size)


def refuse_twice(attachments: Iterable[Attachment]) -> None:
    """Raises ImageInUse when one VM is to have an image twice and writes to it: QEMU opens it as two clients,
    and the claim, which is the VM's, does not keep them apart."""
    seen: dict[str, Attachment] = {}
    for each in attachments:
        other = seen.get(each.image)
        if other is not None and (each.writes or other.writes):
            raise ImageInUse(
                f"{each.what} is the same image as {other.what}", cure="give each disk an image of its own"
            )
        seen.setdefault(each.image, each)


def pool_of(disk: Disk, default_pool: str) -> str:
    """The name of the pool a disk lives in."""
    return disk.pool or default_pool


def template_place(
    disk: Disk, images: Mapping[str, ImageSpec], default_pool: str
) -> tuple[str, str] | str | None:
    """Where a disk's template is: (pool, image), an absolute path, or None when it has none.

    Raises ImageMissing when the Image object does not exist.
    """
    source = disk.source
    if source is None:
        return None
    if source.clone is not None:
        return (source.clone.pool or pool_of(disk, default_pool), source.clone.image)
    if source.image is None:
        return None
    template = images.get(source.image)
    if template is None:
        known = ", ".join(sorted(images)) or "none"
        raise ImageMissing(
            f"disk '{disk.name}': there is no Image '{source.image}' (known: {known})",
            cure="apply a manifest of kind Image with that name",
        )
    if template.path is not None:
        return template.path
    return (template.pool or default_pool, template.image or source.image)


def source_place(disk: Disk, images: Mapping[str, ImageSpec], default_pool: str) -> tuple[str, str] | None:
    """As `template_place`, where that is an image of a pool."""
    try:
        place = template_place(disk, images, default_pool)
    except ImageMissing:  # its start says so
        return None
    return None if isinstance(place, str) else place


def nvram_disk(
    vm: VirtualMachineSpec,
    shared: Collection[str],
    default_pool: str,
    place: DiskPlace | None = None,
    pools: Collection[str] = (),
) -> Disk | None:
    """The UEFI variables as a disk beside the first one that the guest may write, when every node sees that
    one's pool (`shared`): what is kept on a node dies with it. None when the controller keeps them. Those
    that have a `place` stay there, for as long as it is in one of the `pools`."""
    home = next((pool_of(disk, default_pool) for disk in vm.disks if not disk.read_only), default_pool)
    if not sets_up_uefi(vm) or any(disk.name == NVRAM for disk in vm.disks):
        return None
    place = in_force(Disk(name=NVRAM), place)
    if home not in shared and (place is None or place.left):
        return None
    if place is None:
        return Disk(name=NVRAM, pool=home)
    return Disk(name=NVRAM, pool=place.pool if place.pool in pools else home, image=place.image)


def variables_file(before: VirtualMachineSpec, vm: VirtualMachineSpec) -> str | None:
    """Where a VM that ran as `before` has UEFI variables that will do for `vm`: the file that its domainXML
    names, or empty for the controller's. None when it had none, or for another firmware."""
    own = describe_own(before.domain_xml)
    if own.firmware != "uefi":
        return "" if before.firmware is vm.firmware else None
    fits = own.secure or vm.firmware is not Firmware.UEFI_SECURE
    return own.nvram if fits and (not own.nvram or own.nvram.startswith("/")) else None


NAMES = "name/"


def name_key(pool: str, image: str) -> str:
    """The `disk/` key that stands for a name in a pool, held from before the image exists."""
    return f"{NAMES}{pool}/{image}"


def writable_names(disks: Iterable[Disk], name: str, default_pool: str) -> tuple[str, ...]:
    """The name keys of those disks that the VM called `name` may write, sorted."""
    return tuple(
        sorted(
            name_key(pool_of(disk, default_pool), disk.image_name(name))
            for disk in disks
            if not disk.read_only
        )
    )


def require_pool(pool: str, pools: Mapping[str, object]) -> None:
    """Raises PoolUnavailable that names what exists."""
    if pool not in pools:
        known = ", ".join(sorted(pools)) or "none"
        raise PoolUnavailable(
            f"there is no storage pool '{pool}' on this node (known: {known})",
            cure=f"apply a StoragePool named '{pool}', or name another `pool` in the disk",
        )
