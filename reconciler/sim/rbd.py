"""The twin of the rbd backend: images of a `SimCeph`, with the same rules about names, holders and fences.

Tests make trouble through the `ceph`: `available`, `total`, clients that open images; `copy_seconds` is how
long a copy takes. Files to import come from a `SimFiles`.
Invariant: an image that is being made is not there until it is complete.
"""

from __future__ import annotations

import asyncio

from reconciler.ports.disks import NetworkImages, Progress
from reconciler.resources.domains import GuestKey
from reconciler.resources.errors import (
    AlreadyExists,
    HasClones,
    ImageInUse,
    ImageInvalid,
    NoSpace,
    PoolUnavailable,
    ShrinkRefused,
)
from reconciler.resources.images import (
    Blank,
    CloneOf,
    Content,
    CopyOf,
    Holder,
    ImageInfo,
    PoolCapacity,
    RbdAccess,
    RbdIdentity,
    RbdName,
    Restored,
)
from reconciler.resources.quantity import format_bytes
from reconciler.resources.snapshots import ImageSnapshot
from reconciler.resources.virtualmachine import DiskFormat
from reconciler.sim.ceph import SimCeph, SimImage
from reconciler.sim.disks import RESTORED, SimFiles, whole_sectors

ACCESS = RbdAccess(monitors=("10.77.0.1:6789",), user="qemu", secret="5157a111-0000-4000-8000-000000000002")
FEATURES = ("layering", "exclusive-lock")


class SimRbd:
    """`DiskBackend` and `NetworkImages` on a `SimCeph`."""

    def __init__(self, ceph: SimCeph, pool: str = "vms", *, files: SimFiles | None = None) -> None:
        self.ceph = ceph
        self.files = files or SimFiles()
        self.pool = pool
        self.copy_seconds = self.revert_seconds = 0.0

    @property
    def network(self) -> NetworkImages | None:
        return self

    async def inspect(self, image: str, *, timeout: float) -> ImageInfo | None:
        await self._answers(timeout)
        found = self.ceph.images.get(self._name(image))
        return None if found is None else self._info(image, found)

    async def create(
        self, image: str, content: Content, *, format: DiskFormat | None, operation: str, progress: Progress
    ) -> ImageInfo:
        await self._answers(60.0)
        name = self._name(image)
        if format not in (None, DiskFormat.RAW):
            raise ImageInvalid(f"the image '{image}' cannot be {format}: images of an RBD pool are raw")
        made = self._make(content)
        if name not in self.ceph.images and isinstance(content, CopyOf | Restored):
            progress(0.5)
            await asyncio.sleep(self.copy_seconds)
            await self._answers(60.0)
        if name in self.ceph.images:
            raise AlreadyExists(f"the image '{image}' exists already in {self.pool}")
        self.ceph.images[name] = made
        progress(1.0)
        return self._info(image, made)

    async def grow(self, image: str, size: int, *, timeout: float) -> ImageInfo:
        await self._answers(timeout)
        found, size = self.ceph.find(self._name(image)), whole_sectors(size)
        if size < found.size:
            raise ShrinkRefused(
                f"the image '{image}' has {format_bytes(found.size)}: never shrunk to {format_bytes(size)}"
            )
        if size > found.size:
            self._refuse_held(self._name(image))
            found.size = size
        return self._info(image, found)

    async def trash(self, image: str, *, timeout: float) -> str | None:
        await self._answers(timeout)
        name = self._name(image)
        found = self.ceph.images.get(name)
        if found is None:
            return None
        self._refuse_held(self._name(image))
        if clones := self._clones(name.path) or self._clones(f"{name.path}@"):
            raise HasClones(f"the image '{image}' is the template of {', '.join(clones)}")
        self.ceph.trash.append((name, self.ceph.images.pop(name)))
        return f"rbd trash restore {name.pool}/{found.id}"

    async def identify(self, path: str, *, timeout: float) -> str:
        await self._answers(timeout)
        name = RbdName.parse(path)
        if name is None:
            return self.files.of(path).identity(path)
        if name.pool != self.pool:
            raise ImageInvalid(f"{path} is not in {self.pool}")
        return self._identity(self.ceph.find(name))

    async def holders(self, image: str, *, timeout: float) -> tuple[Holder, ...]:
        await self._answers(timeout)
        found = self.ceph.images.get(self._name(image))
        return () if found is None else self._who(found)

    async def capacity(self, *, timeout: float) -> PoolCapacity:
        await self._answers(timeout)
        return PoolCapacity(total=self.ceph.total, free=self.ceph.free)

    def close(self) -> None:
        """Holds nothing."""

    # NetworkImages.

    async def holders_of(self, identity: str, *, timeout: float) -> tuple[Holder, ...] | None:
        parsed = RbdIdentity.parse(identity)
        if parsed is None or (parsed.fsid, parsed.pool) != (self.ceph.fsid, self.pool):
            return None
        await self._answers(timeout)
        found = self.ceph.by_id(parsed)
        return () if found is None else self._who(found)

    async def cut_off(self, holders: tuple[Holder, ...], identity: str, *, timeout: float) -> None:
        await self._answers(timeout)
        parsed = RbdIdentity.parse(identity)
        found = self.ceph.by_id(parsed) if parsed is not None else None
        for holder in holders:
            self.ceph.block(holder.client)
            if found is not None and found.lock == holder.client:
                found.lock = None

    # SnapshotPool.

    async def snapshots(self, image: str, *, timeout: float) -> tuple[ImageSnapshot, ...]:
        """See SnapshotPool."""
        await self._answers(timeout)
        name = self._name(image)
        kept = self.ceph.images[name].snapshots if name in self.ceph.images else {}
        return tuple(
            ImageSnapshot(name=each, path=f"{name.path}@{each}", size=found.size, note=note)
            for each, (found, note) in sorted(kept.items())
        )

    async def at_once(self, image: str, *, timeout: float) -> bool:
        """See SnapshotPool."""
        return True

    async def note(self, image: str, name: str, note: str, *, timeout: float) -> None:
        """See SnapshotPool."""
        await self._answers(timeout)
        kept = self.ceph.find(self._name_at(image, name))
        self.ceph.find(self._name(image)).snapshots[name] = kept, note

    async def take(self, image: str, name: str, progress: Progress) -> None:
        """See SnapshotPool."""
        await self._answers(60.0)
        found = self.ceph.find(self._name(image))
        if name in found.snapshots:
            raise AlreadyExists(f"the image '{image}' has a snapshot '{name}' already")
        found.snapshots[name] = SimImage(id=found.id, size=found.size, content=found.content), ""
        progress(1.0)

    async def drop(self, image: str, name: str, *, timeout: float) -> None:
        """See SnapshotPool."""
        await self._answers(timeout)
        found = self.ceph.images.get(self._name(image))
        if found is not None and name in found.snapshots:
            if clones := self._clones(f"{self._name(image).path}@{name}"):
                raise HasClones(f"{', '.join(clones)} are built on snapshot '{name}' of the image '{image}'")
            del found.snapshots[name]

    async def announce(self, image: str, name: str, *, timeout: float) -> None:
        """See SnapshotPool."""
        await self._answers(timeout)
        self.ceph.find(self._name_at(image, name))
        self.ceph.find(self._name(image)).reverting = name

    async def revert(self, image: str, name: str, progress: Progress) -> None:
        """See SnapshotPool."""
        await self._answers(60.0)
        found = self.ceph.find(self._name(image))
        self._refuse_held(self._name(image))
        kept = self.ceph.find(self._name_at(image, name))
        found.content = "half of it"
        await asyncio.sleep(self.revert_seconds)
        await self._answers(60.0)
        found.size, found.content, found.reverting = kept.size, kept.content, ""
        progress(1.0)

    async def guest_key(self, *, timeout: float) -> GuestKey | None:
        await self._answers(timeout)
        return GuestKey(secret=ACCESS.secret, usage=f"vcl client.{ACCESS.user}", value="a2V5")

    # Parts.

    async def _answers(self, timeout: float) -> None:
        await asyncio.sleep(0)
        if not self.ceph.available:
            raise PoolUnavailable(f"the Ceph pool {self.pool} did not answer within {timeout:g} s")

    def _name(self, image: str) -> RbdName:
        if not image or image.startswith(".") or not image.isprintable() or set(image) & set("/@"):
            raise ImageInvalid(f"'{image}' cannot name an image")
        return RbdName(pool=self.pool, image=image)

    def _name_at(self, image: str, snapshot: str) -> RbdName:
        return RbdName(pool=self.pool, image=f"{self._name(image).image}@{snapshot}")

    def _clones(self, parent: str) -> list[str]:
        """The images built on an image or a snapshot; with `IMAGE@` on any of its snapshots."""
        found = ((name.image, image.parent or "") for name, image in self.ceph.images.items())
        return sorted(
            name for name, of in found if of == parent or (parent[-1] == "@" and of.startswith(parent))
        )

    def _identity(self, image: SimImage) -> str:
        return str(RbdIdentity(fsid=self.ceph.fsid, pool=self.pool, namespace="", id=image.id))

    def _info(self, image: str, found: SimImage) -> ImageInfo:
        return ImageInfo(
            name=image,
            path=self._name(image).path,
            identity=self._identity(found),
            size=found.size,
            format=DiskFormat.RAW,
            backing=found.parent,
            access=ACCESS,
            features=FEATURES,
            reverting=found.reverting,
        )

    def _who(self, image: SimImage) -> tuple[Holder, ...]:
        clients = sorted({*image.watchers, *([image.lock] if image.lock else [])})
        return tuple(
            Holder(
                client=client,
                description=f"the RBD client {client}",
                entity=f"client.{client.rpartition('/')[2]}",
                watching=client in image.watchers,
                lock=image.cookie if client == image.lock else "",
                tag="internal" if client == image.lock else "",
                fenced=self.ceph.blocked(client),
            )
            for client in clients
        )

    def _refuse_held(self, name: RbdName) -> None:
        if held := self._who(self.ceph.find(name)):
            raise ImageInUse(
                f"the image '{name.spec}' is held: {held[0].description}", cure=held[0].cure(name)
            )

    def _make(self, content: Content) -> SimImage:
        id = f"{self.ceph.next_number():x}"
        if isinstance(content, Blank):
            if content.size <= 0:
                raise ImageInvalid(f"an image of {content.size} bytes cannot be made")
            return SimImage(id=id, size=whole_sectors(content.size))
        if isinstance(content, Restored):
            return SimImage(id=id, size=RESTORED, content=f"backup {content.id}")
        name, least = RbdName.parse(content.path), whole_sectors(content.size or 0)
        if name is None:
            size, allocated, data = self._file(content)
        else:
            source = self.ceph.find(name)
            self._refuse_held(name)
            size, allocated, data = source.size, source.allocated, source.content
        clone = name is not None and isinstance(content, CloneOf)
        if allocated > self.ceph.free and not clone:
            raise NoSpace(f"{self.pool} has {format_bytes(self.ceph.free)} left", cure="free some space")
        return SimImage(
            id=id,
            size=max(size, least),
            allocated=0 if clone else allocated,
            parent=content.path if clone else None,
            content=data,
        )

    def _file(self, content: CopyOf | CloneOf) -> tuple[int, int, str]:
        files = self.files.of(content.path)
        file = files.get(content.path)
        if files.opened_by.get(content.path):
            raise ImageInUse(f"{content.path} is being written")
        if isinstance(content, CloneOf) and content.format not in (None, file.format):
            raise ImageInvalid(f"{content.path} is said to be {content.format}, but is not")
        return file.size, file.allocated, file.content
