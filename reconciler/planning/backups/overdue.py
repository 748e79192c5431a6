"""Which backups people miss, whatever keeps the node that is to make them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from reconciler.planning.wall import ahead
from reconciler.resources.notifications import OverdueBackups
from reconciler.resources.schedules import BackupScheduleSpec, next_run

LATE = timedelta(hours=6)
"""VMs take turns, and the first backup of each reads everything."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Due:
    """A schedule as it was watched. `next`: its next moment, None: there is none; `missed`: the last one that
    is so long ago that its backups are overdue, or nothing; `seen`: when it was looked at."""

    spec: BackupScheduleSpec
    next: datetime | None
    seen: str
    missed: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backed:
    """A VM that a schedule is to back up. `taken`: when its last backup was, or nothing; `since`: when the VM
    and the schedule were there, and it ran, or (not `runs`) had ended."""

    vm: str
    schedule: str
    taken: str
    since: str
    runs: bool


def watched(known: Due | None, spec: BackupScheduleSpec, wall: str) -> Due:
    """The schedule as it is now. What came before it was watched, or before the clock was set, is made up
    for, and not missed yet."""
    now = datetime.fromisoformat(wall)
    if known is None or known.spec != spec or abs(now - datetime.fromisoformat(known.seen)) > LATE:
        return Due(spec=spec, next=next_run(spec.schedule, spec.time_zone, now), seen=wall)
    while known.next is not None and known.next + LATE <= now:
        missed = known.next.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        known = replace(known, next=next_run(spec.schedule, spec.time_zone, known.next), missed=missed)
    return replace(known, seen=wall)


def overdue(
    before: OverdueBackups, due: Mapping[str, Due], backed: Iterable[Backed]
) -> tuple[OverdueBackups, tuple[tuple[str, str], ...]]:
    """What was told then, and what to tell now: VMs, each with words about it."""
    told, news = {}, []
    for each in backed:
        key, missed = f"{each.vm} {each.schedule}", due[each.schedule].missed
        if before.told.get(key) == each.taken:
            told[key] = each.taken
        elif _is_missed(each, due[each.schedule]):
            told[key] = each.taken
            last = f"the last one is of {each.taken}" if each.taken else "there is none yet"
            news.append((each.vm, f"schedule '{each.schedule}': the backup of {missed} is not there; {last}"))
    return OverdueBackups(told=told), tuple(news)


def _is_missed(each: Backed, due: Due) -> bool:
    """One that is off needs none after its last run's."""
    taken, since = ("" if ahead(time, due.seen) else time for time in (each.taken, each.since))
    return max(taken, since) < due.missed and (each.runs or since > taken)
