"""Random runs: whole nodes, dense random faults, users who save, apply and remove files anywhere, and the
invariants after every event. When everything is healed, the cluster must be well within half a minute.

A run follows from its values: the same ones give the same run, and a failure names them.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from random import Random

from reconciler.loops.store.views import Views
from reconciler.planning.manifests.parsed import ParseFile
from reconciler.planning.membership.election import settle_seconds
from reconciler.planning.membership.liveness import ordered
from reconciler.ports.fencer import Fencer
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Epoch, SpecRecord, load
from reconciler.resources.status import Phase, VmNodeStatus
from reconciler.sim.guests.guests import Life
from reconciler.sim.people.backups import Backups
from reconciler.sim.people.caretakers import Caretakers, Movers
from reconciler.sim.people.disks import IMAGE_FILE, THEIR_VMS, DiskPeople
from reconciler.sim.people.hermits import Hermits
from reconciler.sim.people.hosts.electricians import ON_FILES, Electricians
from reconciler.sim.people.hosts.outfitters import Outfitters
from reconciler.sim.people.hosts.switches import Switches
from reconciler.sim.people.hosts.technicians import Technicians
from reconciler.sim.people.keeping.archivists import Archivists
from reconciler.sim.people.keeping.cloners import COPIES, Cloners
from reconciler.sim.people.keeping.keepers import Keepers
from reconciler.sim.people.operators import Operators
from reconciler.sim.people.stewards import Stewards
from reconciler.sim.people.storekeepers import Storekeepers
from reconciler.sim.people.strangers import Strangers
from reconciler.sim.people.users import VMS, Users
from reconciler.sim.scenarios.ambushes import Ambushes
from reconciler.sim.scenarios.expect import acting, differing, running, stored, wanted
from reconciler.sim.scenarios.invariants import InvariantBroken, Invariants
from reconciler.sim.scenarios.leftovers import leftovers
from reconciler.sim.scenarios.scenario import readable
from reconciler.sim.scenarios.writing import CLUSTER, cluster_text, virtual_machine
from reconciler.sim.site.ceph import SiteCeph
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.site.moods import Monitors, Moods
from reconciler.sim.site.ports import POOL_NAME, SiteFencer
from reconciler.sim.world import Agenda, NodePorts, NotInTime, RandomFaults, SimulationError, World

WELL_WITHIN = 30.0
"""Virtual seconds after the end of all faults."""
FENCED_WELL_WITHIN = 120.0
"""The same where nodes are fenced: their way back, and the pauses after attempts that failed."""
SETTLES_WITHIN = 20.0
"""The same, beyond the time that the best rank has to be fit before mastership is handed to it."""
LAST_FALLS = 5.0
"""The same until what was late on the mesh at the end of the faults has counted as a fall."""
type PeopleFencer = Callable[[NodePorts], Fencer]
LINES = 80
"""Lines of the log that are shown with a failure."""
KINDS = {
    "fencing": "guests on Ceph, and silent nodes are fenced",
    "moves": "VMs are migrated, with vcl and past it, and migrations break off",
    "drains": "nodes are cordoned, drained and brought back",
    "backups": "old manifest directories are put back",
    "machines": "hosts are replaced, and called otherwise",
    "disks": "disks and pools are renamed, cloned and purged",
    "stores": "older stores are put back",
    "losses": "as --stores, and some are empty: the cluster is founded anew",
    "snapshots": "snapshots are taken, and VMs go back to them",
    "clones": "new VMs are made of snapshots, and run only when somebody starts them",
    "restores": "VMs are backed up and restored, and the target fails",
    "operators": "disks are plugged, guests paused and restarted, all is shut down",
    "rules": "constraints, priorities, ranks and capacities change, and VMs are rebalanced",
    "guests": "guests crash, hang and refuse things, hypervisors and Ceph are slow",
    "gear": "VMs have UEFI, TPMs and GPUs, get memory while they run, and start after each other",
    "strangers": "other programs open images, and some die with their lock",
    "watchdogs": "hosts have hardware watchdogs, VMs have files, and outages last minutes",
    "agents": "hosts have fence agents and OSDs, VMs have files, and outages are long",
    "joins": "a host joins, and nodes are deleted and come back",
    "ambushes": "more faults, and more people, right at a write to the store",
}
"""The flags of a Plan."""
NEED_FENCING = (
    "machines",
    "disks",
    "snapshots",
    "clones",
    "restores",
    "operators",
    "guests",
    "strangers",
    "watchdogs",
    "agents",
    "joins",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """`seconds` of faults, so many beginning in a second (`density`), and an action of a user every `pace`
    seconds on the average; other people act less often, and machines break for good most rarely. `log_size`:
    transactions that the store remembers. `only`, `gap`: see Agenda. `stutter`, with `fencing` and nothing
    else: hosts only stutter and nobody edits, so nothing may be fenced or restarted. The others: KINDS."""

    seed: int
    nodes: int = 3
    seconds: float = 300.0
    density: float = 0.5
    pace: float = 2.0
    log_size: int = 200
    only: tuple[float, ...] | None = None
    gap: float = math.inf
    stutter: bool = False
    fencing: bool = False
    drains: bool = False
    moves: bool = False
    backups: bool = False
    machines: bool = False
    disks: bool = False
    stores: bool = False
    losses: bool = False
    snapshots: bool = False
    clones: bool = False
    restores: bool = False
    operators: bool = False
    rules: bool = False
    guests: bool = False
    gear: bool = False
    strangers: bool = False
    watchdogs: bool = False
    agents: bool = False
    joins: bool = False
    ambushes: bool = False

    def __str__(self) -> str:
        flags = [f" --{kind}" for kind in ("stutter", *KINDS) if getattr(self, kind)]
        if self.only is not None:
            flags += [f" --gap {self.gap:g} --only", *(f" {at}" for at in self.only)]
        return (
            f"tools/soak.py --seed {self.seed} --nodes {self.nodes} --length {self.seconds:g} "
            f"--density {self.density:g} --pace {self.pace:g} --runs 1{''.join(flags)}"
        )


class RunFailed(SimulationError):
    """Its cause says how. `accidents`: those of the run, as `Plan.only` takes them; `story`: what faults and
    people did."""

    def __init__(self, cause: Exception, plan: Plan, agenda: Agenda, world: World) -> None:
        super().__init__(str(cause))
        self.plan = plan
        self.accidents = tuple(sorted(agenda.drawn))
        self.story = readable([line for line in world.log.lines if not line.node])
        self.add_note(f"again: {plan}")
        self.add_note(readable(world.log.lines[-LINES:]))


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """What happened in a run. `virtual`: seconds; `well_after`: until all was well after the faults;
    `fencings`: hosts shut out of Ceph; `writes`: of guests; `moved`: migrations that succeeded;
    `acknowledged`: applies that a user was told had succeeded; `replaced`: machines;
    `put_back`: stores; `restored`: images that were made of backups, `cloned`: of snapshots;
    `ambushes`: that sprang; `expired`: watchdogs that were taken as a proof;
    `deleted`: nodes; `switched`: hosts that fence agents switched off."""

    virtual: float
    well_after: float
    epochs: int
    saves: int
    acknowledged: int
    lines: int
    fencings: int = 0
    writes: int = 0
    moved: int = 0
    replaced: int = 0
    put_back: int = 0
    restored: int = 0
    cloned: int = 0
    ambushes: int = 0
    expired: int = 0
    deleted: int = 0
    switched: int = 0


def soak(plan: Plan, parse: ParseFile, people: PeopleFencer | None = None) -> Outcome:
    """One run. `people`: the fencer that takes their word, for `machines`. Raises RunFailed."""
    agenda, world = Agenda(plan.seconds, plan.only, plan.gap), World(seed=plan.seed, log_size=plan.log_size)
    world.reproducer = f"seed {plan.seed}"
    try:
        with world:
            return _Run(plan, world, parse, people).run(agenda)
    except Exception as error:
        raise RunFailed(error, plan, agenda, world) from error


class _Run:
    def __init__(self, plan: Plan, world: World, parse: ParseFile, people: PeopleFencer | None) -> None:
        names = tuple(f"r{number + 1}" for number in range(plan.nodes))
        self._plan = plan
        self._world = world
        self._site = SiteCeph(world) if plan.fencing else None
        self._people = people
        self._switches = Switches(world, lambda node: self._cluster.host_of(node))
        osds = self._switches.osds if plan.agents else lambda ports: None
        self._cluster: SimCluster = SimCluster(
            world, names, parse, site=self._site, fencers=self._fencers, osds=osds
        )
        self._invariants = Invariants(self._cluster, rest=True)
        self._users = Users(
            self._cluster,
            self._invariants.files,
            plan.seed,
            disks=plan.disks,
            watchful=plan.guests,
            gear=plan.gear,
        )
        self._disk_people = DiskPeople(self._cluster, self._invariants.files, plan.seed)
        self._to_run: tuple[str, ...] = (*VMS, *COPIES) if plan.clones else VMS
        self._technicians = Technicians(self._cluster, plan.seed)
        self._caretakers = Caretakers(self._cluster, plan.seed)
        self._operators = Operators(self._cluster, plan.seed)
        self._storekeepers = Storekeepers(self._cluster, self._invariants, plan.seed, loses=plan.losses)
        self._pool = POOL_NAME if plan.disks else ""
        self._stewards = Stewards(self._cluster, plan.seed, self._pool)
        self._first_runs: dict[str, tuple[str, str]] = {}

    def run(self, agenda: Agenda) -> Outcome:
        world, plan = self._world, self._plan
        for host in self._cluster.hosts.values() if plan.gear else ():
            host.install_devices(["gpu"] * (1 if plan.nodes > 2 else 2))
        self._cluster.nvram_template = "/usr/share/OVMF/OVMF_VARS.fd" if plan.gear else ""
        self._cluster.found()
        more = "fencing: {markOsdsDown: true}" if plan.agents else ""
        self._cluster.save(world.names[0], CLUSTER, cluster_text(self._pool, more=more))
        world.power_on()
        faults = RandomFaults(
            seed=plan.seed, density=plan.density, seconds=plan.seconds, stutter=plan.stutter
        )
        world.faults.play(faults.schedule(world.names, agenda))
        if plan.stutter:
            for vm in VMS:
                self._cluster.save(world.names[0], f"{vm}.yaml", virtual_machine(vm, disk="1Gi"))
            world.always(self._undisturbed)
        else:
            self._users.begin(agenda, plan.pace)
        if plan.disks:
            self._disk_people.begin(agenda, plan.pace)
            Hermits(self._cluster, plan.seed).begin(agenda, plan.pace)
        if plan.drains:
            self._caretakers.begin(agenda, plan.pace)
        if plan.moves:
            Movers(self._cluster, plan.seed).begin(agenda, plan.pace)
        if plan.backups:
            Backups(self._cluster, self._invariants.files, plan.seed).begin(agenda, plan.pace)
        if plan.machines:
            self._technicians.begin(agenda, plan.pace)
        elif plan.disks or plan.losses:
            self._technicians.boot_when_told()
        if plan.snapshots:
            Keepers(self._cluster, plan.seed).begin(agenda, plan.pace)
        if plan.clones:
            Cloners(self._cluster, self._invariants.files, plan.seed).begin(agenda, plan.pace)
        if plan.restores:
            Archivists(self._cluster, plan.seed).begin(agenda, plan.pace)
        if plan.operators:
            self._operators.begin(agenda, plan.pace)
        if plan.rules:
            self._stewards.begin(agenda, plan.pace)
        if plan.stores or plan.losses:
            self._storekeepers.begin(agenda, plan.pace)
        if plan.guests:
            Moods(self._cluster, plan.seed).begin(agenda, plan.pace)
        if self._site is not None:
            Monitors(self._site, plan.seed).begin(agenda)
            if plan.strangers:
                Strangers(self._site, plan.seed).begin(agenda, plan.pace)
        electricians = Electricians(self._cluster, agenda, plan.seed)
        if plan.watchdogs:
            electricians.fit_watchdogs()
        if plan.watchdogs or plan.agents:
            electricians.begin(plan.pace)
            self._to_run += ON_FILES
        if plan.joins:
            Outfitters(self._cluster, agenda, plan.seed).begin(plan.pace)
        ambushes = Ambushes(self._cluster, agenda, plan.seed)
        if plan.ambushes:
            ambushes.begin(plan.pace)
        agenda.play(world.schedule)
        world.run_for(agenda.ends + 0.001)
        well_after = self._afterwards()
        return Outcome(
            virtual=world.now,
            well_after=well_after,
            epochs=_epoch(self._cluster).epoch,
            saves=self._users.saves,
            acknowledged=self._users.acknowledged,
            lines=len(world.log),
            fencings=self._site.fenced if self._site is not None else 0,
            writes=self._invariants.writers.writes if self._invariants.writers is not None else 0,
            moved=sum("has left" in line.text for line in world.log.lines),
            replaced=self._technicians.replaced,
            put_back=world.storage.times_put_back,
            restored=self._site.restored if self._site is not None else 0,
            cloned=self._site.cloned if self._site is not None else 0,
            ambushes=ambushes.sprung,
            switched=sum("a fence agent switches" in line.text for line in world.log.lines),
            deleted=sum("no member any more" in line.text for line in world.log.lines),
            expired=sum("ProofFound" in line.text and "by watchdog" in line.text for line in world.log.lines),
        )

    def _fencers(self, ports: NodePorts) -> Iterator[Fencer]:
        if self._site is not None:
            yield SiteFencer(self._site, ports.name)
        if self._plan.agents:
            yield self._switches.agent(ports)
        if self._people is not None:
            yield self._people(ports)

    def _afterwards(self) -> float:
        """See that all gets well, and still works. Returns how long the first took."""
        world, plan = self._world, self._plan
        limit = FENCED_WELL_WITHIN if plan.fencing else WELL_WITHIN
        well_after = self._wait(limit, self._trouble)
        world.run_for(LAST_FALLS)
        self._wait(self._settling() + SETTLES_WITHIN, self._not_the_best)
        self._wait(WELL_WITHIN, self._trouble)
        if plan.drains:
            self._caretakers.empty_a_node()
            self._wait(limit, self._trouble)
        if plan.operators:
            self._operators.start_all_anew()
            self._wait(limit, self._trouble)
        if plan.fencing and plan.nodes > 2 and not plan.stutter:
            dies = world.node(Random(plan.seed).choice(world.names[1:]))  # people answer on the first
            dies.power_off()
            self._wait(limit, self._not_running)
            dies.power_on()
            self._wait(limit, self._trouble)
        if plan.disks:
            self._disk_people.put_in_order()
            self._to_run += THEIR_VMS
            self._wait(limit, self._trouble)
        if lost := self._invariants.files.lost():
            raise InvariantBroken(f"{'; '.join(lost)} ({world.reproducer})")
        return well_after

    def _undisturbed(self) -> None:
        """Raises InvariantBroken at a false alarm, and at a needless move or restart."""
        for name in self._cluster.hosts:
            if stored(self._cluster, keys.fence(name)) is not None:
                raise InvariantBroken(f"{name} is fenced, and has only stuttered")
            for guest in self._cluster.guests(name):
                if guest.life is Life.ALIVE and guest.pause is PauseReason.NONE:
                    run = name, guest.incarnation
                    if self._first_runs.setdefault(guest.name, run) != run:
                        raise InvariantBroken(f"vm {guest.name} was started again on {name} for nothing")

    def _wait(self, limit: float, trouble: Callable[[], str]) -> float:
        try:
            return self._world.run_until(lambda: not trouble(), limit)
        except NotInTime as error:
            raise NotInTime(f"{trouble()} ({error})") from None

    def _trouble(self) -> str:
        """Why the cluster is not well, or nothing."""
        cluster, epoch = self._cluster, _epoch(self._cluster)
        for people in (self._technicians, self._caretakers, self._operators, self._storekeepers):
            if work := people.at_work:
                return work
        if acting(cluster) != {epoch.holder: epoch.epoch}:
            return f"masters are {acting(cluster) or 'none'}, the epoch is {epoch.epoch} of {epoch.holder}"
        for name in sorted(cluster.hosts):
            loops = cluster.loops(name)
            known = loops.membership.bearing.master if loops is not None else "not running"
            if known != epoch.holder:
                return f"{name} takes {known or 'nobody'} for the master"
        found = {path: names for path, names in differing(cluster).items() if path != IMAGE_FILE}
        if found:
            return "; ".join(f"{path} differs on {' '.join(names)}" for path, names in found.items())
        return self._vm_trouble(epoch.holder) or (self._stewards.at_work if self._plan.rules else "")

    def _vm_trouble(self, master: str) -> str:
        loops = self._cluster.loops(master)
        assert loops is not None
        views: Views = loops.views
        for vm, each in views.records(keys.spec(Kind.VIRTUAL_MACHINE, ""), SpecRecord).items():
            if each.metadata.deletion_timestamp and not each.kept_until:
                said = views.record(keys.node_status(Kind.VIRTUAL_MACHINE, vm), VmNodeStatus)
                return f"vm {vm} is still being deleted: {said.message if said is not None else ''}"
        for vm in self._to_run:
            hosts, binding = running(self._cluster, vm), views.binding(vm)
            record = views.spec_record(Kind.VIRTUAL_MACHINE, vm)
            if record is None or record.metadata.deletion_timestamp:
                if hosts:
                    return f"vm {vm} was deleted, and runs on {' and '.join(hosts)}"
                continue
            value = stored(self._cluster, keys.node_status(Kind.VIRTUAL_MACHINE, vm))
            status = load(VmNodeStatus, value) if value is not None else None
            if binding is None or hosts != [binding.node]:
                where = binding.node if binding is not None else "no node"
                why = f": {status.message}" if status is not None and status.message else ""
                return f"vm {vm} is bound to {where} and runs on {' and '.join(hosts) or 'none'}{why}"
            if status is None or status.phase is not Phase.RUNNING or status.node != binding.node:
                return f"vm {vm} runs on {binding.node}, and its status is {status}"
        return next(leftovers(self._cluster, views), "")

    def _not_running(self) -> str:
        missed = (vm for vm in VMS if not running(self._cluster, vm) and wanted(self._cluster, vm))
        return next((f"vm {vm} has not failed over" for vm in missed), "")

    def _best(self) -> str:
        loops = self._cluster.loops(_epoch(self._cluster).holder)
        assert loops is not None
        return ordered(loops.membership.members())[0]

    def _not_the_best(self) -> str:
        best = self._best()
        return "" if list(acting(self._cluster)) == [best] else f"the best rank, {best}, is not master"

    def _settling(self) -> float:
        """How long the others wait before they hand over to the best rank."""
        waits = [0.0]
        for name in self._cluster.hosts:
            loops = self._cluster.loops(name)
            if loops is not None:
                first = loops.membership.sights()[0]
                waits.append(settle_seconds(first.falls, loops.ports.timers))
        return max(waits)


def _epoch(cluster: SimCluster) -> Epoch:
    value = stored(cluster, keys.EPOCH)
    return load(Epoch, value) if value is not None else Epoch(epoch=0, holder="")
