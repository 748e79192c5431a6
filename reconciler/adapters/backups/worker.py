"""The process that makes one backup: `python -m reconciler.adapters.backups.worker`, with a BackupJob on its
input. Its output is JSON, a line each: how far it is, then the backup or what went wrong.

It is a process of its own since compressing and hashing would make the daemon's other threads wait.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys
from collections.abc import Iterator, Mapping
from datetime import datetime
from pathlib import Path

from reconciler.adapters.backups.making.engine import Subject, back_up
from reconciler.adapters.backups.making.image_file import image_file
from reconciler.adapters.backups.making.meter import Effort
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import RestoreError, read_key
from reconciler.ports.backups import BackupSource, Progress
from reconciler.resources.backups import BackupDisk, BackupJob
from reconciler.resources.codec import decode, encode
from reconciler.resources.errors import VclError
from reconciler.resources.images import RbdName

NICE = 10
"""What guests and vcld need comes first."""


def main() -> int:
    """0 when the backup is complete."""
    os.nice(NICE)
    job = decode(BackupJob, json.load(sys.stdin))
    subject = Subject(
        vm=job.vm,
        uid=job.uid,
        manifest=job.manifest,
        taken=datetime.fromisoformat(job.taken),
        level=str(job.level),
        reason=job.reason,
        schedule=job.schedule,
    )
    effort = Effort(
        threads=min(4, os.cpu_count() or 1), bandwidth=float(job.target.bandwidth), progress=_tell
    )
    try:
        key = read_key(job.target.key_file or "")
        target = MountedTarget(Path(job.target.directory))
        with _sources(job.disks) as disks:
            made = back_up(target, subject, disks, key=key, effort=effort, full=job.full)
    except (VclError, RestoreError) as error:
        _say({"error": error.message, "cure": error.cure, "kind": type(error).__name__})
        return 1
    _say({"made": encode(made)})
    return 0


def _tell(progress: Progress) -> None:
    _say({"done": progress.done / max(1, progress.total), "left": progress.left, "rate": progress.rate})


def _say(words: Mapping[str, object]) -> None:
    print(json.dumps(words), flush=True)  # noqa: T201 - the daemon reads it


@contextlib.contextmanager
def _sources(disks: tuple[BackupDisk, ...]) -> Iterator[dict[str, BackupSource]]:
    """All open at once."""
    with contextlib.ExitStack() as stack:
        yield {disk.name: stack.enter_context(_source(disk)) for disk in disks}


@contextlib.contextmanager
def _source(disk: BackupDisk) -> Iterator[BackupSource]:
    if disk.rbd is None:
        with image_file(disk.path, disk.format, disk.image) as source:
            yield source
        return
    # Where there are only directory pools, Ceph's libraries need not be installed.
    from reconciler.adapters.disks.rbd import Clusters
    from reconciler.adapters.disks.rbd.backups import snapshot_source
    from reconciler.adapters.disks.rbd.images import Images

    clusters, name = Clusters(), RbdName.parse(disk.path)
    assert name is not None
    cluster = clusters.get(disk.rbd.conf, disk.rbd.user)
    images = Images(cluster=cluster, pool=disk.rbd.pool, namespace=disk.rbd.namespace)
    image, _, snapshot = name.image.partition("@")
    try:
        with snapshot_source(images, image, snapshot) as opened:
            yield opened
    finally:
        clusters.give_back(cluster)


if __name__ == "__main__":
    sys.exit(main())
