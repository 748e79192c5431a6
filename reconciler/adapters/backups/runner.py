"""BackupRunner: each backup in a process of its own, which ends with the daemon."""

from __future__ import annotations

import asyncio
import json
import logging
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

from reconciler.adapters.backups.pruning import prune
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import Backup, Damaged, Plain, RestoreError, read_key
from reconciler.adapters.host.blocking import Workers
from reconciler.adapters.host.subprocesses import run
from reconciler.ports.backup_runner import Tell
from reconciler.resources import errors
from reconciler.resources.backups import (
    BackupJob,
    BackupListed,
    BackupMade,
    BackupTargetSpec,
    Booted,
    BootJob,
)
from reconciler.resources.codec import decode, encode
from reconciler.resources.errors import BackupError, TargetUnavailable

log = logging.getLogger(__name__)

LIST_SECONDS = 30.0


class ProcessRunner:
    """`BackupRunner` on mounted directories."""

    def __init__(self, state: Path) -> None:
        """`state`: a directory for VMs that are started as a test."""
        self._state = state
        self._workers = Workers("backups")
        self._booting = asyncio.Lock()

    async def back_up(self, job: BackupJob, tell: Tell) -> BackupMade:
        """See BackupRunner."""

        def hear(said: Mapping[str, Any]) -> None:
            if "done" in said:
                tell(said["done"], said["left"], said["rate"])

        heard = await _work("worker", job, hear)
        return decode(BackupMade, heard["made"])

    async def boot(self, job: BootJob) -> Booted:
        """See BackupRunner. One after the other: their libvirt locks its directory."""
        async with self._booting:
            heard = await _work("opening.booting", replace(job, state=str(self._state)), lambda said: None)
        return decode(Booted, heard["booted"])

    async def listed(self, target: BackupTargetSpec, vm: str) -> tuple[BackupListed, ...]:
        """See BackupRunner."""
        return await self._call(lambda place, key: _listed(place, key, vm), LIST_SECONDS, target)

    async def prune(self, target: BackupTargetSpec, ids: Sequence[str]) -> None:
        """See BackupRunner."""
        await self._call(lambda place, key: prune(place, ids, key=key), None, target)

    async def _call[T](
        self, work: Callable[[MountedTarget, Plain], T], timeout: float | None, target: BackupTargetSpec
    ) -> T:
        def opened() -> T:
            with closing(MountedTarget(Path(target.directory))) as place:
                return work(place, read_key(target.key_file or ""))

        try:
            return await self._workers.call(opened, timeout=timeout)
        except TimeoutError as error:
            words = f"{target.directory} did not answer within {timeout:g} s"
            raise TargetUnavailable(words, cure="look at what is mounted there") from error
        except RestoreError as error:
            raise BackupError(error.message, cure=error.cure) from error


def _listed(target: MountedTarget, key: Plain, vm: str) -> tuple[BackupListed, ...]:
    found = []
    for name in sorted(target.names(f"backups/{vm}")):
        if name.endswith(".vcl"):
            try:
                head = Backup(target, f"backups/{vm}/{name}", key).head
            except FileNotFoundError:  # pruned just now
                continue
            except Damaged as error:
                log.warning("vm %s: %s", vm, error)
                head = {"taken": ""}
            id = f"{vm}/{name.removesuffix('.vcl')}"
            found.append(BackupListed(id=id, taken=head["taken"], schedule=head.get("schedule", "")))
    return tuple(found)


async def _work(module: str, job: object, hear: Callable[[Mapping[str, Any]], object]) -> Mapping[str, Any]:
    """What a process has said of its job at the end; `hear` is told of each line. Raises what the process
    did."""
    said: dict[str, Any] = {}
    rest = b""

    def read(piece: bytes) -> None:
        nonlocal rest
        *lines, rest = (rest + piece).split(b"\n")
        for line in lines:
            said.update(json.loads(line))
            hear(said)

    command = [sys.executable, "-P", "-m", f"reconciler.adapters.backups.{module}"]
    done = await run(command, timeout=None, on_output=read, input=json.dumps(encode(job)).encode())
    if "error" in said:
        raise getattr(errors, said["kind"], BackupError)(said["error"], cure=said["cure"])
    if done.status:
        log.error("backups: %s ended with status %d:\n%s", module, done.status, done.errors.rstrip())
        last = (done.errors.strip().splitlines() or ["it said nothing"])[-1]
        raise BackupError(f"its process ended with status {done.status}: {last}", cure="vcld's log has more")
    return said
