"""The twin of ProcessRunner: backups in memory, which take as long as tests want."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

from reconciler.ports.backup_runner import Tell
from reconciler.resources.backups import (
    BackupJob,
    BackupListed,
    BackupMade,
    BackupTargetSpec,
    Booted,
    BootJob,
)
from reconciler.resources.errors import BackupDamaged, BackupError, DoesNotBoot, TargetUnavailable


@dataclass
class SimBackups:
    """`jobs` by the id of what came of them; `takes`: seconds for each; `available`: whether it is mounted;
    `failure`: what the next one comes to; `full`: whether the host has no room for a test; `dead`: whether no
    VM comes up from them; `booted`: those that did; `damaged`: whether a list cannot be read, so that a prune
    removes backups and then fails; `meanwhile`: what happens while the next one is made."""

    jobs: dict[str, BackupJob] = field(default_factory=dict)
    takes: float = 0.0
    available: bool = True
    failure: BackupError | None = None
    dead: bool = False
    full: bool = False
    booted: list[str] = field(default_factory=list)
    damaged: bool = False
    meanwhile: Callable[[], Awaitable[object]] | None = None

    async def back_up(self, job: BackupJob, tell: Tell) -> BackupMade:
        """See BackupRunner."""
        self.require(job.target.directory)
        tell(0.5, self.takes / 2, 1 << 20)
        await asyncio.sleep(self.takes)
        meanwhile, self.meanwhile = self.meanwhile, None
        if meanwhile is not None:
            await meanwhile()
        failure, self.failure = self.failure, None
        if failure is not None:
            raise failure
        id = f"{job.vm}/{job.taken.replace(':', '')}-{len(self.jobs)}"
        self.jobs[id] = job
        tell(1.0, 0.0, 1 << 20)
        return BackupMade(id=id, read=1 << 20, stored=1 << 10)

    async def listed(self, target: BackupTargetSpec, vm: str) -> tuple[BackupListed, ...]:
        """See BackupRunner."""
        self.require(target.directory)
        return tuple(
            BackupListed(id=id, taken=job.taken, schedule=job.schedule)
            for id, job in sorted(self.jobs.items())
            if job.vm == vm and job.target.directory == target.directory
        )

    async def boot(self, job: BootJob) -> Booted:
        """See BackupRunner."""
        self.require(job.target.directory)
        if self.full:
            raise BackupError("the host has no memory for a test")
        if self.dead:
            raise DoesNotBoot("it ended by itself")
        self.booted.append(job.id)
        return Booted(seconds=1.0, sign="its agent answers")

    async def prune(self, target: BackupTargetSpec, ids: Sequence[str]) -> None:
        """See BackupRunner."""
        self.require(target.directory)
        for id in ids:
            del self.jobs[id]
        if self.damaged:
            raise BackupDamaged("no block can be removed: a list is damaged", cure="delete it")

    def require(self, directory: str) -> None:
        """Raises TargetUnavailable while it is not mounted."""
        if not self.available:
            raise TargetUnavailable(f"{directory} is no directory of vcl's backups", cure="mount it")
