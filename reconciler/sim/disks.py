"""The twin of the directory backend: files in memory, with the same rules about names, claims and space.

`SimFiles` is one host's (or one shared) file system; several pools and plain files live in it. Tests make
trouble through it: `available`, `free`, `opened_by`, `copy_seconds`.
Invariant: an image that is being made is not there until it is complete.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from reconciler.ports.disks import NetworkImages, Progress
from reconciler.resources.errors import (
    AlreadyExists,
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


@dataclass(frozen=True, slots=True, kw_only=True)
class SimFile:
    """`size`: what a guest sees, `allocated`: what it takes, in bytes; `content`: a word for its data."""

    inode: int
    size: int
    format: DiskFormat
    allocated: int = 0
    backing: str | None = None
    content: str = ""
    reverting: str = ""
    changed: str = "2026-01-01T00:00:00Z"


@dataclass
class SimFiles:
    """`total` bytes in all; `opened_by`: path -> who writes to it; `copy_seconds`: how long a copy takes.
    `shares`: whether copies share their blocks; `notes`: those of snapshots, by path; `copies`: those that a
    hypervisor writes, by image and snapshot.
    `mounted`: what other hosts see too, where this is a host's own.
    `fsid`: what the file system says it is, as do copies of it on other hosts; `pools`: the id that was
    written into each directory that is a pool."""

    fsid: str = "5157a111"
    total: int = 1 << 40
    available: bool = True
    copy_seconds: float = 0.0
    files: dict[str, SimFile] = field(default_factory=dict)
    opened_by: dict[str, tuple[Holder, ...]] = field(default_factory=dict)
    trashed: list[str] = field(default_factory=list)
    pools: dict[str, str] = field(default_factory=dict)
    mounted: SimFiles | None = None
    shares: bool = True
    notes: dict[str, str] = field(default_factory=dict)
    copies: dict[tuple[str, str], SimFile] = field(default_factory=dict)
    _inodes: int = 0

    def __post_init__(self) -> None:
        self._made = self.fsid

    def of(self, path: str) -> SimFiles:
        """The file system on which the host whose own this is has that path."""
        return self.mounted if self.mounted is not None and path in self.mounted.files else self

    def mark(self, directory: str) -> str:
        """The id of the pool there, written when it is first used."""
        return self.pools.setdefault(directory, f"{self._made}{directory.replace('/', '-')}")

    def identity(self, path: str) -> str:
        """Which file it is."""
        home = path.rpartition("/")[0]
        return f"{self.pools.get(home, self.fsid)}/{self.get(path).inode}"

    def add(self, path: str, *, size: int, format: DiskFormat = DiskFormat.RAW, allocated: int = 0) -> None:
        """A file from elsewhere."""
        self.files[path] = SimFile(
            inode=self.next_inode(), size=size, format=format, allocated=allocated or size
        )

    def next_inode(self) -> int:
        self._inodes += 1
        return self._inodes

    @property
    def free(self) -> int:
        return self.total - sum(file.allocated for file in self.files.values())

    @contextmanager
    def held(self, path: str, holder: Holder) -> Iterator[None]:
        """While entered, somebody has the file open for writing."""
        self.opened_by[path] = (*self.opened_by.get(path, ()), holder)
        yield
        self.opened_by[path] = tuple(h for h in self.opened_by[path] if h != holder)

    def get(self, path: str) -> SimFile:
        if path not in self.files:
            raise ImageMissing(f"there is no file {path}")
        return self.files[path]


class SimDisks:
    """`DiskBackend` on a `SimFiles`; the pool is the directory `path`."""

    def __init__(
        self,
        files: SimFiles,
        path: str = "/pool",
        default_format: DiskFormat = DiskFormat.QCOW2,
        *,
        host: SimFiles | None = None,
    ) -> None:
        """`host`: the host's own files, where the pool's are not."""
        self.files = files
        self._host = host or files
        self._path = path
        self._default_format = default_format

    async def mark(self, *, timeout: float) -> str:
        """See MarkedPool."""
        await self._answers(timeout)
        return self.files.mark(self._path)

    async def formerly(self, identity: str, *, timeout: float) -> str:
        """See RenamedPool."""
        await self._answers(timeout)
        home, slash, inode = identity.rpartition("/")
        return f"{self.files.fsid if home == self.files.mark(self._path) else home}{slash}{inode}"

    async def layers(self, *, timeout: float) -> Mapping[str, str]:
        """See LayeredPool."""
        await self._answers(timeout)
        images = {
            path.removeprefix(f"{self._path}/"): file.backing for path, file in self.files.files.items()
        }
        images = self._trashed() | {name: below for name, below in images.items() if below}
        return {
            name.removesuffix(f".{DiskFormat.QCOW2}"): below
            for name, below in sorted(images.items())
            if below is not None and "/" not in name and not name.startswith(".")
        }

    async def in_trash(self, image: str, *, timeout: float) -> bool:
        """See TrashPool."""
        await self._answers(timeout)
        return (image if _suffix(image) else f"{image}.{DiskFormat.QCOW2}") in self._trashed()

    def _trashed(self) -> dict[str, str | None]:
        """What each file of the trash is built on, by the name that it had."""
        trash = f"{self._path}/.trash/"
        return {
            path.removeprefix(trash).rpartition(".")[0]: file.backing
            for path, file in self.files.files.items()
            if path.startswith(trash)
        }

    @property
    def network(self) -> NetworkImages | None:
        """None: these are files."""
        return None

    async def inspect(self, image: str, *, timeout: float) -> ImageInfo | None:
        await self._answers(timeout)
        path = self._find(image)
        return None if path is None else self._info(image, path)

    async def create(
        self, image: str, content: Content, *, format: DiskFormat | None, operation: str, progress: Progress
    ) -> ImageInfo:
        await self._answers(60.0)
        chosen = self._choose(image, content, format)
        if self._find(image) is not None:
            raise AlreadyExists(f"the image '{image}' exists already in {self._path}")
        made = self._make(content, chosen)
        if made.allocated > self.files.free:
            raise NoSpace(f"{self._path} has {format_bytes(self.files.free)} left", cure="free some space")
        if isinstance(content, CopyOf):
            progress(0.5)
            await asyncio.sleep(self.files.copy_seconds)
            await self._answers(60.0)
        path = f"{self._path}/{image}" if _suffix(image) else f"{self._path}/{image}.{chosen}"
        if self._find(image) is not None:
            raise AlreadyExists(f"the image '{image}' exists already in {self._path}")
        self.files.files[path] = made
        progress(1.0)
        return self._info(image, path)

    async def grow(self, image: str, size: int, *, timeout: float) -> ImageInfo:
        path = await self._existing(image, timeout)
        file, size = self.files.files[path], whole_sectors(size)
        if size < file.size:
            raise ShrinkRefused(
                f"the image '{image}' has {format_bytes(file.size)}: never shrunk to {format_bytes(size)}"
            )
        if size > file.size:
            self._refuse_held(image, path)
            self.files.files[path] = replace(file, size=size)
        return self._info(image, path)

    async def trash(self, image: str, *, timeout: float) -> str | None:
        await self._answers(timeout)
        path = self._find(image)
        if path is None:
            return None
        self._refuse_held(image, path)
        clones = sorted(
            name
            for name, file in self.files.files.items()
            if file.backing == path and name.startswith(f"{self._path}/") and name not in self.files.trashed
        )
        if clones:
            raise HasClones(f"the image '{image}' is the template of {', '.join(clones)}")
        for each in (*self._snapshots(path).values(), path):
            aside = f"{self._path}/.trash/{each.rpartition('/')[2].lstrip('.')}.{len(self.files.trashed) + 1}"
            self.files.files[aside] = self.files.files.pop(each)
            self.files.notes.pop(each, None)
            self.files.trashed.append(aside)
        return f"mv -n {aside} {path}"

    async def identify(self, path: str, *, timeout: float) -> str:
        await self._answers(timeout)
        return self._host.of(path).identity(path)

    async def holders(self, image: str, *, timeout: float) -> tuple[Holder, ...]:
        await self._answers(timeout)
        path = self._find(image)
        return () if path is None else self.files.opened_by.get(path, ())

    async def capacity(self, *, timeout: float) -> PoolCapacity:
        await self._answers(timeout)
        return PoolCapacity(total=self.files.total, free=max(0, self.files.free))

    def close(self) -> None:
        """Holds nothing."""

    # SnapshotPool.

    async def snapshots(self, image: str, *, timeout: float) -> tuple[ImageSnapshot, ...]:
        """See SnapshotPool."""
        await self._answers(timeout)
        path = self._find(image)
        found = self._snapshots(path) if path is not None else {}
        return tuple(
            ImageSnapshot(name=name, path=at, size=self.files.get(at).size, note=self.files.notes[at])
            for name, at in sorted(found.items())
        )

    async def at_once(self, image: str, *, timeout: float) -> bool:
        """See SnapshotPool."""
        await self._existing(image, timeout)
        return self.files.shares

    async def begin(self, image: str, name: str, *, timeout: float) -> ImageInfo:
        """See CopiedPool: what the image has now is what the hypervisor copies."""
        path = await self._existing(image, timeout)
        if name in self._snapshots(path):
            raise AlreadyExists(f"the image '{image}' has a snapshot '{name}' already")
        self.files.copies[path, name] = self.files.files[path]
        return replace(self._info(image, path), path=f"{path}@{name}.tmp")

    async def finish(self, image: str, name: str) -> None:
        """See CopiedPool."""
        path = await self._existing(image, 60.0)
        self._keep(path, name, self.files.copies.pop((path, name)))

    def _keep(self, path: str, name: str, as_it_was: SimFile) -> None:
        allocated = 0 if self.files.shares else as_it_was.allocated
        stem, _, suffix = path.rpartition("/")[2].rpartition(".")
        made = f"{self._path}/.{stem}@{name}.{suffix}"
        self.files.files[made] = replace(as_it_was, inode=self.files.next_inode(), allocated=allocated)
        self.files.notes[made] = ""

    async def note(self, image: str, name: str, note: str, *, timeout: float) -> None:
        """See SnapshotPool."""
        path = self._snapshots(await self._existing(image, timeout)).get(name)
        if path is None:
            raise ImageMissing(f"the image '{image}' has no snapshot '{name}'")
        self.files.notes[path] = note

    async def take(self, image: str, name: str, progress: Progress) -> None:
        """See SnapshotPool."""
        path = await self._existing(image, 60.0)
        if name in self._snapshots(path):
            raise AlreadyExists(f"the image '{image}' has a snapshot '{name}' already")
        before = self.files.files[path]
        await self._copying(before, progress)
        self._keep(path, name, before)
        progress(1.0)

    async def drop(self, image: str, name: str, *, timeout: float) -> None:
        """See SnapshotPool."""
        await self._answers(timeout)
        path = self._find(image)
        self.files.copies.pop((path or "", name), None)
        found = self._snapshots(path).get(name) if path is not None else None
        if found is not None:
            del self.files.files[found], self.files.notes[found]

    async def announce(self, image: str, name: str, *, timeout: float) -> None:
        """See SnapshotPool."""
        path = await self._existing(image, timeout)
        if name not in self._snapshots(path):
            raise ImageMissing(f"the image '{image}' has no snapshot '{name}'")
        self.files.files[path] = replace(self.files.files[path], reverting=name)

    async def revert(self, image: str, name: str, progress: Progress) -> None:
        """See SnapshotPool."""
        path = await self._existing(image, 60.0)
        self._refuse_held(image, path)
        found = self._snapshots(path).get(name)
        if found is None:
            raise ImageMissing(f"the image '{image}' has no snapshot '{name}'")
        kept, before = self.files.files[found], self.files.files[path]
        self.files.files[path] = replace(before, content="half of it")
        await self._copying(kept, progress)
        self.files.files[path] = replace(kept, inode=before.inode, allocated=before.allocated)
        progress(1.0)

    async def _copying(self, source: SimFile, progress: Progress) -> None:
        if not self.files.shares:
            if source.allocated > self.files.free:
                raise NoSpace(
                    f"{self._path} has {format_bytes(self.files.free)} left", cure="free some space"
                )
            progress(0.5)
            await asyncio.sleep(self.files.copy_seconds)
            await self._answers(60.0)

    def _snapshots(self, path: str) -> dict[str, str]:
        """The paths of an image's snapshots, by name."""
        home, _, file = path.rpartition("/")
        stem, _, suffix = file.rpartition(".")
        start, end = f"{home}/.{stem}@", f".{suffix}"
        names = [each for each in self.files.notes if each.startswith(start) and each.endswith(end)]
        return {each.removeprefix(start).removesuffix(end): each for each in names}

    # Parts.

    async def _answers(self, timeout: float) -> None:
        await asyncio.sleep(0)
        if not self.files.available:
            raise PoolUnavailable(f"{self._path} did not answer within {timeout:g} s")
        self.files.mark(self._path)

    def _find(self, image: str) -> str | None:
        if not image or image.startswith(".") or "/" in image or not image.isprintable():
            raise ImageInvalid(f"'{image}' cannot name an image")
        suffixes = ("",) if _suffix(image) else ("", *(f".{format}" for format in DiskFormat))
        paths = [f"{self._path}/{image}{suffix}" for suffix in suffixes]
        found = [path for path in paths if path in self.files.files]
        if len(found) > 1:
            raise ImageInvalid(f"the image '{image}' could be {' and '.join(found)}")
        return found[0] if found else None

    async def _existing(self, image: str, timeout: float) -> str:
        await self._answers(timeout)
        path = self._find(image)
        if path is None:
            raise ImageMissing(f"there is no image '{image}' in {self._path}")
        return path

    def _info(self, image: str, path: str) -> ImageInfo:
        file = self.files.files[path]
        below = self._host.of(file.backing).files.get(file.backing) if file.backing else None
        return ImageInfo(
            name=image,
            path=path,
            identity=self.files.identity(path),
            size=file.size,
            format=file.format,
            allocated=file.allocated,
            backing=file.backing,
            backing_changed=below.changed if below is not None else "",
            reverting=file.reverting,
        )

    def _choose(self, image: str, content: Content, asked: DiskFormat | None) -> DiskFormat:
        self._find(image)
        said = _suffix(image)
        if said is not None and asked is not None and said is not asked:
            raise ImageInvalid(f"the image '{image}' cannot be {asked}: its name says {said}")
        return said or asked or (DiskFormat.QCOW2 if isinstance(content, CloneOf) else self._default_format)

    def _make(self, content: Content, format: DiskFormat) -> SimFile:
        if isinstance(content, Blank):
            if content.size <= 0:
                raise ImageInvalid(f"an image of {content.size} bytes cannot be made")
            return SimFile(inode=self.files.next_inode(), size=whole_sectors(content.size), format=format)
        if isinstance(content, Restored):
            inode = self.files.next_inode()
            return SimFile(inode=inode, size=RESTORED, format=format, content=f"backup {content.id}")
        there = self._host.of(content.path)
        source = there.get(content.path)
        if there.opened_by.get(content.path):
            raise ImageInUse(f"{content.path} is being written")
        if isinstance(content, CloneOf) and content.format not in (None, source.format):
            raise ImageInvalid(f"{content.path} is said to be {content.format}, but is not")
        clone = isinstance(content, CloneOf) and format is DiskFormat.QCOW2
        return SimFile(
            inode=self.files.next_inode(),
            size=max(source.size, whole_sectors(content.size or 0)),
            format=format,
            allocated=0 if clone else source.allocated,
            backing=content.path if clone else None,
            content=source.content,
        )

    def _refuse_held(self, image: str, path: str) -> None:
        if found := self.files.opened_by.get(path):
            raise ImageInUse(f"the image '{image}' is open in {found[0].description}")


RESTORED = 1 << 20
"""The size of any disk of a backup."""


def _suffix(image: str) -> DiskFormat | None:
    return next((format for format in DiskFormat if image.endswith(f".{format}")), None)


def whole_sectors(size: int) -> int:
    """Rounded up to 512 bytes."""
    return -(-size // 512) * 512
