"""Where the disks of VMs are, by record (SAFETY rules 21 and 23): `place/`, `base/` and `own/` keys."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


def where(pool: str, image: str) -> str:
    """POOL/IMAGE: how people, and the `replaces` of a disk, name an image."""
    return f"{pool}/{image}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Backing:
    """The file that a clone reads through, and when that was last written."""

    path: str
    changed: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskPlace:
    """Which image a disk of a VM is. Written once, when the disk is made or first used; no default, rename or
    edit changes it.

    `identity`: of the image, empty while it is being made. `made`: this VM had it made, so it goes with the
    VM when that is purged; one that was there before stays. `parent`: the identity of the image that it is
    built on. `node`: the only one that has it, empty when all see its pool. `left`: the VM has run without
    the disk since. `iso`: as in Disk; a CD holds nobody's data, so another one may take its place.
    `before`: the record that the disk had, for as long as this image is being made. `backing`: as it was when
    the VM first ran on this image; None also where each node has a file of its own by that path.
    """

    disk: str
    pool: str
    image: str
    identity: str = ""
    made: bool = False
    parent: str = ""
    node: str = ""
    created: str = ""
    left: bool = False
    iso: str | None = None
    before: DiskPlace | None = None
    backing: Backing | None = None

    @property
    def where(self) -> str:
        return where(self.pool, self.image)

    @property
    def with_earlier(self) -> tuple[DiskPlace, ...]:
        """This one, and those whose place it has not taken yet; the latest first."""
        return (self, *self.before.with_earlier) if self.before is not None else (self,)


@dataclass(frozen=True, slots=True, kw_only=True)
class Built:
    """A copy-on-write clone. `node`: the only one that has it, empty when all see its pool."""

    pool: str
    image: str
    node: str = ""

    @property
    def where(self) -> str:
        return where(self.pool, self.image)


@dataclass(frozen=True, slots=True, kw_only=True)
class BaseRecord:
    """What is built on an image: while this record is there, nobody writes to the image."""

    clones: tuple[Built, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnImages:
    """Of the images that VMs are to start on and no record knows, by POOL/IMAGE: whether a node has one in a
    pool of its own. `session`: of the daemon that has looked."""

    session: int
    images: Mapping[str, bool] = field(default_factory=dict)
