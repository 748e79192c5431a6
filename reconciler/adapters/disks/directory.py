"""DiskBackend `directory`: images as qcow2 and raw files in a directory, made and grown with qemu-img.

Invariant: nothing blocks the event loop, everything has a deadline, and what is unknown raises
PoolUnavailable. How files become images, and what keeps a name from meaning half an image: pool_directory.py.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import threading
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any, assert_never

from reconciler.adapters.disks.file_output import FileOutput
from reconciler.adapters.disks.file_snapshots import FileSnapshots
from reconciler.adapters.disks.files import (
    PoolDirectory,
    Source,
    choose_format,
    file_name,
    find_source,
    storage_errors,
)
from reconciler.adapters.disks.holders import holders
from reconciler.adapters.disks.identity import identity
from reconciler.adapters.disks.qemu_img import QemuImg
from reconciler.adapters.host.blocking import Workers
from reconciler.adapters.host.event_loop import to_the_end
from reconciler.ports.backup_runner import BackupReader
from reconciler.ports.disks import NetworkImages, Progress
from reconciler.resources.errors import (
    DiskError,
    HasClones,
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
    Restored,
)
from reconciler.resources.quantity import format_bytes
from reconciler.resources.snapshots import ImageSnapshot
from reconciler.resources.virtualmachine import DiskFormat

FILE_SECONDS = 60.0
"""For the short file operations of `create`."""

_SECTOR = 512


class DirectoryBackend:
    """The pool in `path`. `remembered`: a file of this node (in the daemon's state directory) that keeps the
    pool's id, so that an unmounted directory is noticed also after a restart. Constructing it does no I/O."""

    def __init__(
        self,
        path: Path,
        default_format: DiskFormat = DiskFormat.QCOW2,
        *,
        remembered: Path | None = None,
        qemu_img: str = "qemu-img",
        backups: BackupReader | None = None,
    ) -> None:
        self._directory = PoolDirectory(path, remembered=remembered)
        self._snapshots = FileSnapshots(self._directory)
        self._default_format = default_format
        self._backups = backups
        self._qemu_img = QemuImg(qemu_img)
        self._workers = Workers(f"pool-{path.name}")
        self._copiers = Workers(f"copy-{path.name}")

    @property
    def network(self) -> NetworkImages | None:
        """None: files have writers on this host only, or on hosts that nobody but they can tell."""
        return None

    async def mark(self, *, timeout: float) -> str:
        """See MarkedPool."""
        return await self._call(self._directory.mark, timeout)

    async def formerly(self, identity: str, *, timeout: float) -> str:
        """See RenamedPool."""
        return await self._call(lambda: self._directory.formerly(identity), timeout)

    async def layers(self, *, timeout: float) -> Mapping[str, str]:
        """See LayeredPool."""
        found = await self._call(lambda: self._directory.trashed_layers() | self._directory.layers(), timeout)
        return {name.removesuffix(f".{DiskFormat.QCOW2}"): below for name, below in found.items()}

    async def in_trash(self, image: str, *, timeout: float) -> bool:
        """See TrashPool."""
        return await self._call(lambda: self._directory.in_trash(image), timeout)

    async def inspect(self, image: str, *, timeout: float) -> ImageInfo | None:
        return await self._call(lambda: self._directory.inspect(image), timeout)

    async def create(
        self, image: str, content: Content, *, format: DiskFormat | None, operation: str, progress: Progress
    ) -> ImageInfo:
        default = DiskFormat.QCOW2 if isinstance(content, CloneOf) else self._default_format
        chosen = choose_format(image, format, default)
        partial = await self._call(lambda: self._directory.begin(image, operation))
        try:
            await self._fill(str(self._directory.path / partial), chosen, content, progress)
            # Without a deadline: a large image takes as long to reach the disk as it takes.
            info = await self._call(lambda: self._directory.publish(partial, image, chosen), None, image)
        except BaseException:
            with contextlib.suppress(DiskError):
                await to_the_end(self._call(lambda: self._directory.discard(partial)))
            raise
        progress(1.0)
        return info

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
        if info.is_device:
            raise ImageInvalid(f"{info.path} is a block device", cure="grow it where it was made (lvextend)")
        await self._refuse_held(image, info, timeout, "grown")
        await self._qemu_img.resize(info.path, info.format, size, timeout=timeout)
        return await self._existing(image, timeout)

    async def trash(self, image: str, *, timeout: float) -> str | None:
        info = await self._call(lambda: self._directory.inspect(image), timeout, image)
        if info is None:
            return None
        await self._refuse_held(image, info, timeout, "put aside")
        clones = await self._call(lambda: self._directory.clones_of(info.path), timeout)
        if clones:
            raise HasClones(
                f"the image '{image}' is the template of {', '.join(clones)}", cure="delete those first"
            )
        aside = await self._call(lambda: self._directory.trash(image), timeout, image, see_through=True)
        return f"mv -n {shlex.quote(aside)} {shlex.quote(info.path)}" if aside is not None else None

    async def identify(self, path: str, *, timeout: float) -> str:
        if not os.path.isabs(path):
            raise ImageInvalid(f"'{path}' must be an absolute path")
        return await self._call(lambda: with_file(path, lambda fd: identity(fd, path)), timeout)

    async def holders(self, image: str, *, timeout: float) -> tuple[Holder, ...]:
        info = await self.inspect(image, timeout=timeout)
        if info is None:
            return ()
        return await self._call(lambda: with_file(info.path, holders), timeout)

    async def capacity(self, *, timeout: float) -> PoolCapacity:
        return await self._call(self._capacity, timeout)

    def close(self) -> None:
        """Let go of the worker threads."""
        self._workers.close()
        self._copiers.close()

    # SnapshotPool.

    async def snapshots(self, image: str, *, timeout: float) -> tuple[ImageSnapshot, ...]:
        return await self._call(lambda: self._snapshots.found(image), timeout)

    async def at_once(self, image: str, *, timeout: float) -> bool:
        return await self._call(lambda: self._snapshots.shares(image), timeout)

    async def take(self, image: str, name: str, progress: Progress) -> None:
        await self._to_the_end(lambda stop: self._snapshots.take(image, name, progress, stop), image)

    async def begin(self, image: str, name: str, *, timeout: float) -> ImageInfo:
        """See CopiedPool."""
        return await self._call(lambda: self._snapshots.begin(image, name), timeout, image)

    async def finish(self, image: str, name: str) -> None:
        """See CopiedPool."""
        await self._call(lambda: self._snapshots.finish(image, name), None, image)

    async def note(self, image: str, name: str, note: str, *, timeout: float) -> None:
        await self._call(lambda: self._snapshots.note(image, name, note), timeout, image)

    async def drop(self, image: str, name: str, *, timeout: float) -> None:
        await self._call(lambda: self._snapshots.drop(image, name), timeout, image)

    async def announce(self, image: str, name: str, *, timeout: float) -> None:
        await self._to_the_end(lambda stop: self._snapshots.announce(image, name), image)

    async def revert(self, image: str, name: str, progress: Progress) -> None:
        await self._refuse_held(image, await self._existing(image, FILE_SECONDS), FILE_SECONDS, "reverted")
        await self._to_the_end(lambda stop: self._snapshots.revert(image, name, progress, stop), image)

    # Parts.

    def _capacity(self) -> PoolCapacity:
        with self._directory.opened() as directory:
            found = os.fstatvfs(directory)
        return PoolCapacity(total=found.f_blocks * found.f_frsize, free=found.f_bavail * found.f_frsize)

    async def _fill(self, path: str, format: DiskFormat, content: Content, progress: Progress) -> None:
        match content:
            case Blank(size=size):
                if size <= 0:
                    raise ImageInvalid(f"an image of {size} bytes cannot be made")
                await self._qemu_img.create(path, format, whole_sectors(size))
            case CopyOf(path=origin, size=size):
                source = await usable_source(origin, None, self._qemu_img, self._call)
                await self._copy(source, path, format, size, progress)
            case CloneOf(path=origin, format=said, size=size):
                source = await usable_source(origin, said, self._qemu_img, self._call)
                if format is DiskFormat.RAW:  # a raw file cannot refer to another one
                    await self._copy(source, path, format, size, progress)
                else:
                    size = max(whole_sectors(size or 0), source.size)
                    await self._qemu_img.create_clone(path, source.path, source.format, size)
            case Restored():
                await self._restore(path, format, content, progress)
            case _:
                assert_never(content)

    async def _restore(self, path: str, format: DiskFormat, disk: Restored, progress: Progress) -> None:
        reader = require_reader(self._backups)
        size = await self._copiers.call_to_the_end(lambda stop: reader.size(disk))
        raw = path if format is DiskFormat.RAW else f"{path.removesuffix('.tmp')}.raw.tmp"

        def write(stop: threading.Event) -> None:
            output = FileOutput(raw, size)
            try:
                reader.write(disk, output, progress, stop)
            finally:
                output.close()

        try:
            with storage_errors(raw):
                await self._copiers.call_to_the_end(write)
            if raw != path:
                await self._qemu_img.copy(raw, DiskFormat.RAW, path, format, lambda done: None)
        finally:
            if raw != path:
                await to_the_end(self._call(lambda: self._directory.discard(os.path.basename(raw))))

    async def _copy(
        self, source: Source, path: str, format: DiskFormat, size: int | None, progress: Progress
    ) -> None:
        needed = await self._qemu_img.needed(source.path, source.format)
        free = (await self.capacity(timeout=FILE_SECONDS)).free
        if needed > free:
            raise NoSpace(
                f"a copy of {source.path} takes {format_bytes(needed)}, and {self._directory.path} has "
                f"{format_bytes(free)} left",
                cure="free some space, or use another pool",
            )
        await self._qemu_img.copy(source.path, source.format, path, format, progress)
        wanted = whole_sectors(size or 0)
        if wanted > source.size:
            await self._qemu_img.resize(path, format, wanted, timeout=FILE_SECONDS)

    async def _existing(self, image: str, timeout: float) -> ImageInfo:
        info = await self.inspect(image, timeout=timeout)
        if info is None:
            name = file_name(image, self._default_format)
            raise ImageMissing(f"there is no image '{image}' ({self._directory.path / name})")
        return info

    async def _refuse_held(self, image: str, info: ImageInfo, timeout: float, what: str) -> None:
        found = await self._call(lambda: with_file(info.path, holders), timeout)
        if found:
            raise ImageInUse(
                f"the image '{image}' is open in {found[0].description} and cannot be {what}",
                cure="stop that first",
            )

    async def _to_the_end(self, work: Callable[[threading.Event], None], changed: str) -> None:
        await self._copiers.call_to_the_end(work, about=self._directory.path / changed)

    async def _call[T](
        self,
        work: Callable[[], T],
        timeout: float | None = FILE_SECONDS,
        changed: str = "",
        *,
        see_through: bool = False,
    ) -> T:
        """Calls that change one image take turns: one that comes late finds by its name what came since."""
        about = self._directory.path / changed if changed else None
        try:
            return await self._workers.call(work, timeout=timeout, about=about, see_through=see_through)
        except TimeoutError as error:
            path = self._directory.path
            cure = "look at the storage below the pool (a dead NFS server?)"
            raise PoolUnavailable(f"{path} did not answer within {timeout:g} s", cure=cure) from error


async def usable_source(
    path: str,
    format: DiskFormat | None,
    qemu_img: QemuImg,
    on_thread: Callable[[Callable[[], Any]], Awaitable[Any]],
) -> Source:
    """The file to copy or clone, which is whole and which nobody may be writing. Raises DiskError."""
    source: Source = await on_thread(lambda: find_source(path, format))
    writers = await on_thread(lambda: with_file(path, holders))
    if writers:
        raise ImageInUse(
            f"{path} is being written by {writers[0].description}",
            cure="wait until that is done, or stop it",
        )
    if source.format is DiskFormat.QCOW2:
        await qemu_img.require_whole(path)
    return source


def require_reader(reader: BackupReader | None) -> BackupReader:
    """Raises ImageInvalid where there is none."""
    if reader is None:
        raise ImageInvalid("this pool restores no backups")
    return reader


def with_file[T](path: str, ask: Callable[[int], T]) -> T:
    """What `ask` says of an open file. Raises ImageMissing, PoolUnavailable."""
    with storage_errors(path):
        try:
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
        except (FileNotFoundError, NotADirectoryError) as error:
            raise ImageMissing(f"there is no file {path}") from error
        try:
            return ask(descriptor)
        finally:
            os.close(descriptor)


def whole_sectors(size: int) -> int:
    """Rounded up to 512 bytes: what a guest sees has whole sectors."""
    return -(-size // _SECTOR) * _SECTOR
