"""Looking whether backups are whole, on the target or on any copy of it. Only `mend` changes anything.

Every part of a file has a checksum over all its bytes, so that no flipped bit stays unnoticed, not even where
zstd does not care; and without the key of encrypted backups the blocks can still be checked by it.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from reconciler.adapters.backups.making.engine import SUSPECT, in_order, make_way, workers
from reconciler.adapters.backups.making.lists import named, shares
from reconciler.adapters.backups.making.meter import Effort, Meter
from reconciler.adapters.backups.readme import README, SCRIPT, SUMS, sums
from reconciler.adapters.backups.vcl_restore import (
    LEADER,
    Backup,
    Damaged,
    Plain,
    RestoreError,
    backups,
    begin_part,
    block_file,
    check_block,
    open_part,
)
from reconciler.ports.backups import BackupTarget

_MISSING = "is missing"


@dataclass(frozen=True, slots=True, kw_only=True)
class Damage:
    """A file that is not as it was written, or missing. `backups`: the ids of those that need it."""

    file: str
    why: str
    backups: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Verified:
    """How many lists and blocks were looked at, and what is wrong, by file. `sealed`: so many lists could
    only be checked by their checksums, for want of the key; what blocks they need is not known."""

    backups: int
    sealed: int
    blocks: int
    damages: tuple[Damage, ...]


def verify(
    target: BackupTarget, *, key: Plain | None = None, deep: bool = False, effort: Effort | None = None
) -> Verified:
    """Check all lists, and that each block that they name is there and not cut off. `deep`: read every block.

    Blocks for long. Raises BackupStopped, and TargetUnavailable.
    """
    key, effort = key or Plain(), effort or Effort()
    good, sealed, damages = _lists(target, key)
    lists = len(good) + sealed + len(damages)
    count = 0
    bad: dict[str, str] = {}
    meter = Meter(effort, 0)
    with workers(effort.threads) as pool:
        for share in shares(target):
            needed = _needed(target, good, key, share)
            ours = re.compile(f"{share}[0-9a-f]+").fullmatch
            for directory in sorted(filter(ours, target.names("blocks"))):
                files = [f"blocks/{directory}/{name}" for name in sorted(target.names(f"blocks/{directory}"))]
                tasks = (
                    (number, partial(_block, target, file, needed.get(_name(file)), meter, deep))
                    for number, file in enumerate(files)
                )
                bad.update(
                    (files[number], why) for number, why in in_order(pool, tasks, 2 * effort.threads) if why
                )
                for file in files:
                    needed.pop(_name(file), None)
                count += len(files)
                meter.guess((int(directory, 16) + 1) / 256)
            bad.update((block_file(name, needed[name]), _MISSING) for name in _nowhere(target, set(needed)))
    damages += [*_about(target), *_concerned(target, good, bad, key)]
    return Verified(
        backups=lists,
        sealed=sealed,
        blocks=count,
        damages=tuple(sorted(damages, key=lambda damage: damage.file)),
    )


def mend(target: BackupTarget, damages: Iterable[Damage], key: Plain | None = None) -> None:
    """Have the next backups of the VMs concerned read everything, and so store again what their disks still
    have: that mends the older ones, too. Only for the target itself; a copy gets its files from there."""
    for damage in damages:
        make_way(target, damage.file, _key_of(damage.file, key if damage.backups else None))
        for id in damage.backups:
            target.write(f"backups/{id}.vcl{SUSPECT}", ())


def _lists(target: BackupTarget, key: Plain) -> tuple[list[str], int, list[Damage]]:
    """The lists that can be read, how many are of another key, and those that are damaged."""
    good: list[str] = []
    damages: list[Damage] = []
    sealed = 0
    for id in backups(target):
        file = f"backups/{id}.vcl"
        try:
            _check_parts(target, file)
            Backup(target, file, key).check()
            good.append(id)
        except FileNotFoundError:  # pruned meanwhile
            continue
        except Damaged as error:
            damages.append(Damage(file=error.file, why=error.why, backups=(id,)))
        except RestoreError:
            sealed += 1
    return good, sealed, damages


def _check_parts(target: BackupTarget, file: str) -> None:
    """The checksums of a list, which need no key, to the last byte. Raises Damaged."""
    offset = 0
    while leader := target.read(file, offset, LEADER.size):
        told = begin_part(leader, file)
        open_part(target.read(file, offset + LEADER.size, told[0]), told, file, "", None)
        offset += LEADER.size + told[0]


def _needed(target: BackupTarget, ids: Iterable[str], key: Plain, share: str) -> dict[str, Plain]:
    """The blocks that backups need whose names begin with `share`, each with its key."""
    found: dict[str, Plain] = {}
    for id in ids:
        with contextlib.suppress(FileNotFoundError):
            its = Backup(target, f"backups/{id}.vcl", key).key
            for names in named(target, f"backups/{id}.vcl", key):
                found.update((name, its) for name in names if name.startswith(share))
    return found


def _nowhere(target: BackupTarget, names: set[str]) -> set[str]:
    """Those of these blocks that are neither set aside nor in their place. Prunes move them to and fro, so
    both are looked at in turns, as a restore does."""
    for _ in range(3):
        for directory in ("aside", *sorted({f"blocks/{name[:2]}" for name in names})):
            names = names - {_name(file) for file in target.names(directory)}
    return names


def _block(target: BackupTarget, file: str, key: Plain | None, meter: Meter, deep: bool) -> str:
    """What is wrong with a block's file; empty for nothing."""
    try:
        if deep:
            content = target.read(file)
            meter.take(len(content))
            check_block(content, file, _key_of(file, key))
            return ""
        meter.take(0)
        length, _ = begin_part(target.read(file, 0, LEADER.size), file)
        found = target.find(file)
        return "" if found is None or found.size == LEADER.size + length else "is cut off"
    except FileNotFoundError:  # set aside or pruned meanwhile
        return ""
    except Damaged as error:
        return error.why


def _concerned(target: BackupTarget, ids: Iterable[str], bad: dict[str, str], key: Plain) -> Iterator[Damage]:
    """The damages of blocks, with the backups that need them."""
    if not bad:
        return
    concerned: dict[str, list[str]] = {_name(file): [] for file in bad}
    for id in ids:
        with contextlib.suppress(FileNotFoundError):
            needed = set().union(
                *(names & concerned.keys() for names in named(target, f"backups/{id}.vcl", key))
            )
            for name in needed:
                concerned[name].append(id)
    for file, why in bad.items():
        if concerned[_name(file)] or why != _MISSING:  # else the backups were pruned meanwhile
            yield Damage(file=file, why=why, backups=tuple(concerned[_name(file)]))


def _about(target: BackupTarget) -> Iterator[Damage]:
    """The files that explain the target."""
    there: dict[str, bytes] = {}
    for name in (SCRIPT, README, SUMS):
        try:
            there[name] = target.read(name)
        except FileNotFoundError:
            yield Damage(file=name, why=_MISSING, backups=())
            return
        except Damaged as error:
            yield Damage(file=name, why=error.why, backups=())
            return
    told = there.pop(SUMS).splitlines()
    for name, expected in zip(there, sums(there).splitlines(), strict=True):
        if expected not in told:
            yield Damage(file=name, why=f"is damaged, or {SUMS} is", backups=())


def _key_of(file: str, named_with: Plain | None) -> Plain | None:
    """What a block is opened with. An encrypted one does not tell its key, and looks damaged under any other:
    so only the key of a list that names it counts, and else its checksum is all that is looked at."""
    return Plain() if file.endswith(Plain.suffix) else named_with


def _name(file: str) -> str:
    """Of the block in a file."""
    return file.rpartition("/")[2].rpartition(".")[0].rpartition(".")[2]
