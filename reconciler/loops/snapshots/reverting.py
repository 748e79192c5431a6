"""Makes the disks of a VM that is off what they were at a snapshot.

Invariant: how they are is kept in a snapshot of its own first; then each image says what it is to become,
before the first byte changes, until it is that. Whoever starts the VM finishes what was broken off
(planning/disks).
"""

from __future__ import annotations

from collections.abc import Callable

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.layers import record_layers
from reconciler.loops.disks.operations import ImageOperations
from reconciler.loops.host.context import NodeContext
from reconciler.loops.snapshots.images import SnapshotImages
from reconciler.loops.snapshots.taking import Taking, Wanted
from reconciler.planning.membership.schema import UPGRADE_ALL
from reconciler.planning.snapshots.gathering import VmSnapshot
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError

Progress = Callable[[float], None]
SCHEMA = 3
"""In a store of a lower one there is a daemon that knows of no rollbacks."""


class Reverting:
    """On one node."""

    def __init__(self, context: NodeContext, images: SnapshotImages, taking: Taking) -> None:
        self._context = context
        self._images = images
        self._taking = taking
        self._operations = ImageOperations(context, "rollback")
        self._clients = NetworkClients(context)

    async def sweep(self) -> None:
        """Let go of images that an earlier run of this daemon held."""
        await self._operations.sweep()

    async def revert(self, vm: str, snapshot: VmSnapshot, safety: str, progress: Progress) -> None:
        """To `snapshot`; `safety`: what the one of how it is now is to be called, empty when that is half of
        something. Raises ConflictError, DiskError, StoreError."""
        if safety and self._context.views.schema() < SCHEMA:
            raise ConflictError(
                f"a node runs an older vcld, which would start '{vm}' on half of a rollback that breaks off",
                cure=UPGRADE_ALL,
            )
        claim = self._context.views.claim(vm)
        if claim is not None and claim.node:
            raise ConflictError(
                f"virtualmachine '{vm}' runs on {claim.node}, and writes to its disks",
                cure="stop it first, or add --stop: then it is stopped, and started again afterwards",
            )
        if snapshot.missing:
            gone = snapshot.missing[0]
            raise ConflictError(
                f"snapshot '{snapshot.name}' has disk '{gone}' too, whose image the VM has no more",
                cure="give the VM that disk back, or make a new VM from the snapshot: `vcl snapshot clone`",
            )
        images = await self._images.of(vm)
        for kept in images:
            await record_layers(self._context, kept.image.pool)
        identities = await self._images.identities(vm, images, whole=bool(safety))
        unbuilt = {keys.base(identity): 0 for identity in identities}
        async with self._operations.holding(vm, identities, compares=unbuilt):
            await self._images.require_off(vm, images, identities)
            await self._clients.clear(identities, claim.former_clients if claim is not None else ())
            if safety:
                wanted = Wanted(vm=vm, name=safety)
                await self._taking.take_held(wanted, images, lambda done: progress(done / 2))
            there = {disk.name for disk in snapshot.disks}
            having = [kept for kept in images if kept.image.disk in there]  # later disks stay as they are
            for kept in having:
                timeout = self._context.deadlines.disk
                await kept.pool.announce(kept.image.image, snapshot.name, timeout=timeout)
            for index, kept in enumerate(having):

                def share(done: float, index: int = index) -> None:
                    progress(0.5 + (index + done) / len(having) / 2)

                await kept.pool.revert(kept.image.image, snapshot.name, share)
