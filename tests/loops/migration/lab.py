"""Three simulated nodes with a Ceph whose writers are audited, and a VM to migrate."""

from __future__ import annotations

from collections.abc import Callable

from reconciler.loops.guests.intents import Intents
from reconciler.loops.mastership.mastership import absence
from reconciler.loops.migration.requests import MigrationRequests
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.migrations import ENDED, MigrationRecord
from reconciler.resources.records import Claim, load
from reconciler.sim.guests.guests import Faults, Life
from reconciler.sim.scenarios.invariants import Invariants
from reconciler.sim.site.ceph import SiteCeph
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.site.ports import SiteGuests
from reconciler.sim.world import World
from reconciler.testing.manifests import parse

NODES = ("r1", "r2", "r3")
VM = (
    b"apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {name: web}\n"
    b"spec: {controller: dummy, cpu: {cores: 1}, memory: 64Mi,"
    b" disks: [{name: root, pool: ceph, size: 1Mi}]}\n"
)
MOMENTS = ("migration:Open", "migration:Go", "copying", "held", "complete", "migration:Settle", "settled")


class Lab:
    """Three nodes with one Ceph, and the VM web that counts in its image. Unless it `fences`, a host may be
    without contact for as long as a test likes."""

    def __init__(self, world: World, *, fences: bool = True) -> None:
        self.world = world
        self.site = SiteCeph(world)
        self.points: list[str] = []
        fencers = None if fences else lambda ports: ()
        self.cluster = SimCluster(world, NODES, parse, site=self.site, fencers=fencers, reached=self._reached)
        self.invariants = Invariants(self.cluster)
        self.on_reaching: Callable[[str], None] = lambda point: None
        self.cluster.found()
        world.power_on()
        world.run_until(lambda: "r1" in self.cluster.masters(), 20.0, "there is a master")
        self.cluster.save("r1", "web.yaml", VM)
        world.run_until(self.counting, 60.0, "web runs")
        world.run_for(2.0)
        self.source = self.claim().node
        self.target = next(name for name in ("r3", "r2") if name != self.source)

    def _reached(self, node: str, point: str) -> None:
        self.points.append(point)
        self.on_reaching(point)

    def stored(self, key: str) -> bytes | None:
        found = self.world.storage.cluster.get([key]).get(key)
        return found.value if found is not None else None

    def claim(self) -> Claim:
        value = self.stored(keys.claim("web"))
        return load(Claim, value) if value is not None else Claim()

    def record(self) -> MigrationRecord:
        items = self.world.storage.cluster.list(keys.MIGRATIONS).items
        return max((load(MigrationRecord, item.value) for item in items), key=lambda each: each.requested)

    def counter(self) -> int:
        return max(self.site.counters.values(), default=0)

    def running(self) -> list[str]:
        """Where a copy runs that nothing keeps from writing."""
        return [
            host
            for host in NODES
            if not self.site.bars(host)
            for guest in self.cluster.guests(host)
            if guest.life is Life.ALIVE and guest.pause is PauseReason.NONE
        ]

    def counting(self) -> bool:
        return self.running() == [self.claim().node] and self.counter() > 0

    def guests_of(self, node: str) -> SiteGuests:
        loops = self.cluster.loops(node)
        assert loops is not None
        guests = loops.ports.controllers["dummy"]
        assert isinstance(guests, SiteGuests)
        return guests

    def answers(self, node: str, faults: Faults) -> None:
        self.cluster.hosts[node].suffer(faults)

    def migrate(self, to: str = "", on: str = "") -> None:
        """Asked of the node that is no host of it, or of that one; the answer is not waited for."""
        on = on or next(name for name in NODES if name not in (self.source, self.target))
        self.world.node(on).spawn(lambda _: self._requests(on).request("web", to=to or self.target))
        before = self.asked()
        self.world.run_until(lambda: self.asked() > before, 10.0, "it is asked for")

    def asked(self) -> int:
        return len(self.world.storage.cluster.list(keys.MIGRATIONS).items)

    def cancel(self, on: str = "r1") -> None:
        self.world.call(on, lambda _: self._requests(on).cancel("web"))

    def tell(self, verb: Verb, on: str = "r1") -> None:
        loops = self.cluster.loops(on)
        assert loops is not None
        intents = Intents(loops.views, loops.writer, loops.ports.clock, loops.ports.ids)
        self.world.call(on, lambda _: intents.apply(verb, "web"))

    def _requests(self, on: str) -> MigrationRequests:
        loops = self.cluster.loops(on)
        assert loops is not None
        ports, membership = loops.ports, loops.membership
        return MigrationRequests(
            loops.views, loops.writer, ports.clock, ports.ids, lambda node: absence(ports, membership, node)
        )

    def until_ended(self, seconds: float = 120.0) -> MigrationRecord:
        self.world.run_until(lambda: self.record().phase in ENDED, seconds, "the migration has ended")
        return self.record()

    def until_counting(self, seconds: float = 60.0) -> None:
        """It runs exactly once, and counts on."""
        self.world.run_until(self.counting, seconds, "web runs once")
        before = self.counter()
        self.world.run_until(lambda: self.counter() > before + 3, 20.0, "web counts on")


def at(lab: Lab, moment: str, do: Callable[[], object]) -> None:
    """Do it when the migration has come that far."""
    marks = {
        "copying": "begins to be copied",
        "held": "is held",
        "complete": "is complete",
        "settled": "Migrated",
    }
    done = []

    def once() -> None:
        if not done:
            done.append(moment)
            do()

    if moment in marks:
        seen = len(lab.world.log.lines)

        def look() -> None:
            if any(marks[moment] in line.text for line in lab.world.log.lines[seen:]):
                once()

        lab.world.always(look)
    else:
        lab.on_reaching = lambda point: once() if point == moment else None
    lab.migrate()
    lab.world.run_until(lambda: bool(done), 30.0, f"it has come to {moment}")
