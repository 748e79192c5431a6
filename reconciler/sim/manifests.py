"""The manifest directory's twins: in memory, with every fault that a file system can have on request.

What the real one promises, these promise too (reconciler/testing/manifest_directory_contract.py).
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from itertools import count
from typing import Any

from reconciler.planning.manifests.placing_files import conflict_name, keeps_conflict, path_problem
from reconciler.planning.manifests.rest import REWINDING, copied_by, copy_at_work, git_at_work
from reconciler.resources.errors import ConflictError, ManifestDirectoryError
from reconciler.resources.scans import Base, ManifestFile, Scan


@dataclass(slots=True)
class DirectoryFaults:
    """`problem`: the scan is incomplete, and why; `gone`: there is no directory; `full`: no writes;
    `unreadable`, `unwritable`: path -> why; `busy`: a tool is at work in it, and which; `indexed`: when git
    wrote its index, for as long as a rebase or a bisect goes on; `slow`: the seconds that a scan takes."""

    problem: str = ""
    gone: bool = False
    full: bool = False
    busy: str = ""
    indexed: float = 0.0
    slow: float = 0.0
    unreadable: dict[str, str] = field(default_factory=dict)
    unwritable: dict[str, str] = field(default_factory=dict)
    ignored: dict[str, str] = field(default_factory=dict)


class MemoryManifestDirectory:
    """`files` is the directory: tests change it like a user, then call `hint`; `modified`: the times of some;
    `now()`: the time that a file gets which is written, 0.0 for none.
    Files such as `.git/MERGE_HEAD` or `.web.yaml.Xu81bc` are those of tools at work.
    `before_write` is called just before a write looks at the file, as another program's write would happen.
    `node` names conflict files."""

    def __init__(self, node: str = "r1", now: Callable[[], float] = float) -> None:
        self.node = node
        self.now = now
        self.files: dict[str, bytes] = {}
        self.modified: dict[str, float] = {}
        self.marker = ""
        self.faults = DirectoryFaults()
        self.before_write: Callable[[], None] | None = None
        self.scans = 0
        self._hints: asyncio.Queue[None] = asyncio.Queue()

    def hint(self) -> None:
        """Tell the loop that something changed."""
        self._hints.put_nowait(None)

    async def scan(self, *, timeout: float) -> Scan:
        """What `files` holds, through the faults."""
        self.scans += 1
        if self.faults.slow:
            await asyncio.sleep(self.faults.slow)
        if self.faults.gone:
            return Scan(complete=False, problem="the directory is not there; create or mount it")
        found = [self._file(path) for path in sorted(self.files) if not path_problem(path)]
        problems = [self.faults.problem] if self.faults.problem else []
        problems += [file.error for file in found if file.data is None]
        return Scan(
            files=tuple(found),
            complete=not problems,
            marker=self.marker,
            problem="; ".join(problems),
            ignored=dict(self.faults.ignored),
            busy=self.faults.busy or self._busy(),
            passing=self.faults.indexed if REWINDING & self._git() else 0.0,
            conflicts=tuple(path for path in sorted(self.files) if keeps_conflict(path.rpartition("/")[2])),
        )

    async def initialise(self, marker: str) -> None:
        """Mark the directory."""
        self._require_room("the marker")
        self.marker = marker

    async def write(self, path: str, data: bytes, *, expect: str | None) -> None:
        """See the port."""
        self._require_room(path, path_problem(path) or self._obstacle(path))
        self._expect(path, expect)
        self.save(path, data)
        self.hint()

    def save(self, path: str, data: bytes) -> None:
        """Any program writes the file."""
        self.files[path], self.modified[path] = data, self.now()

    async def remove(self, path: str, *, expect: str) -> None:
        """See the port."""
        self._require_room(path, path_problem(path))
        self._expect(path, expect)
        del self.files[path]
        self.hint()

    async def keep(self, path: str, data: bytes) -> str:
        """See the port."""
        self._require_room(path, path_problem(path))
        parent, slash, name = path.rpartition("/")
        for number in count(1):
            kept = parent + slash + conflict_name(name, self.node, number)
            if self.files.setdefault(kept, data) == data:
                return kept
        raise AssertionError("numbers do not end")

    async def changes(self) -> AsyncIterator[None]:
        """A hint for each burst of calls of `hint`."""
        while True:
            await self._hints.get()
            while not self._hints.empty():
                self._hints.get_nowait()
            yield

    def _git(self) -> frozenset[str]:
        """What git's directory holds."""
        inside = (path.removeprefix(".git/") for path in self.files if path.startswith(".git/"))
        return frozenset(path.partition("/")[0] for path in inside)

    def _busy(self) -> str:
        parts = ((copied_by(part), path) for path in sorted(self.files) for part in path.split("/"))
        copies = (copy_at_work(tool, path) for tool, path in parts if tool)
        return git_at_work(self._git(), ".git") or next(copies, "")

    def _file(self, path: str) -> ManifestFile:
        if path in self.faults.unreadable:
            return ManifestFile(path=path, data=None, error=self.faults.unreadable[path])
        data = self.files[path]
        return ManifestFile(
            path=path, data=data, digest=sha256(data).hexdigest(), modified=self.modified.get(path, 0.0)
        )

    def _obstacle(self, path: str) -> str:
        """A file where a directory is needed, or the other way round."""
        parts = path.split("/")
        for end in range(1, len(parts)):
            if "/".join(parts[:end]) in self.files:
                return f"{'/'.join(parts[:end])} is a file"
        inside = any(other.startswith(f"{path}/") for other in self.files)
        return "it is a directory" if inside else ""

    def _require_room(self, path: str, problem: str = "") -> None:
        problem = problem or self.faults.unwritable.get(path, "")
        if self.faults.gone or self.faults.full or problem:
            raise ManifestDirectoryError(
                f"{path} was not written, and is as it was: {problem or 'it is full'}"
            )

    def _expect(self, path: str, expect: str | None) -> None:
        if self.before_write is not None:
            self.before_write()
        there = self.files.get(path)
        if (sha256(there).hexdigest() if there is not None else None) != expect:
            raise ConflictError(f"{path} was changed by somebody else just now", cure="try again")


class MemoryBaseStore:
    """What a node remembers, in memory; `full` makes saving fail."""

    def __init__(self, base: Base | None = None) -> None:
        self.base = base or Base()
        self.full = False

    async def load(self) -> Base:
        """What was saved last."""
        return self.base

    async def save(self, base: Base) -> None:
        """Remember it."""
        if self.full:
            raise ManifestDirectoryError("the state directory is full")
        self.base = base


class MemoryStoppedList:
    """In `names`; `gone`: there is no directory."""

    def __init__(self) -> None:
        self.names: frozenset[str] = frozenset()
        self.gone = False

    async def read(self) -> frozenset[str]:
        """See StoppedList."""
        return self.names

    async def write(self, names: Collection[str]) -> None:
        """See StoppedList."""
        if self.gone:
            raise ManifestDirectoryError("there is no manifest directory")
        self.names = frozenset(names)


class MemoryStatusSink:
    """What is shown, in `shown`; `writes` counts."""

    def __init__(self) -> None:
        self.shown: dict[tuple[str, str], Mapping[str, Any]] = {}
        self.writes = 0
        self.full = False

    async def names(self) -> frozenset[tuple[str, str]]:
        """Everything that is shown."""
        return frozenset(self.shown)

    async def write(self, kind: str, name: str, document: Mapping[str, Any]) -> None:
        """Show it."""
        if self.full:
            raise ManifestDirectoryError("the status tree is full")
        self.writes += 1
        self.shown[kind, name] = document

    async def remove(self, kind: str, name: str) -> None:
        """Show it no more."""
        self.shown.pop((kind, name), None)
