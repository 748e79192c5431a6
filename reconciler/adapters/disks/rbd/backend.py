"""DiskBackend `rbd`: images in a Ceph pool, for VMs that can run on any node.

Invariant: nothing blocks the event loop, everything has a deadline, and what is unknown raises
PoolUnavailable. How images are made so that a name never means half of one: images.py.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
import uuid
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any, assert_never

import rados

from reconciler.adapters.disks.directory import require_reader, usable_source, whole_sectors, with_file
from reconciler.adapters.disks.identity import identity as file_identity
from reconciler.adapters.disks.qemu_img import QemuImg
from reconciler.adapters.disks.rbd import blocklist, guests, snapshots
from reconciler.adapters.disks.rbd.backups import restored_image
from reconciler.adapters.disks.rbd.cluster import Clusters
from reconciler.adapters.disks.rbd.copying import copy
from reconciler.adapters.disks.rbd.errors import ceph_errors
from reconciler.adapters.disks.rbd.images import Images
from reconciler.adapters.disks.rbd.sources import OpenSource, file_source, image_source
from reconciler.adapters.host.blocking import Workers
from reconciler.adapters.host.event_loop import to_the_end
from reconciler.ports.backup_runner import BackupReader
from reconciler.ports.disks import NetworkImages, Progress
from reconciler.resources.domains import GuestKey
from reconciler.resources.errors import (
    DiskError,
    ImageInUse,
    ImageInvalid,
    ImageMissing,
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
from reconciler.resources.infrastructure import RbdPool
from reconciler.resources.quantity import format_bytes
from reconciler.resources.snapshots import ImageSnapshot
from reconciler.resources.virtualmachine import DiskFormat

CALL_SECONDS = 60.0
"""For the short calls of `create`."""
LEFT_OVER_SECONDS = 45.0
"""How long an image that a daemon was building when it died may still count as open: Ceph's 30, and some."""
REFUSING = frozenset({"full", "full_quota"})
FILLING = frozenset({"nearfull", "backfillfull"}) | REFUSING
"""Flags of a Ceph pool."""


class RbdBackend:
    """The pool of `spec`. `cluster_uid` is vcl's; `state`: a directory for what guests' QEMU reads.
    Constructing it does no I/O. It is a NetworkImages too."""

    def __init__(
        self,
        spec: RbdPool,
        *,
        clusters: Clusters,
        cluster_uid: str,
        state: Path,
        backups: BackupReader | None = None,
    ) -> None:
        self._spec = spec
        self._clusters = clusters
        self._cluster = clusters.get(spec.conf, spec.user)
        self._images = Images(cluster=self._cluster, pool=spec.pool, namespace=spec.namespace)
        self._cluster_uid = cluster_uid
        self._state = state
        self._conf = ""
        self._qemu_img = QemuImg()
        self._backups = backups
        self._workers = Workers(f"rbd-{spec.pool}")
        self._copiers = Workers(f"rbd-copy-{spec.pool}")
        self._closed = False

    @property
    def network(self) -> NetworkImages | None:
        return self

    async def inspect(self, image: str, *, timeout: float) -> ImageInfo | None:
        def look() -> ImageInfo | None:
            info = self._images.inspect(image)
            return None if info is None else replace(info, access=self._access())

        return await self._call(look, timeout)

    async def create(
        self, image: str, content: Content, *, format: DiskFormat | None, operation: str, progress: Progress
    ) -> ImageInfo:
        if format not in (None, DiskFormat.RAW):
            raise ImageInvalid(
                f"the image '{image}' cannot be {format}: images of an RBD pool are raw",
                cure="leave `format` out; snapshots and clones are RBD's own",
            )
        partial = await self._begin(image, operation)
        try:
            await self._fill(image, partial, content, progress)
            await self._in_turn(image, lambda: self._images.publish(partial, image))
        except BaseException:
            # Given up when its turn does not come: later it could meet another node's try under this name.
            with contextlib.suppress(DiskError):
                await to_the_end(self._in_turn(image, lambda: self._images.discard(partial)))
            raise
        progress(1.0)
        return await self._existing(image, CALL_SECONDS)

    async def grow(self, image: str, size: int, *, timeout: float) -> ImageInfo:
        info = await self._existing(image, timeout)
        size = whole_sectors(size)
        if size == info.size:
            return info
        if size < info.size:
            raise ShrinkRefused(
                f"the image '{image}' has {format_bytes(info.size)}: never shrunk to {format_bytes(size)}",
                cure="ask for its present size; to use less space, copy the data to a new disk",
            )
        found = await self.holders(image, timeout=timeout)
        if found:
            raise ImageInUse(
                f"the image '{image}' cannot be grown: {found[0].description}",
                cure=found[0].cure(self._images.name(image)),
            )
        await self._call(lambda: self._images.resize(image, size), timeout)
        return await self._existing(image, timeout)

    async def trash(self, image: str, *, timeout: float) -> str | None:
        info = await self._in_turn(image, lambda: self._images.inspect(image), timeout)
        found = RbdIdentity.parse(info.identity) if info is not None else None
        if found is None:
            return None
        await self._call(
            lambda: self._images.trash(image), timeout, self._images.name(image), see_through=True
        )
        return f"rbd trash restore {found.where}"

    async def identify(self, path: str, *, timeout: float) -> str:
        name = RbdName.parse(path)
        if name is not None:
            self._require_ours(name)
            return await self._call(lambda: self._images.identity(name), timeout)
        if not path.startswith("/"):
            raise ImageInvalid(f"'{path}' is neither an absolute path nor rbd:POOL/IMAGE")
        return await self._call(lambda: with_file(path, lambda fd: file_identity(fd, path)), timeout)

    async def holders(self, image: str, *, timeout: float) -> tuple[Holder, ...]:
        return await self._call(lambda: self._images.holders(image), timeout)

    async def capacity(self, *, timeout: float) -> PoolCapacity:
        return await self._call(self._capacity, timeout)

    def close(self) -> None:
        """Let go of the worker threads and of the connection."""
        if not self._closed:
            self._closed = True
            self._workers.close()
            self._copiers.close()
            self._clusters.give_back(self._cluster)

    # NetworkImages.

    async def holders_of(self, identity: str, *, timeout: float) -> tuple[Holder, ...] | None:
        parsed = RbdIdentity.parse(identity)
        if parsed is None:
            return None
        return await self._call(lambda: self._images.holders_by_id(parsed), timeout)

    async def cut_off(self, holders: tuple[Holder, ...], identity: str, *, timeout: float) -> None:
        parsed = RbdIdentity.parse(identity)
        if parsed is None or not holders:
            return

        def cut() -> None:
            with self._answers():
                blocklist.add(self._cluster, (holder.client for holder in holders))
            self._images.break_locks(parsed, holders)

        await self._call(cut, timeout)

    async def guest_key(self, *, timeout: float) -> GuestKey | None:
        user = self._spec.qemu_user

        def find() -> GuestKey:
            self._conf = self._make_conf()
            with self._answers():
                value = guests.find_key(self._cluster, user, self._spec.qemu_keyring)
                usage = f"vcl client.{user} {self._cluster.fsid()} {self._cluster_uid}"
                return GuestKey(secret=self._secret(), usage=usage, value=value)

        return await self._call(find, timeout)

    # SnapshotPool.

    async def snapshots(self, image: str, *, timeout: float) -> tuple[ImageSnapshot, ...]:
        return await self._call(lambda: snapshots.found(self._images, image), timeout)

    async def at_once(self, image: str, *, timeout: float) -> bool:
        """Always: Ceph keeps the objects that are written anew."""
        return True

    async def take(self, image: str, name: str, progress: Progress) -> None:
        await self._in_turn(image, lambda: snapshots.take(self._images, image, name), None)
        progress(1.0)

    async def note(self, image: str, name: str, note: str, *, timeout: float) -> None:
        await self._in_turn(image, lambda: snapshots.note(self._images, image, name, note), timeout)

    async def drop(self, image: str, name: str, *, timeout: float) -> None:
        await self._in_turn(image, lambda: snapshots.drop(self._images, image, name), timeout)

    async def announce(self, image: str, name: str, *, timeout: float) -> None:
        await self._to_the_end(image, lambda: snapshots.announce(self._images, image, name))

    async def revert(self, image: str, name: str, progress: Progress) -> None:
        await self._to_the_end(image, lambda: snapshots.revert(self._images, image, name))
        progress(1.0)

    # Parts.

    def _secret(self) -> str:
        """The same on all nodes and for ever, for this cluster's guests and their Ceph user."""
        name = f"vcl/{self._cluster_uid}/{self._cluster.fsid()}/client.{self._spec.qemu_user}"
        return str(uuid.uuid5(uuid.NAMESPACE_OID, name))

    def _access(self) -> RbdAccess:
        """How guests reach the pool, by the configuration that was made with their key. Blocks."""
        conf = self._conf or self._make_conf()
        with self._answers():
            monitors = self._cluster.monitors()
        return RbdAccess(monitors=monitors, user=self._spec.qemu_user, secret=self._secret(), config=conf)

    def _make_conf(self) -> str:
        """The guests' configuration of Ceph, made unless the pool names one. Blocks."""
        if self._spec.qemu_conf is not None:
            return self._spec.qemu_conf
        name = f"{self._cluster.fsid()}-{self._spec.qemu_user}.conf"
        return guests.place_conf(self._spec.conf, self._state, name, self._spec.qemu_user)

    def _require_ours(self, name: RbdName) -> None:
        if (name.pool, name.namespace) != (self._spec.pool, self._spec.namespace):
            raise ImageInvalid(f"{name.path} is not in {self._images.where}")

    async def _begin(self, image: str, operation: str) -> str:
        """The name to build under. A left-over that still counts as open is waited for."""
        deadline = time.monotonic() + LEFT_OVER_SECONDS
        while True:
            try:
                return await self._in_turn(image, lambda: self._images.begin(image, operation), None)
            except ImageInUse:
                if time.monotonic() > deadline:
                    raise
                await asyncio.sleep(1.0)

    async def _fill(self, image: str, partial: str, content: Content, progress: Progress) -> None:
        match content:
            case Blank(size=size):
                if size <= 0:
                    raise ImageInvalid(f"an image of {size} bytes cannot be made")
                rounded = whole_sectors(size)
                await self._in_turn(image, lambda: self._images.create(partial, rounded))
            case CopyOf(path=origin, size=size):
                await self._copy(partial, origin, None, size, progress)
            case CloneOf(path=origin, format=said, size=size):
                template, least = RbdName.parse(origin), whole_sectors(size or 0)
                found = None
                if template is not None:
                    found = await self._in_turn(image, lambda: self._images.clone(partial, template))
                if found is None:  # RBD clones RBD images only, and not all of them
                    await self._copy(partial, origin, said, size, progress)
                elif least > found:
                    await self._in_turn(image, lambda: self._images.resize(partial, least))
            case Restored():
                reader = require_reader(self._backups)
                size = await self._copiers.call_to_the_end(lambda stop: reader.size(content))
                await self._in_turn(image, lambda: self._images.create(partial, whole_sectors(size)))

                def write(stop: threading.Event) -> None:
                    with restored_image(self._images, partial, fresh=True) as output:
                        reader.write(content, output, progress, stop)

                await self._copiers.call_to_the_end(write)
            case _:
                assert_never(content)

    async def _copy(
        self, partial: str, origin: str, said: DiskFormat | None, size: int | None, progress: Progress
    ) -> None:
        name = RbdName.parse(origin)
        if name is not None:
            await self._copiers.call_to_the_end(
                lambda stop: self._copy_image(name, partial, size, progress, stop)
            )
            return
        source = await usable_source(origin, said, self._qemu_img, self._call)
        async with file_source(source, self._qemu_img, self._call) as opened:
            await self._copiers.call_to_the_end(
                lambda stop: self._write(opened, origin, partial, size, progress, stop)
            )

    def _copy_image(
        self, name: RbdName, partial: str, size: int | None, progress: Progress, stop: threading.Event
    ) -> None:
        with self._answers(name.spec), self._cluster.pool(name.pool, name.namespace) as context:
            opened, source = image_source(context, name.image)
            with contextlib.closing(opened):
                if "@" not in name.image:
                    self._images.refuse_writers(name, opened)
                self._write(source, name.spec, partial, size, progress, stop)

    def _write(
        self,
        source: OpenSource,
        origin: str,
        partial: str,
        size: int | None,
        progress: Progress,
        stop: threading.Event,
    ) -> None:
        """Make the image with the source's content. Blocks for as long as it takes."""
        free = self._capacity().free
        if free and source.needed > free:
            raise NoSpace(
                f"a copy of {origin} takes {format_bytes(source.needed)}, and {self._images.where} has "
                f"{format_bytes(free)} left",
                cure="free some space, raise the pool's quota, or use another pool",
            )
        self._images.create(partial, max(whole_sectors(size or 0), whole_sectors(source.size)))
        with self._images.writable(partial) as target:
            copy(source.reader, source.extents, target, progress, stop)

    def _capacity(self) -> PoolCapacity:
        """What the pool holds and may still take; nothing but the quota is known while no manager runs."""
        with self._answers():
            with self._images.context() as context, contextlib.suppress(rados.ObjectNotFound):
                context.stat("rbd_directory")  # the monitors answer also when no OSD does
            pools = self._cluster.command(prefix="df")[0]["pools"]
            ours = [pool["stats"] for pool in pools if pool["name"] == self._spec.pool]
            osds = self._cluster.command(prefix="osd dump")[0]
        pool: dict[str, Any] = next(
            (each for each in osds["pools"] if each["pool_name"] == self._spec.pool), {}
        )
        quota = pool.get("quota_max_bytes", 0)
        flags = FILLING & set(str(pool.get("flags_names", "")).split(","))
        stats: dict[str, int] = ours[0] if ours else {}
        used, left = int(stats.get("stored", 0)), int(stats.get("max_avail", 0))
        if quota:
            allowed = max(0, int(quota) - used)
            left = min(left, allowed) if stats else allowed
        full = ", ".join(sorted(flags))
        return PoolCapacity(total=used + left, free=left, full=full, refuses=bool(flags & REFUSING))

    async def _existing(self, image: str, timeout: float) -> ImageInfo:
        info = await self.inspect(image, timeout=timeout)
        if info is None:
            raise ImageMissing(f"there is no image '{image}' in {self._images.where}")
        return info

    def _answers(self, where: str = "") -> contextlib.AbstractContextManager[None]:
        return ceph_errors(where or self._images.where, user=self._spec.user, pool=self._spec.pool)

    async def _in_turn[T](self, image: str, work: Callable[[], T], timeout: float | None = CALL_SECONDS) -> T:
        """A change of that image. One that comes late finds by its name what came since, and a removal beside
        a rename leaves a name that can neither be opened nor be made again."""
        return await self._call(work, timeout, self._images.name(image))

    async def _to_the_end(self, image: str, work: Callable[[], None]) -> None:
        await self._copiers.call_to_the_end(lambda stop: work(), about=self._images.name(image))

    async def _call[T](
        self,
        work: Callable[[], T],
        timeout: float | None = CALL_SECONDS,
        about: RbdName | None = None,
        *,
        see_through: bool = False,
    ) -> T:
        if self._closed:
            raise PoolUnavailable(f"{self._images.where} is closed")
        try:
            return await self._workers.call(work, timeout=timeout, about=about, see_through=see_through)
        except TimeoutError as error:
            raise PoolUnavailable(
                f"{self._images.where} did not answer within {timeout:g} s",
                cure=f"look at `ceph status`, and at `ceph auth get client.{self._spec.user}`: without any "
                "osd caps it gets no answer",
            ) from error
