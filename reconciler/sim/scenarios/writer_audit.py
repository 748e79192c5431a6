"""The writer audits: at every event, at most one client that nothing fences may write to an image of Ceph,
and at most one running guest to a file; none to one in the trash, or on which others are built,
and that stays.

* Of the clients of an image, at most one can write: it runs, or what it has sent is still under way.
* Each write that arrives is of a client that its VM's claim names, on the node that has the claim; or of one
  that has just opened an image of which the claim says that it is being attached; or of a guest that people
  have taken out of the records, until it is in them again.
* None goes to an image that has not become again what it is to become.
* Each one adds one to what is in the image: nothing synced is lost, and nothing foreign comes between.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from types import MappingProxyType

from reconciler.resources import keys
from reconciler.resources.images import RbdName
from reconciler.resources.records import Claim, load
from reconciler.sim.disks import SimFiles
from reconciler.sim.guests.guests import Guest
from reconciler.sim.site.ceph import Arrival, SiteCeph


def file_trouble(files: SimFiles, running: Iterable[tuple[str, Guest]]) -> Iterator[str]:
    """What is wrong with the files that all hosts see. `running`: by host, the guests that may write."""
    bases = {file.backing: path for path, file in files.files.items() if file.backing}
    for base, path in bases.items():
        if base not in files.files:
            yield f"{path} is built on {base}, which is gone"
    writers: dict[str, str] = {}
    for host, guest in running:
        for path in guest.writable:
            if not path.startswith("/"):
                continue
            who = f"{guest.name} on {host}"
            if path not in files.files:
                if any(each.replace("/.trash/", "/").startswith(f"{path}.") for each in files.trashed):
                    yield f"{who} writes to {path}, which went into the trash"
                continue
            other = writers.setdefault(path, who)
            if other != who:
                yield f"{path} is written by {other} and by {who}"
            if path in bases:
                yield f"{who} writes to {path}, on which {bases[path]} is built"


class WriterAudit:
    """Of one Ceph, from now on. `broken`: what was found; `nodes`: hosts by other names that they had."""

    def __init__(self, site: SiteCeph, nodes: Mapping[str, str] = MappingProxyType({})) -> None:
        self.broken: list[str] = []
        self.writes = 0
        self._site = site
        self._nodes = nodes
        self._opened: list[tuple[RbdName, ...]] = []
        self._shared: list[RbdName] = []
        """Those of `_opened` that are open more than once."""
        site.arrived.append(self._arrived)

    def look(self) -> None:
        """After every event: who may write to which image."""
        opened = [qemu.images for qemu in self._site.qemus]
        if opened != self._opened:
            counts = Counter(name for names in opened for name in names)
            self._opened, self._shared = opened, [name for name, count in counts.items() if count > 1]
        for image in self._shared:
            qemus = [qemu for qemu in self._site.qemus for name in qemu.images if name == image]
            able = [f"{qemu.client} on {qemu.host}" for qemu in qemus if self._site.can_write(qemu)]
            if len(able) > 1:
                self.broken.append(f"{image.spec} may be written by {' and by '.join(able)}")

    def _arrived(self, arrival: Arrival) -> None:
        self.writes += 1
        qemu, wrote = arrival.qemu, f"{arrival.qemu.client} on {arrival.qemu.host}"
        claim = self._claim(qemu.vm)
        plugging = claim.plugging is not None and arrival.identity in claim.plugging.keys
        if self._nodes.get(claim.node, claim.node) == qemu.host and (
            plugging or qemu.client in claim.clients
        ):
            qemu.unrecorded = False
        elif not qemu.unrecorded:
            self.broken.append(
                f"{wrote} wrote {arrival.value} to {arrival.image.spec}, whose claim is of "
                f"{claim.node or 'nobody'} with {', '.join(claim.clients) or 'no clients'}"
            )
        if self._site.images.find(arrival.image).reverting:
            self.broken.append(f"{wrote} wrote to {arrival.image.spec}, which is half of a snapshot")
        if arrival.value != arrival.before + 1:
            self.broken.append(
                f"{wrote} wrote {arrival.value} to {arrival.image.spec}, which had {arrival.before}"
            )

    def _claim(self, vm: str) -> Claim:
        key = keys.claim(vm)
        found = self._site.world.storage.cluster.get([key]).get(key)
        return _read(found.value) if found is not None else Claim()


@lru_cache
def _read(claim: bytes) -> Claim:
    return load(Claim, claim)
