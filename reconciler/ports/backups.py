"""What backups are made of: a disk that stands still (`BackupSource`), and a place to keep them
(`BackupTarget`).

Both are used by several threads at once, and block.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Protocol

from reconciler.planning.backups.changes import Change


class BackupSource(Protocol):
    """One disk at one moment: a snapshot, or an image that nobody writes to. Raises DiskError."""

    @property
    def size(self) -> int:
        """In bytes."""
        ...

    @property
    def image(self) -> str:
        """Which image it is; no other one ever has the same."""
        ...

    @property
    def snapshot(self) -> str:
        """By what `changes` finds this moment again; empty when it cannot."""
        ...

    def read(self, offset: int, length: int) -> bytes: ...

    def data(self) -> Iterator[Change]:
        """What may be other than zeros, in order. One of no length, here and in `changes`, tells how far a
        long search has come."""
        ...

    def changes(self, since: str) -> Iterator[Change] | None:
        """What may differ from an earlier `snapshot` of the same image, in order. None: that cannot be
        told."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """A file of a target: its size in bytes, and when it was written, in seconds of the target's own
    clock."""

    size: int
    written: float


class BackupTarget(Protocol):
    """A directory of files that never change. Names are relative, with '/'; directories are made as needed.

    Raises FileNotFoundError for a file that is not there, NoSpace, and TargetUnavailable for all other
    trouble. `read` may tell of one file that the disk does not give back by `Unreadable` of vcl-restore.
    """

    @property
    def patience(self) -> float:
        """Seconds after which every host has seen what any host did: 0 where only this one writes."""
        ...

    def read(self, name: str, offset: int = 0, length: int = -1) -> bytes: ...

    def names(self, directory: str) -> list[str]:
        """What is in a directory; nothing when there is none."""
        ...

    def find(self, name: str) -> Found | None: ...

    def write(self, name: str, content: Iterable[bytes]) -> None:
        """A file, which is on the disk before it gets its name; an older one of that name is replaced."""
        ...

    def move(self, name: str, to: str) -> None: ...

    def remove(self, name: str) -> None: ...

    def settle(self, directory: str) -> None:
        """The names in a directory are on the disk afterwards."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """`done` and `total` are bytes of the disks; `rate` in bytes of them a second; `left` in seconds."""

    done: int
    total: int
    rate: float
    left: float
