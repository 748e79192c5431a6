"""Images in pools of which each node has its own: only that node can say that one is there.

Invariant (SAFETY rule 21): a VM goes to where its images are, also when no record knows of them: in a store
that is new or older, or after a person has put them there. No other node makes a new one in their place.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from reconciler.planning.disks.places import in_force
from reconciler.planning.disks.preparing import pool_of, source_place
from reconciler.resources.errors import DiskInQuestion
from reconciler.resources.infrastructure import ImageSpec
from reconciler.resources.places import DiskPlace, OwnImages, where
from reconciler.resources.virtualmachine import Disk, VirtualMachineSpec

Place = tuple[str, str]
"""Pool and image."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unmade:
    """A writable disk that has no record of the `image` that its manifest names. `source`: what it is to be
    made of; `former`: the image that it has by its record, and does not give up."""

    image: Place
    source: Place | None = None
    former: Place | None = None

    def asked(self, own: Collection[str]) -> set[Place]:
        """What nodes are to look for: its name in each of their `own` pools, and its source; with that the
        image itself, which needs no source once it is there."""
        sources = {self.source, self.image} if self.source is not None and self.source[0] in own else set()
        return {(pool, self.image[1]) for pool in own} | sources


def unmade(
    name: str,
    vm: VirtualMachineSpec,
    places: Mapping[str, DiskPlace],
    default: str,
    lost: Collection[Place],
    images: Callable[[], Mapping[str, ImageSpec]],
) -> list[Unmade]:
    """Of the VM of that name, with these records. Also those whose image is `lost`: on a node that is no
    member any more, whose host may have another name by now."""
    found = []
    for disk in (each for each in vm.disks if not each.read_only):
        image, place = (pool_of(disk, default), disk.image_name(name)), in_force(disk, places.get(disk.name))
        had = (place.pool, place.image) if place is not None and place.identity else None
        if image in lost:
            found.append(Unmade(image=image))
        elif had != image:
            source = source_place(disk, images(), default)
            former = had if had is not None and disk.replaces != where(*had) else None
            found.append(Unmade(image=image, source=source, former=former))
    return found


def holders(said: Mapping[str, OwnImages], place: Place) -> list[str]:
    """The nodes that say that they have one of that name."""
    return sorted(node for node, own in said.items() if own.images.get(where(*place)))


def home(disk: Unmade, said: Mapping[str, OwnImages], bound: str = "") -> str:
    """The one node that has its image, or else its source; empty when there are none, or several, or the node
    to which the VM is `bound` may be one more."""
    for place in filter(None, (disk.image, disk.source)):
        if found := holders(said, place):
            looked = not bound or (bound in said and where(*place) in said[bound].images)
            return found[0] if looked and len(found) == 1 else ""
    return ""


def refuse_second(
    disk: Disk, image: str, have: Sequence[str], silent: Sequence[str], members: Collection[str]
) -> None:
    """The image POOL/IMAGE is about to be made in a pool of this node. Raises DiskInQuestion when other nodes
    `have` one of that name, or are `silent` since a store was put back that may have forgotten it."""
    if disk.replaces == image or not (have or silent):
        return
    there = f"is on {' and on '.join(have)}" if have else f"may be on {' or '.join(silent)}, not heard since"
    keep = "send the VM there with a `nodeSelector`" if have else "start vcld there"
    if have and not set(have).intersection(members):
        keep = "let that host join again, by any name, or put a copy into a node's pool"
    raise DiskInQuestion(
        f"disk '{disk.name}' would be a new image {image} on this node, and one of that name {there}",
        cure=f"to go on with that one, {keep}; for a new one, write `replaces: {image}` in the disk",
    )
