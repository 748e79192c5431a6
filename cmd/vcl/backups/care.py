"""Looking after a directory of backups: whether all is whole, and what may go."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from reconciler.resources.quantity import human_bytes
from vcl.api.session import complain, warn
from vcl.backups.targets import guarded
from vcl.printing.progress import Progress as Line

if TYPE_CHECKING:
    from reconciler.adapters.backups.target import MountedTarget
    from reconciler.adapters.backups.vcl_restore import Plain
    from reconciler.ports.backups import Progress


def check(place: MountedTarget, key: Plain, *, deep: bool, mend: bool) -> bool:
    """Whether all is whole. `mend`: have the next backups store again what is damaged."""
    from reconciler.adapters.backups import verifying
    from reconciler.adapters.backups.making.meter import Effort

    line = Line(1)

    def tell(progress: Progress) -> None:
        done, rate = (human_bytes(size) for size in (progress.done, progress.rate))
        line.say(str(place.path), f"{done} read", f"{rate}/s")

    found = guarded(lambda: verifying.verify(place, key=key, deep=deep, effort=Effort(progress=tell)))
    line.clear()
    for damage in found.damages:
        needed = f"; it is part of {', '.join(damage.backups)}" if damage.backups else ""
        complain(f"{damage.file} {damage.why}{needed}")
    if found.damages and mend:
        guarded(lambda: verifying.mend(place, found.damages, key))
        warn("the next backup of each of these VMs reads everything, and mends what its disks still have")
    sealed = f", {found.sealed} of them without their key" if found.sealed else ""
    looked = "read" if deep else "there"
    print(f"{found.backups} backups{sealed}, {found.blocks} blocks {looked}, {len(found.damages)} damaged")
    return not found.damages


def remove(place: MountedTarget, ids: Sequence[str], key: Plain) -> None:
    """Delete these, and free room."""
    from reconciler.adapters.backups import pruning

    line = Line(1)

    def wait(seconds: float) -> None:
        if seconds:
            line.say(str(place.path), f"waiting {seconds:.0f} s for what other hosts have written")
            time.sleep(seconds)

    done = guarded(lambda: pruning.prune(place, ids, key=key, wait=wait))
    line.clear()
    print(f"{done.backups} backups deleted, {human_bytes(done.bytes)} freed")
