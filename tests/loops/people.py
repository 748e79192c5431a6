"""People who save manifests in a simulated cluster of three nodes with a file server."""

from __future__ import annotations

from reconciler.loops.manifests.apply import Manifests
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Binding, Claim, Event, load
from reconciler.resources.status import VmNodeStatus
from reconciler.sim.guests.guests import Life
from reconciler.sim.scenarios.invariants import Invariants
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import World
from reconciler.testing.manifests import parse

ROOT = "{name: root, size: 1Gi, pool: files}"


def pool(name: str, path: str, *, shared: bool = True) -> str:
    where = f"{{path: {path}, format: raw, shared: {str(shared).lower()}}}"
    return (
        f"apiVersion: vcl/v1\nkind: StoragePool\nmetadata: {{name: {name}}}\n"
        f"spec: {{type: directory, directory: {where}}}\n"
    )


def default_pool(name: str) -> str:
    return f"apiVersion: vcl/v1\nkind: Cluster\nmetadata: {{name: cluster}}\nspec: {{defaultPool: {name}}}\n"


def vm(name: str, *disks: str, **more: str) -> str:
    fields = "".join(f"  {key}: {value}\n" for key, value in more.items())
    return (
        f"apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {{name: {name}}}\nspec:\n  controller: dummy\n"
        f"  cpu: {{cores: 1}}\n  memory: 64Mi\n  terminationGracePeriodSeconds: 2\n{fields}"
        f"  disks: [{', '.join(disks)}]\n"
    )


def domain(*files: str, system: str = "") -> str:
    """A domainXML with these as vda, vdb, ..."""
    disks = "".join(
        f"<disk type='file'><source file='{file}'/><target dev='vd{letter}'/></disk>"
        for file, letter in zip(files, "abc", strict=False)
    )
    return f"<domain><os>{system}</os><devices>{disks}</devices></domain>"


def with_watchdogs(period: float):
    """Makes a cluster whose hosts have such."""

    def make(*given):
        cluster = SimCluster(*given)
        for host in cluster.hosts.values():
            host.watchdog = period
        return cluster

    return make


def put_back(cluster: SimCluster, backup: object, but: str = "", audits: Invariants | None = None) -> None:
    """That store, which all nodes accept but this one, whose vcld stays off."""
    for name in cluster.hosts:
        cluster.world.node(name).stop()
    cluster.world.run_for(3.0)
    cluster.world.storage.put_back(backup)
    if audits is not None:
        audits.begin_anew()
    for name, host in cluster.hosts.items():
        host.accepts = True
        if name != but:
            cluster.world.node(name).start()
    cluster.world.run_for(60.0)


class People:
    """Three nodes with a file server, and people who save manifests on the first."""

    def __init__(self, world: World, cluster: type[SimCluster] = SimCluster) -> None:
        self.world = world
        self.cluster = cluster(world, ("r1", "r2", "r3"), parse)
        self.files = self.cluster.files
        self.cluster.found()
        world.power_on()
        world.run_for(8.0)
        self.save("files", pool("files", "/files"))

    def save(self, name: str, text: str | None, wait: float = 3.0) -> None:
        self.cluster.save("r1", f"{name}.yaml", text.encode() if text is not None else None)
        self.world.run_for(wait)

    def delete(self, name: str, *, kind: Kind = Kind.VIRTUAL_MACHINE, purge: bool = True) -> None:
        """By `vcl delete KIND NAME --purge`."""
        loops = self.cluster.loops("r1")
        assert loops is not None
        self.world.call("r1", lambda ports: Manifests(loops.manifests).delete(kind, name, purge=purge))
        self.world.run_until(lambda: self.stored(keys.spec(kind, name)) is None, 60.0, "it is gone")

    def disks(self, name: str) -> tuple[str, ...]:
        """What the running guest writes to; nothing while none runs."""
        guests = [guest for host in self.cluster.hosts for guest in self.cluster.guests(host)]
        running = [guest for guest in guests if guest.name == name and guest.life is Life.ALIVE]
        assert len(running) <= 1
        return running[0].writable if running else ()

    def runs(self, name: str, *disks: str) -> None:
        self.world.run_until(lambda: self.disks(name) == disks, 90.0, f"{name} runs on {disks}")

    def says(self, name: str, *words: str) -> str:
        """Wait until its status says all that."""

        def said() -> bool:
            status = self.status(name)
            return status is not None and all(word in status.message for word in words)

        self.world.run_until(said, 90.0, f"{name} says {words}")
        return self.status(name).message  # type: ignore[union-attr]

    def events(self, name: str) -> set[str]:
        """What was told of the VM."""
        self.world.run_for(3.0)
        loops = self.cluster.loops("r1")
        assert loops is not None
        events = (load(Event, item.value) for item in loops.cache.prefix(keys.EVENTS))
        return {event.message for event in events if event.name == name}

    def status(self, name: str) -> VmNodeStatus | None:
        value = self.stored(f"status/node/VirtualMachine/{name}")
        return load(VmNodeStatus, value) if value is not None else None

    def stored(self, key: str) -> bytes | None:
        found = self.world.storage.cluster.get([key]).get(key)
        return found.value if found is not None else None

    def put_back(self, backup: object, but: str = "") -> None:
        put_back(self.cluster, backup, but)

    def home(self, name: str) -> str:
        """The node that has claimed it."""
        claim = self.stored(keys.claim(name))
        assert claim is not None
        return load(Claim, claim).node

    def bound(self, name: str) -> str:
        """The node on which it is to run."""
        return load(Binding, self.stored(keys.binding(name))).node

    def power_cut(self, name: str) -> None:
        """Its host loses its guests."""
        host = self.world.node(self.home(name))
        host.power_off()
        self.world.run_for(5.0)
        host.power_on()
