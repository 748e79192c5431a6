"""Making a backup: a full list each time, of which only what changed since the last one is read and stored.

Invariants: a backup has its name only when all its blocks are there (`pruning` says how that stays so); and
when anything is amiss with the last backup, the next one reads everything, and also the blocks that it finds
stored already.
"""

from __future__ import annotations

import contextlib
import random
import secrets
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import Any

from reconciler.adapters.backups.making.blocks import BlockWriter
from reconciler.adapters.backups.making.lists import ListWriter
from reconciler.adapters.backups.making.meter import Effort, Meter
from reconciler.adapters.backups.making.publishing import Vanished, publish
from reconciler.adapters.backups.making.stretches import StretchWriter
from reconciler.adapters.backups.vcl_restore import (
    Backup,
    Blocks,
    Damaged,
    Plain,
    RestoreError,
    Unreadable,
    check_block,
)
from reconciler.planning.backups.batches import GATHERED, batches
from reconciler.planning.backups.changes import KEPT, STRETCH, ZERO, Change, by_stretch
from reconciler.ports.backups import BackupSource, BackupTarget
from reconciler.resources.backups import BackupMade
from reconciler.resources.errors import BackupDamaged, BackupError, InvalidInput, SourceDiffers

SUSPECT = ".suspect"
"""Ends the name of an empty file beside a list on which no backup is built."""
_ATTEMPTS = 3
_SAMPLES = 8
_SHARE = 0.001
"""Of what is said to be unchanged, this share is looked at, and of a small disk about so many stretches."""
_COMPARED = 32 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    """What is backed up, as its list says it. `taken`: when the disks stood still; `level`:
    FilesystemConsistent or CrashConsistent, and `reason` why not better; `schedule`: who wanted it, if no
    person."""

    vm: str
    uid: str
    manifest: str
    taken: datetime
    level: str
    reason: str = ""
    schedule: str = ""


def back_up(
    target: BackupTarget,
    subject: Subject,
    disks: Mapping[str, BackupSource],
    *,
    key: Plain | None = None,
    effort: Effort | None = None,
    full: bool = False,
) -> BackupMade:
    """Back up all disks of a VM, by their names. `full`: read everything, whatever is said to have changed.

    Blocks for long. Raises BackupError, NoSpace and what the sources raise; nothing that was there is touched
    then.
    """
    if "/" in subject.vm or subject.vm[:1] in ("", "."):
        raise InvalidInput(f"'{subject.vm}' cannot name a VM")
    key, effort = key or Plain(), effort or Effort()
    base, remark = (None, "") if full else _last(target, subject.vm, key)
    with workers(effort.threads) as pool:
        for _ in range(_ATTEMPTS):
            run = _Run(target, subject, disks, key, effort, pool, wary=full or bool(remark))
            try:
                return run.make(base, remark)
            except Vanished, FileNotFoundError:
                base, remark = None, "what it built on was pruned meanwhile"
            except Damaged as error:
                raise _set_aside(target, base, error, key) from error
            except SourceDiffers:
                _suspect(target, base)
                raise
    raise BackupError("blocks are pruned again and again while the backup runs", cure="prune at another time")


class _Run:
    """One attempt."""

    def __init__(
        self,
        target: BackupTarget,
        subject: Subject,
        disks: Mapping[str, BackupSource],
        key: Plain,
        effort: Effort,
        pool: Executor,
        *,
        wary: bool,
    ) -> None:
        self._target = target
        self._subject = subject
        self._disks = disks
        self._key = key
        self._pool = pool
        self._ahead = 2 * effort.threads
        self._meter = Meter(effort, sum(disk.size for disk in disks.values()))
        self._writer = BlockWriter(target, key, wary=wary)

    def make(self, base: Backup | None, remark: str) -> BackupMade:
        """Read, store and publish. Raises Vanished."""
        subject = self._subject
        name = f"{subject.taken.astimezone(UTC):%Y%m%dT%H%M%SZ}-{secrets.token_hex(4)}"
        with contextlib.closing(ListWriter(name, self._key)) as text:
            done = 0
            for disk, source in self._disks.items():
                text.begin(disk)
                for number, lines in self._lines(disk, source, base, done):
                    text.add(lines)
                    self._meter.reached(done + min(source.size, (number + 1) * STRETCH))
                done += source.size
                self._meter.reached(done)
            publish(
                self._target,
                text.finish(self._head()),
                f"backups/{subject.vm}/{name}.vcl",
                base=base.file if base else "",
                writer=self._writer,
                key=self._key,
                pool=self._pool,
            )
        return BackupMade(
            id=f"{subject.vm}/{name}", read=self._meter.count, stored=self._writer.stored, remark=remark
        )

    def _head(self) -> dict[str, Any]:
        subject = self._subject
        disks = [
            {"name": name, "size": disk.size, "image": disk.image, "snapshot": disk.snapshot}
            for name, disk in self._disks.items()
        ]
        return {
            "vm": subject.vm,
            "uid": subject.uid,
            "taken": f"{subject.taken.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}",
            "level": subject.level,
            "reason": subject.reason,
            "schedule": subject.schedule,
            "disks": disks,
            "read": self._meter.count,
            "stored": self._writer.stored,
            "manifest": subject.manifest,
        }

    def _searched(self, changes: Iterator[Change], done: int) -> Iterator[Change]:
        for change in changes:
            if not change[1]:
                self._meter.reached(done + change[0])
            yield change

    def _lines(
        self, disk: str, source: BackupSource, base: Backup | None, done: int
    ) -> Iterator[tuple[int, str]]:
        """The lines of a disk's list, in order, and the last stretch that they are about. `done`: the bytes
        of the disks before it."""
        before = _same_image(disk, source, base)
        old = base.lines(disk) if base and before else iter(())
        changes = source.changes(before["snapshot"]) if before and before["snapshot"] else None
        compare = before is not None and changes is None
        share = 0.0 if changes is None else max(_SHARE, _SAMPLES * STRETCH / max(source.size, 1))
        work = StretchWriter(
            partial(self._meter.read, source),
            source.size,
            self._writer,
            Blocks(self._target, self._key),
            compare=compare,
        )
        rest = ZERO if changes is None else KEPT
        found = self._searched(source.data() if changes is None else changes, done)
        planned = batches(
            old,
            by_stretch(found, source.size, rest=rest),
            before=before["size"] if before else 0,
            now=source.size,
            known=changes is not None,
            sample=lambda: random.random() < share,
            most=_COMPARED if compare else GATHERED,
        )
        tasks = ((batch[-1].number, partial(work.write, batch, random.random())) for batch in planned)
        yield from in_order(self._pool, tasks, self._ahead)


def in_order[T](
    pool: Executor, tasks: Iterator[tuple[int, Callable[[], T]]], ahead: int
) -> Iterator[tuple[int, T]]:
    """The results of numbered tasks in their order, of which at most `ahead` are under way."""
    under_way: deque[tuple[int, Future[T]]] = deque()
    try:
        for number, task in tasks:
            under_way.append((number, pool.submit(task)))
            if len(under_way) > ahead:
                number, future = under_way.popleft()
                yield number, future.result()
        while under_way:
            number, future = under_way.popleft()
            yield number, future.result()
    finally:
        for _, future in under_way:
            future.cancel()


class Here(Executor):
    """Does everything at once, on the caller's thread."""

    def submit[T](self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        future: Future[T] = Future()
        future.set_result(fn(*args, **kwargs))
        return future


def workers(threads: int) -> Executor:
    """So many threads; none: the caller's own."""
    return ThreadPoolExecutor(threads, thread_name_prefix="backup") if threads else Here()


def _last(target: BackupTarget, vm: str, key: Plain) -> tuple[Backup | None, str]:
    """The newest backup of a VM, or why none can be built on it."""
    names = set(target.names(f"backups/{vm}"))
    lists = sorted(name for name in names if name.endswith(".vcl"))
    if not lists:
        return None, ""
    if f"{lists[-1]}{SUSPECT}" in names:
        return None, f"{lists[-1]} had damages, or did not agree with the disk"
    try:
        found = Backup(target, f"backups/{vm}/{lists[-1]}", key)
        found.check()
    except FileNotFoundError:
        return None, "the last backup was pruned just then"
    except RestoreError as error:
        return None, error.message
    if found.key.id != key.id:
        return None, "the last backup is not encrypted"
    return found, ""


def _same_image(disk: str, source: BackupSource, base: Backup | None) -> dict[str, Any] | None:
    """What the last backup says of a disk, if that is the same image."""
    disks = base.head["disks"] if base else ()
    return next((each for each in disks if (each["name"], each["image"]) == (disk, source.image)), None)


def _suspect(target: BackupTarget, base: Backup | None) -> None:
    if base is not None:
        target.write(f"{base.file}{SUSPECT}", ())


def make_way(target: BackupTarget, file: str, key: Plain | None) -> None:
    """Take the file of a damaged block away, so that the next backup stores it again. No restore finds it
    then, so it is read once more: it may have been stored anew meanwhile, or only the reading was wrong.
    One that cannot be read stays, since it may be whole: a wary backup writes over it."""
    if file.startswith("blocks/"):
        with contextlib.suppress(FileNotFoundError, Unreadable):
            content = target.read(file)
            try:
                check_block(content, file, key)
            except Damaged:
                target.move(file, f"damaged/{file.rpartition('/')[2]}")


def _set_aside(target: BackupTarget, base: Backup | None, error: Damaged, key: Plain) -> BackupDamaged:
    _suspect(target, base)
    make_way(target, error.file, key)
    cure = "run the backup again: it reads everything, and stores it anew if the disk still has it"
    return BackupDamaged(error.message, cure=cure)
