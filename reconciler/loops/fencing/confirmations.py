"""Takes a person's word that a host is down, and records it for the fencing (confirm/NODE).

Invariant: the transaction compares the fence record and the node's session that the word was checked against,
as the store had them; whoever is master reads it from there.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import replace

from reconciler.loops.host.context import RecordEvent
from reconciler.loops.store.views import Views
from reconciler.loops.store.writer import Writer, conflicts
from reconciler.planning.fencing.confirming import Witness, Word, refusal
from reconciler.planning.guests.known_nodes import may_be_back
from reconciler.planning.membership.machines import Machine, accused, machine_of
from reconciler.planning.timers import Timers
from reconciler.ports.clock import Clock
from reconciler.resources import keys
from reconciler.resources.errors import ConflictError, InvalidInput
from reconciler.resources.fencing import ConfirmRecord, FenceRecord
from reconciler.resources.inventories import LEARNT, Learning
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, EventType, Session, dump, load
from reconciler.resources.transactions import KeyValue

log = logging.getLogger(__name__)

ATTEMPTS = 8


class Confirmations:
    """`witness`: what this node sees of the others, at the time of the question."""

    def __init__(
        self,
        views: Views,
        writer: Writer,
        clock: Clock,
        timers: Timers,
        witness: Callable[[], Witness],
        event: RecordEvent,
    ) -> None:
        self._views = views
        self._writer = writer
        self._clock = clock
        self._timers = timers
        self._witness = witness
        self._event = event
        self._since = clock.monotonic()
        self._begun: dict[str, float] = {}
        """When each key of a session was seen to change."""
        views.cache.subscribe(self._note)

    async def confirm_down(self, word: Word, by: str) -> ConfirmRecord:
        """Record it. ConflictError says why it is not taken; InvalidInput: a record cannot be read. Raises
        StoreError."""
        fence, session = keys.fence(word.node), keys.session(word.node)
        for _ in range(ATTEMPTS):
            found = await self._views.cache.read([fence, session, LEARNT])
            fencing, known = _read(found.get(fence), FenceRecord), _read(found.get(session), Session)
            owner = self._owner(word.node, known) if fencing is None else machine_of(fencing)
            age, doubted = self._age(found.get(session)), may_be_back(self._views, word.node)
            witness = replace(self._witness(), owner=owner, session_age=age, may_be_back=doubted)
            problem, cure = refusal(word, fencing, known, witness, self._timers)
            if problem:
                raise ConflictError(problem, cure=cure)
            assert owner is not None
            record = ConfirmRecord(
                incident=word.incident,
                boot_id=owner.boot_id,
                machine_id=owner.machine_id,
                session=known.session if known is not None else 0,
                by=by,
                at=self._clock.wall(),
            )
            renewed = _renewed(word.node, _read(found.get(LEARNT), Learning)) if doubted else {}
            compares = {key: found[key].revision if key in found else 0 for key in (fence, session, *renewed)}
            result = await self._writer.commit(
                compares=compares, puts={keys.confirm(word.node): dump(record), **renewed}
            )
            if not conflicts(result):
                log.warning(
                    "node %s: %s confirms that it is down (%s)", word.node, by, word.incident or "new"
                )
                begin = f"{word.incident}: " if word.incident else ""
                message = f"{begin}{by} says that this boot of it is down ({record.boot_id})"
                self._event(EventType.WARNING, Kind.NODE, word.node, "ConfirmedDown", message)
                return record
        raise ConflictError(
            f"the fencing of '{word.node}' goes on too fast to write into; nothing was recorded",
            cure="look at it again, and confirm if it still waits",
        )

    def _note(self, changed: frozenset[str]) -> None:
        self._begun |= {key: self._clock.monotonic() for key in changed if key.startswith(keys.SESSIONS)}

    def _age(self, session: KeyValue | None) -> float:
        """None at all while the copy of the store has another one."""
        if session is None or session.revision != self._views.cache.revision_of(session.key):
            return 0.0
        return self._clock.monotonic() - self._begun.get(session.key, self._since)

    def _owner(self, node: str, session: Session | None) -> Machine:
        """The host that is to be down. One without VMs may be confirmed too: its address can be blocklisted
        by a fencing of which an older store knows nothing, and another machine may have it."""
        return accused(node, session, self._views.records(keys.CLAIMS, Claim))


def _renewed(node: str, learning: Learning | None) -> dict[str, bytes]:
    """What is written so that an older store's proof counts again."""
    if learning is None:
        return {}
    return {LEARNT: dump(replace(learning, said_off=tuple(it for it in learning.said_off if it != node)))}


def _read[T](item: KeyValue | None, cls: type[T]) -> T | None:
    """The record; one that cannot be read must not be taken for none."""
    if item is None:
        return None
    try:
        return load(cls, item.value)
    except ValueError as error:
        raise InvalidInput(f"the store's record {item.key} cannot be read, so nothing was written") from error
