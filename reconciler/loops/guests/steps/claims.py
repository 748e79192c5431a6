"""One VM under work, and the writing of its claim, compared with the one decided on (SAFETY rule 4)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from reconciler.loops.disks.image_holders import holders_of, refuse_built_on
from reconciler.loops.host.context import NodeContext, VmState
from reconciler.loops.store.writer import conflicts
from reconciler.planning.disks.preparing import NAMES
from reconciler.planning.guests.view import VmView
from reconciler.ports.controller import ResourceController
from reconciler.resources import keys
from reconciler.resources.devices import HELD
from reconciler.resources.errors import ConflictError, ImageInUse, StartFailed
from reconciler.resources.records import Claim, DiskClaim, SpecRecord, dump
from reconciler.resources.virtualmachine import VirtualMachineSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """One VM under work: its name, the view that was decided on, and its objects (None when unreadable)."""

    name: str
    view: VmView
    state: VmState
    record: SpecRecord | None
    vm: VirtualMachineSpec | None
    controller: ResourceController
    controller_name: str


async def commit_claim(
    context: NodeContext,
    job: Job,
    claim: Claim,
    *,
    compares: Mapping[str, int] | None = None,
    puts: Mapping[str, bytes] | None = None,
    deletes: tuple[str, ...] = (),
) -> None:
    """Write the claim, compared with the one decided on, and with this daemon's session. Raises ImageInUse,
    StartFailed (a device is taken), ConflictError, StoreError."""
    key = keys.claim(job.name)
    result = await context.writer.commit(
        compares={key: claim_revision(context, job), **(compares or {})},
        puts={key: dump(claim), **(puts or {})},
        deletes=deletes,
        guards=(keys.SCHEMA, keys.session(context.node)),
    )
    lost = conflicts(result)
    refuse_built_on(context, lost)
    if any(key.startswith(keys.disk(HELD)) for key in lost):
        raise StartFailed(
            f"a device of its host is given to another VM: {await holders_of(context, lost)}",
            reason="DeviceInUse",
            cure="stop the other one, or name another device",
        )
    if any(key.startswith(keys.DISKS) for key in lost):
        instead = "give this VM an image of its own by `image:`"
        if job.record is not None and job.record.metadata.deletion_timestamp:
            instead = "name the image and its pool in that one's manifest to keep it"
        raise ImageInUse(
            f"its image is held by another VM or operation: {await holders_of(context, lost)}",
            cure=f"stop the other one, or {instead}",
        )
    if lost:
        raise ConflictError(f"the claim of {job.name} was decided on an old state: {', '.join(lost)}")


def free(identities: Iterable[str]) -> dict[str, int]:
    """What must not be there for this VM to write to the images: another owner, and clones of them."""
    found = tuple(identities)
    images = (identity for identity in found if not identity.startswith(NAMES))
    return {**{keys.disk(identity): 0 for identity in found}, **{keys.base(image): 0 for image in images}}


def claim_revision(context: NodeContext, job: Job) -> int:
    """The revision at which the view's claim was read; a change since then is a ConflictError."""
    revision = context.views.cache.revision_of(keys.claim(job.name))
    current = context.views.claim(job.name)
    if current != job.view.claim:
        raise ConflictError(f"the claim of {job.name} changed while it was worked on")
    return revision


def disk_claims(context: NodeContext, job: Job, identities: tuple[str, ...]) -> dict[str, bytes]:
    """The records that say that this VM holds these images."""
    holder = dump(DiskClaim(node=context.node, vm=job.name, uid=job.view.wanted.uid))
    return {keys.disk(identity): holder for identity in identities}


def held_by(context: NodeContext, job: Job) -> dict[str, int]:
    """The revisions of such records that there are, by key."""
    claim, cache = job.view.claim, context.views.cache
    found = {}
    for key in map(keys.disk, claim.disks if claim is not None else ()):
        holder = context.views.record(key, DiskClaim)
        if holder is not None and (holder.vm, holder.uid) == (job.name, job.view.wanted.uid):
            found[key] = cache.revision_of(key)
    return found
