"""Removing backups, and the blocks that no backup needs any more: from any host, while others back up,
prune or die.

There are no locks, and no host's clock counts. What makes it certain that no backup ever misses a block:

1. A backup shows its list in `arriving/` first, then looks whether all its blocks are in their place, and
   only then gives the list its name. If one is missing, it starts anew (`publishing`).
2. A prune takes blocks that no list names out of their place first, into `aside/`, then reads all lists,
   those in `arriving/` too, and only then removes what still nobody names. The rest goes back.

So either the backup's look finds the block gone, or the prune's look finds the list. A network file system
may show a host what was there a while ago: so a prune waits for that long, the target's `patience`, before
each look that counts. Backups never wait.

Whoever is killed leaves blocks in `aside/`, where restores find them and the next prune puts them back, or
files that nobody needs. Young blocks without a list are let alone: most likely they are of a backup under
way, which would have to start anew.
"""

from __future__ import annotations

import contextlib
import secrets
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from reconciler.adapters.backups.making.engine import SUSPECT
from reconciler.adapters.backups.making.lists import named, shares
from reconciler.adapters.backups.vcl_restore import Damaged, Plain, RestoreError, backups
from reconciler.ports.backups import BackupTarget
from reconciler.resources.errors import BackupDamaged

YOUNG = 2 * 86400.0
"""Seconds for which a file that belongs to no backup is left alone."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pruned:
    """How many lists and blocks were removed, and how many bytes they had."""

    backups: int
    blocks: int
    bytes: int


def prune(
    target: BackupTarget,
    going: Sequence[str],
    *,
    key: Plain | None = None,
    wait: Callable[[float], None] = time.sleep,
) -> Pruned:
    """Remove these backups, by their ids, and all blocks that no other backup needs.

    Blocks for long. Raises BackupDamaged before it removes any block if a list cannot be read: nobody knows
    then what it needs.
    """
    key = key or Plain()
    for id in going:
        for file in (f"backups/{id}.vcl{SUSPECT}", f"backups/{id}.vcl"):
            with contextlib.suppress(FileNotFoundError):
                target.remove(file)
        target.settle(f"backups/{id.partition('/')[0]}")
    now = _clock(target)
    _put_back(target)
    mark, known = secrets.token_hex(8), set[str]()
    for share in shares(target):
        needed, seen = _needed(target, share, set(), key, _at_once)
        known = known or seen
        for file in _unneeded(target, share, needed, now):
            with contextlib.suppress(FileNotFoundError):
                target.move(file, f"aside/{mark}.{file.rpartition('/')[2]}")
    removed, size = _remove(target, mark, known, key, wait)
    _tidy(target, now)
    return Pruned(backups=len(going), blocks=removed, bytes=size)


def _remove(
    target: BackupTarget, mark: str, known: set[str], key: Plain, wait: Callable[[float], None]
) -> tuple[int, int]:
    """Of what was set aside, remove what no list has come to need meanwhile: how many blocks and bytes."""
    aside = [name for name in target.names("aside") if name.startswith(mark)]
    if not aside:
        return 0, 0
    wait(2 * target.patience)
    needed, _ = _needed(target, "", known, key, wait)
    count = size = 0
    for name in aside:
        block = name.partition(".")[2]
        with contextlib.suppress(FileNotFoundError):  # another prune has put it back
            if block.partition(".")[0] in needed:
                target.move(f"aside/{name}", f"blocks/{block[:2]}/{block}")
                continue
            found = target.find(f"aside/{name}")
            target.remove(f"aside/{name}")
            count, size = count + 1, size + (found.size if found else 0)
    return count, size


def _put_back(target: BackupTarget) -> None:
    """What other prunes have set aside, which may be dead; if one lives, it removes less."""
    for name in target.names("aside"):
        block = name.partition(".")[2]
        with contextlib.suppress(FileNotFoundError):
            target.move(f"aside/{name}", f"blocks/{block[:2]}/{block}")


def _needed(
    target: BackupTarget, share: str, known: set[str], key: Plain, wait: Callable[[float], None]
) -> tuple[set[str], set[str]]:
    """The blocks whose names begin with `share` and that lists name, except for the `known` lists; and all
    lists.

    A list that is gone when it is read has its name by then, or others may have taken lines over from it: so
    it is looked for new ones until there is none.
    """
    found: set[str] = set()
    seen = set(known)
    while new := [file for file in _lists(target, wait) if file not in seen]:
        gone = False
        for file in new:
            seen.add(file)
            try:
                for names in named(target, file, key):
                    found.update(name for name in names if name.startswith(share))
            except FileNotFoundError:
                gone = True
            except RestoreError as error:
                damaged = "bring it back from another copy, or delete it; then prune again"
                cure = damaged if isinstance(error, Damaged) else error.cure
                raise BackupDamaged(f"no block can be removed: {error.message}", cure=cure) from error
        if gone:
            wait(2 * target.patience)
    return found, seen


def _lists(target: BackupTarget, wait: Callable[[float], None]) -> list[str]:
    """All lists. Those in `arriving/` are looked for first: one that gets its name just then is seen twice,
    and not missed."""
    arriving = [f"arriving/{name}" for name in target.names("arriving")]
    wait(target.patience)
    return arriving + [f"backups/{id}.vcl" for id in backups(target)]


def _unneeded(target: BackupTarget, share: str, needed: set[str], now: float) -> Iterator[str]:
    for directory in target.names("blocks"):
        if directory.startswith(share):
            for name in target.names(f"blocks/{directory}"):
                if name.partition(".")[0] not in needed and _old(target, f"blocks/{directory}/{name}", now):
                    yield f"blocks/{directory}/{name}"


def _old(target: BackupTarget, file: str, now: float) -> bool:
    found = target.find(file)
    return found is not None and found.written < now - YOUNG


def _at_once(seconds: float) -> None:
    """For a look that need not be exact, since another one follows."""


def _clock(target: BackupTarget) -> float:
    """What time it is where the files are."""
    probe = f"partial/{secrets.token_hex(8)}"
    target.write(probe, ())
    found = target.find(probe)
    with contextlib.suppress(FileNotFoundError):  # another prune has tidied it away
        target.remove(probe)
    return found.written if found else 0.0


def _tidy(target: BackupTarget, now: float) -> None:
    """Remove what runs that were killed have left. One that lives after all fails, and begins anew."""
    for directory in ("arriving", "partial", "damaged"):
        for name in target.names(directory):
            with contextlib.suppress(FileNotFoundError):
                if _old(target, f"{directory}/{name}", now):
                    target.remove(f"{directory}/{name}")
