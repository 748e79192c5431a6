"""Whether a person may say that a host is down: only while its VMs, or another machine of its name, wait for
that, and never while anybody sees a sign of life of it, under whatever name (SAFETY rules 14 and 24).

Invariant: silence counts only for a node that has itself listened for long enough. The fencing judges the
same again where it uses the word; this is to tell the person at once.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from reconciler.planning.membership.liveness import Sight, heard, renews
from reconciler.planning.membership.machines import Machine, called, machine_of
from reconciler.planning.timers import Timers
from reconciler.resources.fencing import FenceRecord
from reconciler.resources.records import Session

REFUSES = "its host refuses connections, so it is up"
"""Nothing tells which machine it is that refuses them."""
BEGINS_WITHIN = 20.0
"""Seconds in which a daemon that has begun a session is heard, or renews its lease, unless it died again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Witness:
    """What the node that is asked sees: of every member, itself (`me`) included, and for how many seconds it
    has run without a gap. `owner`: the host that has VMs of the node in question, as its claims say;
    `session_age`: seconds for which that node's session is known here. `may_be_back`: only a store that was
    put back has that host as off."""

    me: str
    sights: Sequence[Sight]
    ran_for: float
    owner: Machine | None = None
    session_age: float = 0.0
    may_be_back: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Word:
    """What the person says: this boot of `node` is down, in this incident. Neither is given while there is
    none: then it is about whatever host has the node's VMs."""

    node: str
    incident: str
    boot_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class _Accused:
    """The host that is to be down. `session`: the node's when it fell silent; `taken`: no claim of it is
    left, and the word only makes room for another machine."""

    node: str
    machine: Machine
    session: int
    taken: bool = False


def refusal(
    word: Word, record: FenceRecord | None, session: Session | None, witness: Witness, timers: Timers
) -> tuple[str, str]:
    """Why the word is not taken, and what to do; two empty strings when it is."""
    if record is None:
        return _without_fencing(word, session, witness, timers)
    node = word.node
    taken = bool(record.released) and not witness.may_be_back
    if taken and record.host_proofs and not record.keeps_address:
        return (f"node '{node}' is fenced already ({record.incident}): nothing is left to take from it", "")
    if not record.boot_id:
        return (
            f"it is not known which boot of '{node}' is to be down, so no word about it can be checked",
            f"start vcld on {node} again, or use a fence agent",
        )
    if word.incident != record.incident:
        return (
            f"the fencing under way is {record.incident}, and what you confirm is {word.incident}",
            f"look again at 'vcl describe node {node}'",
        )
    if word.boot_id != record.boot_id:
        return (
            f"the boot to be confirmed is {record.boot_id}, and what you confirm is {word.boot_id}",
            f"look again at 'vcl describe node {node}'",
        )
    accused = _Accused(node=node, machine=machine_of(record), session=record.session, taken=taken)
    return _alive(accused, session, witness, timers)


def _without_fencing(
    word: Word, session: Session | None, witness: Witness, timers: Timers
) -> tuple[str, str]:
    """A node whose daemon was stopped in order is never fenced by itself. When its host is gone for good, a
    person's word is what begins the fencing."""
    node, owner = word.node, witness.owner
    if word.incident or session is None or owner is None or not owner.boot_id:
        cure = f"see 'vcl describe node {node}'; the master fences a node once it is silent on both channels"
        if session is None:
            cure = (
                "vcld has not run there since this store was made, so no word about its machine can be "
                f"checked. If it is surely off and VMs wait for it: `vcl delete node {node}`; it can join "
                "again"
            )
        return f"no fencing of node '{node}' is under way, so there is nothing to confirm", cure
    accused = _Accused(node=node, machine=owner, session=session.session)
    return _alive(accused, session, witness, timers)


def _alive(accused: _Accused, session: Session | None, witness: Witness, timers: Timers) -> tuple[str, str]:
    """What speaks against it, and what to do."""
    node, needed = accused.node, max(timers.mesh_silent, timers.lease_silent)
    if witness.ran_for < needed:
        return (
            f"this node has listened for {witness.ran_for:.1f} s only, and cannot tell whether {node} is up",
            f"ask again in {needed - witness.ran_for:.0f} s, or on another node",
        )
    others = called(accused.machine, node, witness.sights, timers)
    if others:
        name = others[0]
        return (
            f"the machine of node '{node}' is up: it is heard under the name {name}, in the very boot that "
            "is to be down",
            f"set `node: {node}` in vcld's configuration there and restart vcld; to rename it, move its VMs "
            "away first",
        )
    signs = _signs_of_life(accused, session, witness, timers)
    if not signs:
        return "", ""
    cure = f"it must be off before you confirm that; switch {node} off, then try again"
    if signs == (REFUSES,):
        cure += (
            "; if it is another machine that has its address by now, switch that one off, try again in 10 s, "
            "and switch it on afterwards"
        )
    return f"node '{node}' shows signs of life: {'; '.join(signs)}", cure


def _signs_of_life(
    accused: _Accused, session: Session | None, witness: Witness, timers: Timers
) -> tuple[str, ...]:
    """Everything that speaks against it, one clause each."""
    node = accused.node
    found = ["it is the very node that you ask"] if node == witness.me else []
    anew = session is not None and session.session > accused.session and witness.session_age < BEGINS_WITHIN
    if session is not None and anew and not machine_of(session).differs(accused.machine):
        found.append(f"its daemon has begun anew, perhaps only {witness.session_age:.0f} s ago")
    sight = next((each for each in witness.sights if each.name == node), None)
    if sight is not None and node != witness.me:
        if heard(sight, timers):
            found.append(f"heard on the mesh {sight.heard or 0.0:.1f} s ago")
        elif sight.connected is not None:
            found.append("it keeps its connection to this node")
        if sight.refused is not None and not accused.taken:
            found.append(REFUSES)
        if renews(sight, timers):
            found.append(f"its lease in the store changed {sight.lease_age:.1f} s ago")
    others = [each.name for each in witness.sights if _hears(each, node, witness.me, timers)]
    found += [f"{', '.join(others)} still hear{'s' if len(others) == 1 else ''} it"] if others else []
    return tuple(found)


def _hears(other: Sight, node: str, me: str, timers: Timers) -> bool:
    if other.name in (node, me) or other.heartbeat is None or not heard(other, timers):
        return False
    return node in other.heartbeat.hears
