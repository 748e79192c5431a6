"""What the TPMs of guests remember, such as the key of an encrypted disk: kept in files of the host on which
the guest runs, and copied into the store, from which the next host takes it.

Invariant: only who has the VM's claim writes the copy, and no guest starts before it was put in place. A host
that dies takes the changes of the last second with it.
"""

from __future__ import annotations

import asyncio
import logging
from base64 import b64decode, b64encode
from collections.abc import Mapping
from typing import Any

from reconciler.loops.disks.vm_disks import formerly
from reconciler.loops.guests.steps.claims import Job
from reconciler.loops.host.context import NodeContext
from reconciler.ports.controller import TpmKeeper
from reconciler.resources import keys
from reconciler.resources.errors import ControllerUnavailable, StoreError
from reconciler.resources.records import Claim, ClaimPhase, TpmRecord, dump

log = logging.getLogger(__name__)

EVERY = 1.0


class Tpms:
    """Of the guests on this node."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._running: set[str] = set()

    async def run(self) -> None:
        """Copy what has changed, for ever."""
        while True:
            await asyncio.sleep(EVERY)
            for name in sorted(self._running):
                try:
                    await self._copy(name)
                except (ControllerUnavailable, StoreError) as error:
                    log.info("vm %s: its TPM is copied later: %s", name, error.message)

    def runs(self, job: Job) -> None:
        """From here on its TPM may change."""
        if self._has_one(job):
            self._running.add(job.name)

    async def give(self, job: Job) -> None:
        """Before the guest starts: what its TPM knew when it last ran, wherever that was and under
        whichever name. Raises ControllerUnavailable."""
        views = self._context.views
        kept = views.record(keys.tpm(job.view.wanted.uid), TpmRecord)
        if kept is None and job.record is not None and job.vm is not None:
            former = formerly(views, job.record, job.vm) if _is_asked_for(job.record.spec) else None
            kept = views.record(keys.tpm(former.uid), TpmRecord) if former is not None else None
        keeper = self._keeper(job.vm.controller) if job.vm is not None else None
        if kept is not None and keeper is not None:
            files = {name: b64decode(content) for name, content in kept.files.items()}
            await keeper.put_tpm(job.view.wanted.uid, files, timeout=self._context.deadlines.act)

    async def left(self, job: Job) -> Mapping[str, bytes]:
        """The record to write when the guest has ended, if it has changed."""
        self._running.discard(job.name)
        claim = job.view.claim
        if claim is None or not self._has_one(job) or not self._ran(claim):
            return {}
        try:
            return await self.changed(claim.uid, claim.controller)
        except ControllerUnavailable as error:
            log.warning("vm %s: the last second of its TPM is lost: %s", job.name, error.message)
            return {}

    async def _copy(self, name: str) -> None:
        key = keys.claim(name)
        revision, claim = self._context.views.cache.revision_of(key), self._context.views.claim(name)
        if claim is None or not self._ran(claim):
            self._running.discard(name)
        elif puts := await self.changed(claim.uid, claim.controller):
            await self._context.writer.commit(
                compares={key: revision}, puts=puts, guards=(keys.SCHEMA, keys.session(self._context.node))
            )

    def _ran(self, claim: Claim) -> bool:
        """Whether its files are those of this run: a host that has lost its power may have lost them too."""
        mine = claim.node == self._context.node and claim.boot_id == self._context.boot_id
        return mine and claim.phase is ClaimPhase.RUNNING

    async def changed(self, uid: str, controller: str) -> Mapping[str, bytes]:
        """The record to write, if what the TPM remembers here is not what is written. Raises
        ControllerUnavailable."""
        keeper = self._keeper(controller)
        if keeper is None:
            return {}
        found = await keeper.tpm(uid, timeout=self._context.deadlines.observe)
        record = TpmRecord(files={name: b64encode(content).decode() for name, content in found.items()})
        key = keys.tpm(uid)
        same = not found or record == self._context.views.record(key, TpmRecord)
        return {} if same else {key: dump(record)}

    def _keeper(self, controller: str) -> TpmKeeper | None:
        found: object = self._context.controllers.get(controller)
        return found if isinstance(found, TpmKeeper) else None

    def _has_one(self, job: Job) -> bool:
        """Of its last run here, not of today's manifest: the files beside a guest without one may be old."""
        last, claim = job.state.last, job.view.claim
        uid = claim.uid if claim is not None else ""
        if last is not None and last.uid == uid and last.tpm is not None:
            return last.tpm
        today = job.record.spec if job.record is not None else {}
        return _is_asked_for(self._context.views.pinned(job.name, uid) or today)


def _is_asked_for(spec: Mapping[str, Any]) -> bool:
    return bool(spec.get("tpm")) or "<tpm" in spec.get("domainXML", "")
