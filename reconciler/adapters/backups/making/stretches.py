"""The work on the stretches of one disk: read, compare, store, and say in lines what they consist of.

Invariant: a line is taken over as it is, or pieced together from old pieces and bytes that were read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from reconciler.adapters.backups.making.blocks import BlockWriter
from reconciler.adapters.backups.vcl_restore import Blocks, parse
from reconciler.planning.backups.batches import GATHERED, Entry
from reconciler.planning.backups.changes import KEPT, READ, STRETCH, ZERO, Map, differing, length_of, runs
from reconciler.planning.backups.pieces import Piece, line, patched, too_many, whole
from reconciler.resources.errors import SourceDiffers

_SAMPLE = 64 << 10
_NEAR = 32 << 10
"""Changes with less than this between them are read in one go."""
_ZEROS = bytes(STRETCH)

Read = Callable[[int, int], bytes]
Change = tuple[int, bytes | int]
"""An offset in a stretch, and new bytes there or how many zeros."""


class StretchWriter:
    """Of one disk; for any number of threads. `old`: the blocks of the last backup; `compare`: nobody knows
    what changed, so that what is read is compared with them."""

    def __init__(self, read: Read, size: int, writer: BlockWriter, old: Blocks, *, compare: bool) -> None:
        self._read = read
        self._size = size
        self._writer = writer
        self._old = old
        self._compare = compare

    def write(self, batch: list[Entry], sampled: float) -> str:
        """The lines of these stretches; their blocks are stored. `sampled`, from 0 to 1, says where to look
        at those that are checked. Raises SourceDiffers, Damaged and what source and target raise."""
        page = _Page(self._writer)
        for entry in batch:
            if entry.found is not None:
                self._changed(entry, entry.found, page)
                continue
            if entry.sample:
                self._check(entry, sampled)
            page.keep(entry.text)
        return page.finish()

    def _changed(self, entry: Entry, found: Map, page: _Page) -> None:
        length = length_of(entry.number, self._size)
        old = parse(entry.text)[1] if entry.text else []
        if KEPT in found and not too_many(old):
            page.patch(entry.number, old, self._changes(entry.number, found, length), length)
            return
        data = self._all(entry.number, found, length)
        if data == _ZEROS[:length]:
            return
        name = self._writer.name(data)
        if self._compare and entry.text:
            if name == whole(entry.text):
                page.keep(entry.text)
                return
            before = self._old.stretch(old).ljust(length, b"\0")
            changed = differing(before, data)
            if 2 * changed.count(READ) < len(changed) and not too_many(old) and not self._writer.has(name):
                changes = ((at, data[at : at + count]) for at, count, mark in runs(changed, length) if mark)
                page.patch(entry.number, old, changes, length, name)
                return
        self._writer.store(data, name)
        page.keep(line(entry.number, [(length, name, 0)]))

    def _all(self, number: int, found: Map, length: int) -> bytes:
        """All bytes of a stretch. Where its map says zeros, nothing is read."""
        start = number * STRETCH
        if ZERO not in found:
            return self._read(start, length)
        data = bytearray(length)
        for at, count, mark in runs(found, length):
            if mark != ZERO:
                data[at : at + count] = self._read(start + at, count)
        return bytes(data)

    def _changes(self, number: int, found: Map, length: int) -> Iterator[Change]:
        """The changes of a stretch, in order. Those near each other are read in one go."""
        start = number * STRETCH
        near: list[tuple[int, int]] = []
        for at, count, mark in (*runs(found, length), (length + _NEAR, 0, ZERO)):
            if near and mark != KEPT and (mark == ZERO or at - sum(near[-1]) >= _NEAR):
                first = near[0][0]
                data = self._read(start + first, sum(near[-1]) - first)
                yield from ((each, data[each - first : each - first + size]) for each, size in near)
                near = []
            if mark == READ:
                near.append((at, count))
            elif mark == ZERO and count:
                yield at, count

    def _check(self, entry: Entry, where: float) -> None:
        """Compare some of an unchanged stretch with what the last backup has."""
        length = length_of(entry.number, self._size)
        at = int(where * max(0, length - _SAMPLE)) // 512 * 512
        start = entry.number * STRETCH + at
        old = self._old.stretch(parse(entry.text)[1])[at : at + _SAMPLE]
        if self._read(start, len(old)) != old:
            raise SourceDiffers(
                f"bytes {start} to {start + len(old)} have changed, which the storage says they have not",
                cure="run the backup again: it reads everything. Tell Ceph's developers if it happens again",
            )


class _Page:
    """Lines in order, some of which wait for the name of the block that gathers small changes."""

    def __init__(self, writer: BlockWriter) -> None:
        self._writer = writer
        self._done: list[str] = []
        self._waiting: list[str | Callable[[str], str]] = []
        self._data = bytearray()

    def keep(self, text: str) -> None:
        """A line that is complete."""
        self._waiting.append(text)

    def patch(
        self, number: int, old: list[Piece], changes: Iterator[Change], length: int, name: str = ""
    ) -> None:
        """A line of old pieces with the changes over them."""
        read = list(changes)
        if len(self._data) + sum(len(data) for _, data in read if not isinstance(data, int)) > GATHERED:
            self._store()
        new: list[tuple[int, int, int]] = []
        for at, data in read:
            if isinstance(data, int):
                new.append((at, data, -1))
            elif data == _ZEROS[: len(data)]:
                new.append((at, len(data), -1))
            else:
                new.append((at, len(data), len(self._data)))
                self._data += data

        def text(block: str) -> str:
            fresh = ((at, (count, "" if spot < 0 else block, max(spot, 0))) for at, count, spot in new)
            pieces = patched(old, fresh, length)
            return line(number, pieces, name) if any(block for _, block, _ in pieces) else ""

        self._waiting.append(text)

    def finish(self) -> str:
        """All lines."""
        self._store()
        return "".join(self._done)

    def _store(self) -> None:
        block = self._writer.store(self._data, self._writer.name(self._data)) if self._data else ""
        self._done += [text if isinstance(text, str) else text(block) for text in self._waiting]
        self._waiting, self._data = [], bytearray()
