"""The disks of a VM before it starts: looked at without a claim, made and grown only under one."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from reconciler.loops.disks.asking.own_pools import Answers
from reconciler.loops.disks.asking.past import past_of
from reconciler.loops.disks.asking.quiet import Quiet
from reconciler.loops.disks.identities import identity_of, with_former
from reconciler.loops.disks.image_holders import refuse_own, refuse_source, refuse_unheard, refuse_written
from reconciler.loops.disks.layers import record_layers
from reconciler.loops.disks.records import DiskRecords, Placing
from reconciler.loops.disks.templates import Templates, backend_of, require_backing_of
from reconciler.loops.disks.variables import kept_variables
from reconciler.loops.disks.vm_disks import disks_of, formerly, written_by_xml
from reconciler.loops.host.context import NodeContext
from reconciler.loops.host.devices import given
from reconciler.planning.disks.places import in_force
from reconciler.planning.disks.preparing import (
    Attachment,
    DiskAction,
    DiskView,
    Grow,
    Make,
    Revert,
    Template,
    Use,
    name_key,
    plan_disk,
    pool_of,
    refuse_twice,
    writable_names,
)
from reconciler.planning.disks.questions import Past
from reconciler.planning.disks.shared_pools import require_same
from reconciler.planning.guests.view import Prepared
from reconciler.planning.guests.whereabouts import is_file
from reconciler.ports.disks import DiskBackend
from reconciler.ports.snapshots import SnapshotPool
from reconciler.resources import keys
from reconciler.resources.devices import device_key
from reconciler.resources.domains import AttachedDisk, Definition, StartRequest
from reconciler.resources.errors import AlreadyExists, DiskInQuestion, ImageMissing
from reconciler.resources.images import CloneOf, Holder, ImageInfo, RbdIdentity, RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import Member
from reconciler.resources.records import Pin, SpecRecord
from reconciler.resources.status import DiskStatus, NodeStatus
from reconciler.resources.virtualmachine import (
    Disk,
    DiskFormat,
    DiskSource,
    Firmware,
    VirtualMachineSpec,
)

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class Look:
    """`definition` is None while `prepared.missing` names disks that must be made or grown first. `images`:
    by the key of its name the identity of each writable one, empty when it is not made. `foreign`: by path
    those of what else its definition writes to. A claim may hold each by further identities."""

    prepared: Prepared
    definition: Definition | None
    images: Mapping[str, str]
    foreign: Mapping[str, str] = field(default_factory=dict)
    notes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Need:
    """Of one disk: the `disk/` keys to hold, whether its image must be made or grown first (`missing`), and
    the records that say that it is there. `path`: of an image that exists."""

    keys: tuple[str, ...]
    missing: bool
    path: str = ""
    volumes: Mapping[str, bytes] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Planned:
    disk: Disk
    pool: str
    image: str
    action: DiskAction
    template: Template | None


class DiskWork:
    """Reads and makes disks through the pools of this node."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self.records = DiskRecords(context)
        self._quiet = Quiet(context)
        self._answers = Answers(context)
        self._templates = Templates(context)

    async def look(self, record: SpecRecord, vm: VirtualMachineSpec, *, runs: bool = False) -> Look:
        """What the disks need and, when they need nothing, the VM's final definition, with the devices of the
        host that it gets. Changes nothing but what the store knows of clones. `runs`: its guest has them
        already, so none is refused for what else it is, and there is a definition: with the images as they
        are. What is to be made or grown waits for the next start.

        Raises DiskError, StartFailed, ControllerError.
        """
        name, uid, generation = record.metadata.name, record.metadata.uid, record.metadata.generation
        if self._all(name, vm):
            await self._quiet.wait(record)
        devices = await given(self._context, name, vm)
        planned = await self._plans(record, vm, runs=runs)
        attachments = [_attachment(item) for item in planned]
        refuse_twice(() if runs else attachments)
        identities = set(self.names(vm, name))
        for item in planned:
            if isinstance(item.action, Make):
                if item.template is not None and item.template.held and not runs:
                    identities.add(item.template.identity)
            elif not item.disk.read_only:
                if not runs:
                    await self._refuse_writing(record, item, item.action.info)
                await record_layers(self._context, item.pool)
                identities.update(item.action.info.identities)
        notes = tuple(p.action.note for p in planned if isinstance(p.action, Use) and p.action.note)
        images = {
            name_key(p.pool, p.image): "" if isinstance(p.action, Make) else p.action.info.identity
            for p in planned
            if not p.disk.read_only
        }
        if runs:
            planned = [
                replace(p, action=Use(info=p.action.info)) for p in planned if not isinstance(p.action, Make)
            ]
            vm = replace(vm, disks=tuple(p.disk for p in planned if p.disk in vm.disks))
        missing = tuple(p.disk.name for p in planned if not isinstance(p.action, Use))
        if missing:
            held = tuple(sorted(await with_former(self._context, identities)))
            prepared = Prepared(uid=uid, generation=generation, identities=held, missing=missing)
            return Look(prepared=prepared, definition=None, images=images, notes=notes)
        definition = await self._render(record, vm, planned, devices)
        identities.update(device_key(self._context.node, each) for each in (*devices, *definition.devices))
        foreign = await self._foreign_writable(definition, planned)
        own = (Attachment(what="a disk of domainXML", image=i, writes=True) for i in foreign.values())
        refuse_twice(() if runs else (*attachments, *own))
        identities.update(foreign.values())
        held = tuple(sorted(await with_former(self._context, identities)))
        files = tuple(path for path in written_by_xml(vm) if path in foreign and is_file(foreign[path]))
        prepared = Prepared(uid=uid, generation=generation, identities=held, own=files)
        return Look(prepared=prepared, definition=definition, images=images, foreign=foreign, notes=notes)

    async def _refuse_writing(self, record: SpecRecord, item: _Planned, info: ImageInfo) -> None:
        """To a template, or to a clone whose template has changed."""
        await self._templates.refuse(item.disk, (item.pool, item.image), info)
        require_backing_of(self._context, record.metadata.uid, item.disk.name, info)

    async def make(
        self, record: SpecRecord, vm: VirtualMachineSpec, progress: Callable[[float], None]
    ) -> None:
        """Make and grow what `look` found missing; long. The caller holds the claim. Raises DiskError."""
        work = [item for item in await self._plans(record, vm) if not isinstance(item.action, Use)]
        for index, item in enumerate(work):

            def share(done: float, index: int = index) -> None:
                progress((index + done) / len(work))

            await self._make_one(record, item, share)

    async def record_volumes(
        self, record: SpecRecord, vm: VirtualMachineSpec, has: Collection[str] | None = None
    ) -> Mapping[str, bytes]:
        """The store records that say that these images exist, and whose disks they are (SAFETY rules 18, 21),
        for those that changed. `has`: what a guest that is taken over writes to: these are recorded anew, and
        none that only its manifest names."""
        return await self.volumes_of(record, self._all(record.metadata.name, vm), has)

    async def volumes_of(
        self, record: SpecRecord, disks: Iterable[Disk], has: Collection[str] | None = None
    ) -> Mapping[str, bytes]:
        """As `record_volumes`, of some disks."""
        puts: dict[str, bytes] = {}
        for disk in disks:
            pool, image = self._place(record.metadata.name, disk)
            info = await self._backend(pool).inspect(image, timeout=self._context.deadlines.disk)
            if info is not None and (has is None or disk.read_only or info.identity in has):
                parent = await self._parent(pool, info)
                placing = Placing(record, disk.name, pool, image, parent, disk.read_only, disk.iso)
                puts |= await self.records.found(placing, info, anew=has is not None)
        return puts

    async def refuse_start(self, name: str, vm: VirtualMachineSpec | None, prepared: Prepared) -> None:
        """As `refuse_strays`, of all that was found for a start."""
        await self.refuse_strays(name, prepared.identities, self._all(name, vm) if vm is not None else ())
        refuse_own(self._context, prepared.own)

    async def refuse_strays(self, name: str, identities: Collection[str], disks: Iterable[Disk]) -> None:
        """Raises ImageInUse when a guest without a record writes to one of these images, or one on a host
        that was not heard may."""
        await refuse_written(self._context, identities, name)
        for disk in disks:
            if not disk.read_only:
                await refuse_unheard(self._context, name, disk.name, *self._place(name, disk))

    async def _parent(self, pool: str, info: ImageInfo) -> str:
        """The identity of the file that an image is built on; RBD keeps its own account of that."""
        if info.backing is None or RbdName.parse(info.backing) is not None:
            return ""
        return await self._backend(pool).identify(info.backing, timeout=self._context.deadlines.disk)

    async def is_settled(self, record: SpecRecord, disk: Disk) -> bool:
        """Whether its image is there, and nobody has to say first that it is meant. Raises DiskError."""
        pool, image = self._place(record.metadata.name, disk)
        if pool not in self._context.pools.all():
            return False
        if await self._backend(pool).inspect(image, timeout=self._context.deadlines.disk) is None:
            await self._require_shared(pool)
            return False
        try:
            await self._plan(record, disk)
        except DiskInQuestion:
            return False
        return True

    async def need_of(self, record: SpecRecord, disk: Disk) -> Need:
        """What one disk needs that is to be attached to the running VM. Raises DiskError."""
        planned = await self._plan(record, disk)
        held = set(self._names_of(record, disk))
        match planned.action:
            case Make():
                if planned.template is not None and planned.template.held:
                    held.add(planned.template.identity)
                held |= await with_former(self._context, held)
                return Need(keys=tuple(sorted(held)), missing=True)
            case Use(info=info) | Grow(info=info) | Revert(info=info):
                if not disk.read_only:
                    await self._refuse_writing(record, planned, info)
                    await record_layers(self._context, planned.pool)
                    held.update(info.identities)
                held |= await with_former(self._context, held)
                missing = not isinstance(planned.action, Use)
                volumes = await self.volumes_of(record, (disk,))
                return Need(keys=tuple(sorted(held)), missing=missing, path=info.path, volumes=volumes)

    async def make_disk(self, record: SpecRecord, disk: Disk, progress: Callable[[float], None]) -> None:
        """As `make`, of one disk of a VM that runs."""
        await self._make_one(record, await self._plan(record, disk), progress)

    async def definition(
        self, record: SpecRecord, vm: VirtualMachineSpec, disk: Disk | None = None
    ) -> Definition:
        """The VM's definition with no disk but this one. Raises DiskError, StartFailed, ControllerError."""
        disks = (disk,) if disk is not None else ()
        planned = [await self._plan(record, each) for each in disks]
        for item in planned:
            if not isinstance(item.action, Use):
                raise ImageMissing(f"disk '{item.disk.name}': its image '{item.image}' is not ready")
        return await self._render(record, replace(vm, disks=disks), planned)

    def _names_of(self, record: SpecRecord, disk: Disk) -> tuple[str, ...]:
        default = self._context.views.cluster_spec().default_pool
        return writable_names((disk,), record.metadata.name, default)

    async def keys_of(self, record: SpecRecord, disk: Disk, path: str) -> frozenset[str]:
        """What a claim holds for a disk that is attached at this path. Raises DiskError."""
        found = set(self._names_of(record, disk))
        if path:
            found.add(await identity_of(self._context, path))
        return frozenset(found)

    async def held(self, record: SpecRecord, vm: VirtualMachineSpec) -> tuple[tuple[str, Holder], ...]:
        """Who has the VM's writable images open: (image, holder) pairs. Raises DiskError."""
        found: list[tuple[str, Holder]] = []
        for disk in self._all(record.metadata.name, vm):
            if disk.read_only:
                continue
            pool, image = self._place(record.metadata.name, disk)
            held = await self._backend(pool).holders(image, timeout=self._context.deadlines.disk)
            found += [(image, holder) for holder in held]
        return tuple(found)

    async def on_network(self, record: SpecRecord, vm: VirtualMachineSpec) -> tuple[DiskStatus, ...]:
        """The VM's disks on a network with who holds them, as they are now. Raises DiskError."""
        found, timeout = [], self._context.deadlines.guest
        for disk in self._all(record.metadata.name, vm):
            pool, image = self._place(record.metadata.name, disk)
            backend = self._backend(pool)
            if backend.network is None:
                continue
            info = await backend.inspect(image, timeout=timeout)
            if info is not None:
                holders = await backend.holders(image, timeout=timeout)
                found.append(
                    DiskStatus(
                        name=disk.name,
                        image=info.path,
                        size=info.size,
                        features=info.features,
                        owners=tuple(_owner(holder) for holder in holders),
                    )
                )
        return tuple(found)

    def pools_of(self, name: str, vm: VirtualMachineSpec) -> dict[str, DiskBackend]:
        """The pools that the VM's disks are in. Raises PoolUnavailable for one that is not here."""
        default = self._context.views.cluster_spec().default_pool
        pools = {pool_of(disk, default) for disk in self._all(name, vm)}
        return {pool: self._backend(pool) for pool in pools}

    def names(self, vm: VirtualMachineSpec, name: str) -> tuple[str, ...]:
        """The keys that stand for the names of every image that the VM called `name` may write."""
        return writable_names(self._all(name, vm), name, self._context.views.cluster_spec().default_pool)

    def _all(self, name: str, vm: VirtualMachineSpec) -> tuple[Disk, ...]:
        return disks_of(self._context, name, vm)

    def _place(self, vm: str, disk: Disk) -> tuple[str, str]:
        default = self._context.views.cluster_spec().default_pool
        return pool_of(disk, default), disk.image_name(vm)

    def _backend(self, pool: str) -> DiskBackend:
        return backend_of(self._context, pool)

    async def _plans(
        self, record: SpecRecord, vm: VirtualMachineSpec, *, runs: bool = False
    ) -> list[_Planned]:
        """`runs`: which UEFI variables are meant is asked before the next start, and not now."""
        context = self._context
        found = [await self._plan(record, disk) for disk in vm.disks]
        host, variables = (
            context.controllers[vm.controller].host,
            self._all(record.metadata.name, vm)[len(vm.disks) :],
        )
        if host is not None and variables:
            facts = await host.facts(timeout=context.deadlines.act)
            secure = vm.firmware is Firmware.UEFI_SECURE
            template = facts.secure_nvram_template if secure else facts.nvram_template
            if template:  # otherwise `render` says what is missing, or the controller has none
                kept = None if runs else await kept_variables(context, record, vm, self.definition)
                disk = replace(variables[0], source=kept or DiskSource(import_path=template))
                found.append(await self._plan(record, disk, variables=True, asks=not runs))
        return found

    async def _plan(
        self, record: SpecRecord, disk: Disk, *, variables: bool = False, asks: bool = True
    ) -> _Planned:
        pool, image = self._place(record.metadata.name, disk)
        info = await self._backend(pool).inspect(image, timeout=self._context.deadlines.disk)
        if info is None:
            await self._require_shared(pool)
        if info is None and not variables:
            await self._answers.wait(record.metadata.name)
        template = await self._templates.of(disk) if info is None else None
        places = self._context.views.places(record.metadata.name, record.metadata.uid) or {}
        place = in_force(disk, places.get(disk.name))
        view = DiskView(
            disk=disk,
            pool=pool,
            image=image,
            uid=record.metadata.uid,
            info=info,
            past=await past_of(self._context, record, disk, place, info) if asks else Past(),
            template=template,
            targets=self._context.views.specs(Kind.BACKUP_TARGET),
            variables=variables,
        )
        return _Planned(disk=disk, pool=pool, image=image, action=plan_disk(view), template=template)

    async def _require_shared(self, pool: str) -> None:
        """Raises PoolUnavailable when the pool is said to be shared, and others see another directory."""
        context = self._context
        mine = await context.pools.mark(pool, context.deadlines.disk)
        if mine:
            reports = context.views.records(keys.node_status(Kind.NODE, ""), NodeStatus)
            seen = {name: status.marks[pool] for name, status in reports.items() if pool in status.marks}
            require_same(pool, context.node, seen | {context.node: mine})

    async def _make_one(self, record: SpecRecord, item: _Planned, share: Callable[[float], None]) -> None:
        backend = self._backend(item.pool)
        match item.action:
            case Grow(size=size):
                await backend.grow(item.image, size, timeout=self._context.deadlines.disk)
            case Revert(snapshot=snapshot):
                assert isinstance(backend, SnapshotPool)
                await backend.revert(item.image, snapshot, share)
            case Make(content=content):
                if isinstance(content, CloneOf) and item.template is not None:
                    await refuse_source(self._context, item.template)
                await self.records.begin(self._placing(record, item))
                try:
                    await backend.create(
                        item.image,
                        content,
                        format=item.disk.format,
                        operation=record.metadata.uid,
                        progress=share,
                    )
                except AlreadyExists:
                    share(1.0)  # made by an attempt that was cut off before it was recorded
            case Use():
                share(1.0)

    @staticmethod
    def _placing(record: SpecRecord, item: _Planned) -> Placing:
        clones = item.action.content if isinstance(item.action, Make) else None
        builds = isinstance(clones, CloneOf) and item.disk.format is not DiskFormat.RAW
        identity = item.template.identity if item.template is not None and builds else ""
        parent = identity if RbdIdentity.parse(identity) is None else ""
        return Placing(record, item.disk.name, item.pool, item.image, parent, iso=item.disk.iso)

    async def _render(
        self,
        record: SpecRecord,
        vm: VirtualMachineSpec,
        planned: list[_Planned],
        devices: tuple[str, ...] = (),
    ) -> Definition:
        context = self._context
        name = record.metadata.name
        pin = context.views.record(keys.pin(name), Pin)
        known = pin if pin is not None and pin.uid == record.metadata.uid else None
        chosen = known.processor if known is not None else ""
        former = formerly(context.views, record, context.views.vm(name) or vm) if known is None else None
        request = StartRequest(
            name=name,
            uid=record.metadata.uid,
            cluster_uid=context.cluster_uid,
            node=context.node,
            generation=record.metadata.generation,
            spec=vm,
            disks=tuple(_attached(item) for item in planned if item.disk in vm.disks),
            machine=known.machine if known is not None else "",
            nvram=next((_attached(item) for item in planned if item.disk not in vm.disks), None),
            devices=devices,
            processor=chosen or "",
            processors=self._processors() if chosen == "" else (),
            formerly=former.name if former is not None else "",
        )
        controller = context.controllers[vm.controller]
        return await controller.lifecycle.render(request, timeout=context.deadlines.act)

    def _processors(self) -> tuple[str, ...]:
        """The CPUs of all nodes that run VMs by their manifests; none when there is no other, or one does not
        tell."""
        views = self._context.views
        voters = {node for node, spec in views.specs(Kind.NODE).items() if spec.unschedulable}
        members = views.records(keys.MEMBERS, Member).keys() - voters
        found = [views.record(keys.node_status(Kind.NODE, node), NodeStatus) for node in members]
        told = {each.processor if each is not None else "" for each in found}
        return tuple(sorted(told)) if len(found) > 1 and "" not in told else ()

    async def _foreign_writable(self, definition: Definition, planned: list[_Planned]) -> dict[str, str]:
        """Keys by the writable paths that no `disks` entry stands for: a domainXML's own, and the NVRAM."""
        known = {item.action.info.path for item in planned if isinstance(item.action, Use)}
        paths = sorted(set(definition.writable) - known)
        return {path: await identity_of(self._context, path) for path in paths}


def _owner(holder: Holder) -> str:
    """A holder in a few words, for `vcl describe`."""
    parts = ["open"] if holder.watching else []
    parts += [f"lock '{holder.lock}'"] if holder.lock else []
    parts += ["blocklisted"] if holder.fenced else []
    return f"{holder.client} ({', '.join(parts)})"


def _attachment(item: _Planned) -> Attachment:
    action = item.action
    image = name_key(item.pool, item.image) if isinstance(action, Make) else action.info.identity
    return Attachment(what=f"disk '{item.disk.name}'", image=image, writes=not item.disk.read_only)


def _attached(item: _Planned) -> AttachedDisk:
    assert isinstance(item.action, Use)
    info = item.action.info
    return AttachedDisk(
        name=item.disk.name,
        path=info.path,
        format=info.format,
        read_only=item.disk.read_only,
        access=info.access,
        size=info.size,
        is_device=info.is_device,
    )
