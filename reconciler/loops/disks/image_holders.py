"""Who has images by the store, and what is built on them: refusals, and their words."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from reconciler.loops.disks.asking.past import look
from reconciler.loops.disks.identities import files_of_pools, identity_of
from reconciler.loops.host.context import NodeContext
from reconciler.planning.disks.preparing import Template
from reconciler.planning.disks.purging import clones_of
from reconciler.planning.guests.whereabouts import TO_HEAR, Nodes, awaited, is_file, unheard
from reconciler.resources import keys
from reconciler.resources.errors import HasClones, ImageInUse
from reconciler.resources.kinds import Kind
from reconciler.resources.places import BaseRecord, DiskPlace
from reconciler.resources.records import Claim, DiskClaim, load


async def holders_of(context: NodeContext, lost: tuple[str, ...]) -> str:
    """Who has the `disk/` keys among these that were asked for, past this node's copy: what won may be newer
    than that. Raises StoreError."""
    found = []
    fresh = await context.views.cache.read(lost)
    for key in sorted(fresh):
        if key.startswith(keys.DISKS):
            holder = load(DiskClaim, fresh[key].value)
            who = holder.operation or f"VM {holder.vm}"
            found.append(f"{key.removeprefix(keys.DISKS)} by {who} on {holder.node}")
    return "; ".join(found) or ", ".join(lost)


def refuse_built_on(context: NodeContext, lost: Iterable[str]) -> None:
    """Raises HasClones when a `base/` key is among those that should not have been there."""
    based = [key for key in lost if key.startswith(keys.BASES)]
    if not based:
        return
    bases = [base for key in based if (base := context.views.record(key, BaseRecord)) is not None]
    told = "; ".join(clones_of(base) for base in bases) or "others"
    one = sum(len(base.clones) for base in bases) == 1
    raise HasClones(
        f"it would write to an image on which {told} {'is' if one else 'are'} built",
        cure="use a copy (`source: {clone: {image: ...}}`), or delete the clones, from the trash too",
    )


async def refuse_written(context: NodeContext, identities: Collection[str], vm: str = "") -> None:
    """Raises ImageInUse when a guest that runs without a record, of another VM than `vm`, writes to one of
    these images. Ceph shows who does; of files only the guest's node can say it, until it holds them."""
    if context.whereabouts is None or not identities:
        return
    nodes = context.whereabouts.nodes()  # once for both looks: a guest may be found between them
    for node in sorted(nodes.inventories.keys() & nodes.members - nodes.down):
        for stray in nodes.inventories[node].strays:
            if stray.name != vm and await _files(context, stray.images, node) & {*identities}:
                raise ImageInUse(
                    f"VM {stray.name} writes to it on node {node}, as that node says, without a record",
                    cure=f"it is taken over soon; else end it there: `virsh shutdown {stray.name}`",
                )
    if files := set(filter(is_file, identities)):
        await _refuse_moved(context, nodes, files, vm)


async def _refuse_moved(context: NodeContext, nodes: Nodes, files: set[str], vm: str) -> None:
    """The same for a guest that a person has moved, until every node has looked whether it has it."""
    views = context.views
    moved = [
        (name, awaited(nodes, views.cache.revision_of(keys.claim(name)), claim.exit))
        for name, claim in views.records(keys.CLAIMS, Claim).items()
        if files.intersection(claim.former_disks)
    ]
    for node in sorted(nodes.inventories.keys() & nodes.members):
        for guest in nodes.inventories[node].left:
            if await _files(context, guest.images, node) & files:
                moved.append((guest.name, awaited(nodes, guest.revision)))
    for name, silent in moved:
        if silent and name != vm:
            raise ImageInUse(
                f"VM {name} has left its host, and may write to it on {', '.join(silent)}, not heard since",
                cure=TO_HEAR,
            )


async def refuse_unheard(context: NodeContext, vm: str, disk: str, pool: str, image: str) -> None:
    """Raises ImageInUse for a file of a shared pool while a node has not said what its guests write to,
    unless it was made, or held for a guest, since the store was made or put back. Raises DiskError."""
    views, spec = context.views, context.pools.specs().get(pool)
    if context.whereabouts is None or spec is None or spec.directory is None or not spec.directory.shared:
        return
    nodes, record = context.whereabouts.nodes(), views.spec_record(Kind.VIRTUAL_MACHINE, vm)
    silent = ", ".join(unheard(nodes))
    if not silent or nodes.learning is None or record is None:
        return
    key = keys.place(record.metadata.uid, disk)
    place = views.record(key, DiskPlace)
    being_made = place is not None and (place.pool, place.image, place.identity) == (pool, image, "")
    known = views.cache.revision_of(key if being_made else keys.volume(pool, image))
    if known <= nodes.learning.since and await look(context, pool, image) is not None:
        raise ImageInUse(
            f"disk '{disk}': {pool}/{image} is older than what the store knows, and a guest on {silent}, not "
            "heard since, may write to it",
            cure=TO_HEAR,
        )


async def refuse_source(context: NodeContext, template: Template) -> None:
    """Raises ImageInUse for a file that a disk is to be made of while a guest without a record writes to it,
    or one on a host that was not heard may: an Image protects it only in the store that has the Image."""
    if context.whereabouts is None or not template.identity or not is_file(template.identity):
        return
    await refuse_written(context, [template.identity])
    silent = ", ".join(unheard(context.whereabouts.nodes()))
    if silent and await files_of_pools(context, [template.path], shared=True):
        raise ImageInUse(
            f"a guest on {silent}, not heard since, may write to the template {template.path}", cure=TO_HEAR
        )


def refuse_own(context: NodeContext, paths: Collection[str]) -> None:
    """Raises ImageInUse for the files of a domainXML while a node has not said what its guests write to: no
    record says since when the VM has them, or which hosts see them."""
    if paths and context.whereabouts is not None and (silent := unheard(context.whereabouts.nodes())):
        raise ImageInUse(
            f"the store knows nothing of {min(paths)} of its domainXML, and a guest on {', '.join(silent)}, "
            "not heard since, may write to it",
            cure=TO_HEAR,
        )


async def _files(context: NodeContext, paths: Iterable[str], node: str) -> set[str]:
    """The identities of a node's files, as far as this one sees them too."""
    if node != context.node:
        return await files_of_pools(context, paths, shared=True)
    return {await identity_of(context, path) for path in paths if path.startswith("/")}
