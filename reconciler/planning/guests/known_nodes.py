"""What the store's records and the mesh tell of all nodes, for finding VMs beside the records."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Protocol

from reconciler.planning.guests.whereabouts import Nodes
from reconciler.resources import keys
from reconciler.resources.fencing import ConfirmRecord, FenceRecord
from reconciler.resources.inventories import LEARNT, Inventory, Learning
from reconciler.resources.membership import Member
from reconciler.resources.records import Session

NODE_KEYS = (keys.INVENTORIES, keys.MEMBERS, keys.FENCES, keys.SESSIONS, LEARNT)
"""How the keys begin that are read here."""


class Records(Protocol):
    """The store at one revision, without what cannot be read."""

    def record[T](self, key: str, cls: type[T]) -> T | None:
        """The one of that key."""
        ...

    def records[T](self, prefix: str, cls: type[T]) -> dict[str, T]:
        """Those under a prefix, by the rest of their keys."""
        ...


def known_nodes(store: Records, member_keys: Iterable[str], heard: frozenset[str]) -> Nodes:
    """`member_keys`: also those whose records cannot be read; `heard`: who answers on the mesh."""
    fences, sessions = store.records(keys.FENCES, FenceRecord), store.records(keys.SESSIONS, Session)
    members = store.records(keys.MEMBERS, Member)
    # What was proven of a host says nothing of the daemon that has begun since, perhaps on another one.
    proven = {node: fence for node, fence in fences.items() if not _began_since(fence, sessions.get(node))}
    off = (node for node, fence in proven.items() if fence.host_proofs and node not in heard)
    return Nodes(
        members=frozenset(key.removeprefix(keys.MEMBERS) for key in member_keys),
        inventories=_inventories(store, heard, sessions),
        down=frozenset(node for node in off if not may_be_back(store, node)),
        sought=frozenset(name for name, member in members.items() if member.applicant is not None),
        fenced=frozenset(fences),
        shut_out=frozenset(node for node, fence in proven.items() if _shuts_out(fence)),
        heard=heard,
        begun=frozenset(sessions),
        learning=store.record(LEARNT, Learning),
    )


def said_off(store: Records) -> tuple[str, ...]:
    """The hosts that are proven to be off, or will be by what a person has said."""
    proven = (node for node, fence in store.records(keys.FENCES, FenceRecord).items() if fence.host_proofs)
    return tuple(sorted({*proven, *store.records(keys.CONFIRMS, ConfirmRecord)}))


def may_be_back(store: Records, node: str) -> bool:
    """Whether the host is off only by a store that was put back: it may have booted and got VMs since."""
    learning = store.record(LEARNT, Learning)
    return learning is not None and node in learning.said_off and known_from_before(store, node)


def known_from_before(store: Records, node: str) -> bool:
    """Whether a person has accepted the store, and the node has said nothing in it since."""
    learning, said = store.record(LEARNT, Learning), store.record(keys.inventory(node), Inventory)
    return learning is not None and bool(learning.by) and (said is None or said.revision <= learning.since)


def _inventories(
    store: Records, heard: frozenset[str], sessions: Mapping[str, Session]
) -> dict[str, Inventory]:
    """What each node says; not by a name that its host had before in the same boot, if it is heard under its
    new one by now."""
    boots = {name: found.boot_id for name, found in sessions.items()}
    speaking = {boots[name] for name in heard if name in boots}
    return {
        name: said
        for name, said in store.records(keys.INVENTORIES, Inventory).items()
        if name in heard or boots.get(name) not in speaking
    }


def _began_since(fence: FenceRecord, session: Session | None) -> bool:
    return session is not None and session.session > fence.session


def _shuts_out(fence: FenceRecord) -> bool:
    return bool(fence.released and fence.blocklisted) and not any(each.lifted for each in fence.blocklisted)
