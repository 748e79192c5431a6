"""Who has an image that a VM was to get: for the words of a refusal, never for a decision."""

from __future__ import annotations

import logging

from reconciler.loops.disks.preparing import DiskWork
from reconciler.resources.errors import ImageInUse, StartFailed, VclError
from reconciler.resources.records import SpecRecord
from reconciler.resources.virtualmachine import VirtualMachineSpec

log = logging.getLogger(__name__)


async def why_not(
    disks: DiskWork, objects: tuple[SpecRecord | None, VirtualMachineSpec | None], error: StartFailed
) -> VclError:
    """The error of a start, or a clearer one when somebody else has an image of the VM open, and it does
    not say who."""
    record, vm = objects
    if record is None or vm is None:
        return error
    try:
        held = await disks.held(record, vm)
    except VclError as unknown:
        log.debug("vm %s: who holds its images is not known: %s", record.metadata.name, unknown)
        return error
    if all(who.description in error.message for _, who in held):
        return error
    holders = sorted(f"{image} by {who.description} ({who.client})" for image, who in held)
    return ImageInUse(
        f"its image is open elsewhere: {'; '.join(holders)} ({error.message})",
        cure="end that process, or give this VM an image of its own by `image:`",
    )
