"""Giving a backup its name, once everything that it names is there for good.

The rule, whose other half is in `pruning`: the list is in `arriving/` first, where every prune heeds it; only
then it is looked whether all blocks are there, and only then it gets its name.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from concurrent.futures import Executor

from reconciler.adapters.backups.making.blocks import BlockWriter
from reconciler.adapters.backups.making.lists import named
from reconciler.adapters.backups.vcl_restore import Plain
from reconciler.ports.backups import BackupTarget


class Vanished(Exception):
    """A prune has removed something meanwhile that the backup counts on."""


def publish(
    target: BackupTarget,
    content: Iterable[bytes],
    file: str,
    *,
    base: str,
    writer: BlockWriter,
    key: Plain,
    pool: Executor,
) -> None:
    """Write a list into `file`. `base`: the list from which it took lines over. Raises Vanished."""
    arriving = f"arriving/{file.rpartition('/')[2]}"
    target.write(arriving, content)
    try:
        for directory in ("arriving", "blocks", *sorted(writer.directories)):
            target.settle(directory)
        # What the last list names is safe as long as that is there. Only what came on top has to be looked
        # at.
        if writer.names is not None and (not base or target.find(base) is not None):
            there = all(pool.map(writer.has, writer.names))
        else:
            there = all(all(pool.map(writer.has, names)) for names in named(target, arriving, key))
        if not there:
            raise Vanished
        target.move(arriving, file)
    except FileNotFoundError as error:
        raise Vanished from error
    except BaseException:
        with contextlib.suppress(FileNotFoundError):
            target.remove(arriving)
        raise
    for directory in ("arriving", "backups", file.rpartition("/")[0]):
        target.settle(directory)
