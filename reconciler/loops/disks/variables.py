"""What the image of a VM's UEFI variables is made of, if it has run with some before (SAFETY rule 21)."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from reconciler.loops.disks.asking.past import look
from reconciler.loops.disks.identities import identity_of
from reconciler.loops.disks.vm_disks import formerly
from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.places import in_force
from reconciler.planning.disks.preparing import NVRAM, variables_file
from reconciler.planning.guests.whereabouts import is_file
from reconciler.resources.domains import Definition
from reconciler.resources.records import SpecRecord
from reconciler.resources.virtualmachine import CloneSource, Disk, DiskSource, VirtualMachineSpec

Define = Callable[[SpecRecord, VirtualMachineSpec], Awaitable[Definition]]


async def kept_variables(
    context: NodeContext, record: SpecRecord, vm: VirtualMachineSpec, define: Define
) -> DiskSource | None:
    """Those that it has run with, under its former name too. None when they are its image already, or when
    they may be of another VM of this name, or for another firmware. Raises DiskError, and as `define`."""
    views, meta = context.views, record.metadata
    place = in_force(Disk(name=NVRAM), (views.places(meta.name, meta.uid) or {}).get(NVRAM))
    if place is not None and place.identity:
        return None
    before = views.started_with(meta.name, meta.uid)
    if before is None and (former := formerly(views, record, vm)) is not None:
        before = views.started_with(former.name, former.uid) or vm  # that goes with a VM that is deleted
        old = (views.places(former.name, former.uid) or {}).get(NVRAM)
        if old is not None and before.firmware is vm.firmware and old.pool in context.pools.all():
            there = await look(context, old.pool, old.image) is not None
            return DiskSource(clone=CloneSource(pool=old.pool, image=old.image)) if there else None
    file = variables_file(before, vm) if before is not None else None
    if file == "":
        file = (await define(record, vm)).variables
    elif file and not is_file(await identity_of(context, file)):
        return None
    return DiskSource(import_path=file) if file else None
