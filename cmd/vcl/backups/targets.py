"""Which directory of backups is meant, and what is in there: read on this host, with a daemon or without."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from reconciler.planning.wall import ahead
from reconciler.resources.errors import BackupError, NotFound
from reconciler.resources.kinds import Kind, info_for
from vcl.api.session import UsageError, connect, warn

if TYPE_CHECKING:
    from reconciler.adapters.backups.target import MountedTarget
    from reconciler.adapters.backups.vcl_restore import Backup, Plain

Object = dict[str, Any]


def target_spec(ctx: typer.Context, target: str) -> Object:
    """That of the BackupTarget, or of the only one."""
    items = {
        str(each["metadata"]["name"]): each["spec"]
        for each in connect(ctx).objects(info_for(Kind.BACKUP_TARGET)).get("items") or []
    }
    if target and target not in items:
        raise NotFound(f"there is no BackupTarget '{target}'", cure=f"there is {', '.join(items) or 'none'}")
    if not target and len(items) != 1:
        cure = "name one with --target" if items else "apply one, or name a directory with --dir"
        raise UsageError(
            "there are several BackupTargets" if items else "there is no BackupTarget", cure=cure
        )
    return dict(items[target or next(iter(items))])


def opened(ctx: typer.Context, target: str, directory: str, key: str) -> tuple[MountedTarget, Plain]:
    from reconciler.adapters.backups.target import MountedTarget
    from reconciler.adapters.backups.vcl_restore import read_key

    if directory and target:
        warn("--target is not used: --dir says where the backups are")
    if key and not directory:
        warn("--key is not used without --dir: a BackupTarget has its own `keyFile`")
    spec = {"directory": directory, "keyFile": key} if directory else target_spec(ctx, target)
    return MountedTarget(Path(spec["directory"])), guarded(lambda: read_key(spec.get("keyFile") or ""))


def guarded[T](work: Callable[[], T]) -> T:
    """With the errors of the program that lies in each target as ours."""
    from reconciler.adapters.backups.vcl_restore import RestoreError

    try:
        return work()
    except RestoreError as error:
        raise BackupError(error.message, cure=error.cure) from error


def backup_of(place: MountedTarget, id: str, key: Plain) -> Backup:
    from reconciler.adapters.backups.vcl_restore import Backup

    return guarded(lambda: Backup(place, f"backups/{id}.vcl", key))


def backup_named(
    ctx: typer.Context, id: str, target: str, directory: str, key: str
) -> tuple[Backup, MountedTarget]:
    """The backup with this id, or the newest one of this VM, and where it is."""
    place, secret = opened(ctx, target, directory, key)
    found = backup_of(place, _newest(place, id), secret)
    if id != id_of(found) and ahead(found.head["taken"], datetime.now(UTC).isoformat()):
        warn(
            f"{id_of(found)} is dated in the future, so it may not be the newest; "
            f"'vcl backup list {id}' shows the others"
        )
    return found, place


def _newest(place: MountedTarget, id: str) -> str:
    from reconciler.adapters.backups.vcl_restore import backups

    found = [each for each in guarded(lambda: backups(place)) if id in (each, each.partition("/")[0])]
    if not found:
        raise NotFound(f"there is no backup {id}", cure="'vcl backup list' shows them")
    return found[-1]


def id_of(found: Backup) -> str:
    return found.file.removeprefix("backups/").removesuffix(".vcl")


def data_disks(head: Mapping[str, Any]) -> list[str]:
    """The names of a backup's disks, without UEFI variables, and without CDs of a domainXML, which backups of
    earlier releases have."""
    from reconciler.domainxml.read import describe_own
    from reconciler.planning.disks.preparing import NVRAM

    spec = json.loads(head["manifest"])["spec"]
    own = describe_own(spec.get("domainXML")).disks
    others = {NVRAM, *(disk.target for disk in own if disk.read_only)}
    others -= {disk["name"] for disk in spec.get("disks", ())}
    return [disk["name"] for disk in head["disks"] if disk["name"] not in others]
