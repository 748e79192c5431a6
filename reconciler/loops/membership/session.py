"""The beginning of a daemon's run: the store's schema and cluster, this node's membership and session.

Invariants: the version is bumped before any claim is trusted (SAFETY rule 2), because the session that grows
here is compared by every agent transaction: what an earlier daemon still had under way can never match. No
session begins under a name whose VMs may run on another machine (rule 24; planning/membership/machines.py).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace

from reconciler.loops.store.views import Views
from reconciler.planning.disks.working import working
from reconciler.planning.membership.machines import (
    Admission,
    Admitted,
    Machine,
    Newcomer,
    Register,
    admission,
    taken,
)
from reconciler.planning.membership.schema import KNOWN_SCHEMAS, schema_problem
from reconciler.planning.membership.store_memory import Seen
from reconciler.ports.clock import Clock, Ids
from reconciler.ports.store import Store
from reconciler.resources import keys
from reconciler.resources.errors import HostFenced, InvalidInput, StoreError
from reconciler.resources.fencing import FenceRecord
from reconciler.resources.inventories import Inventory
from reconciler.resources.membership import Applicant, Member
from reconciler.resources.records import (
    Claim,
    ClusterRecord,
    DiskClaim,
    Epoch,
    SchemaRecord,
    Session,
    dump,
    load,
)
from reconciler.resources.transactions import Committed, Compare, KeyValue, Listing, Put, Txn

log = logging.getLogger(__name__)


class NotAdmitted(StoreError):
    """The store answers, and this daemon may not begin yet. It tries again: others can change that."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HostIdentity:
    """This host: `boot_id` changes with every boot of the kernel, `machine_id` never. `addresses`, `clients`:
    by which it reaches shared storage, as Session has them."""

    node: str
    boot_id: str
    machine_id: str
    addresses: tuple[str, ...] = ()
    clients: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Begun:
    """What the start found and wrote."""

    cluster: ClusterRecord
    session: int
    session_revision: int
    schema_revision: int
    seen: Seen


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """As whom a daemon enters the cluster. `alone`: it has no mesh, so nobody else may be a member.
    `cluster`: the name, should the cluster not exist yet."""

    host: HostIdentity
    member: Member = field(default_factory=lambda: Member(address="", schemas=KNOWN_SCHEMAS))
    cluster: str = "vcl"
    alone: bool = True


async def begin(store: Store, entry: Entry, clock: Clock, ids: Ids, *, after: int = 0) -> Begun:
    """Make the store ours to use. `after`: the highest number of a session that this node remembers: the
    others know it by its leases and heartbeats, which a store that was set back does not take back.

    Raises InvalidInput when its schema is too far away or it is another node's, NotAdmitted while the VMs of
    its name may run on another machine, StoreError."""
    while True:
        begun = await _attempt(store, entry, clock, ids, after)
        if begun is not None:
            return begun


async def seen_of(store: Store, begun: Begun, views: Views) -> Seen | None:
    """What to remember of the store as the node's copy shows it; None when the log has gone on too far to say
    which it is. Raises StoreError."""
    revision, known = views.cache.revision, views.epoch()
    txn = await store.txn_at(revision)
    if txn is None:
        return None
    epoch = known.epoch if known is not None else 0
    return Seen(cluster_uid=begun.cluster.uid, revision=revision, epoch=epoch, txn=txn, session=begun.session)


async def _attempt(store: Store, entry: Entry, clock: Clock, ids: Ids, after: int) -> Begun | None:
    host = entry.host
    session_key, member_key = keys.session(host.node), keys.member(host.node)
    inventory = keys.inventory(host.node)
    compared = [keys.SCHEMA, keys.CLUSTER, session_key, member_key, inventory]
    found = await store.get([*compared, keys.EPOCH, keys.fence(host.node)], timeout=10.0)
    if entry.alone:
        _check_alone(host, await store.list(keys.MEMBERS, timeout=10.0))
    puts: list[Put] = []
    if keys.SCHEMA in found:
        _check_schema(load(SchemaRecord, found[keys.SCHEMA].value), entry.member.schemas)
    else:
        puts.append(Put(key=keys.SCHEMA, value=dump(SchemaRecord(version=entry.member.schemas[1]))))
    if keys.CLUSTER in found:
        cluster = load(ClusterRecord, found[keys.CLUSTER].value)
    else:
        cluster = ClusterRecord(uid=ids.uuid(), name=entry.cluster, created=clock.wall())
        puts.append(Put(key=keys.CLUSTER, value=dump(cluster)))
    claims = await _own_claims(store, entry, found, ids, after)
    puts += [Put(key=item.key, value=_as_of(item, host)) for item in claims]
    session = _session(host, found.get(session_key), clock, after)
    puts.append(Put(key=session_key, value=dump(session)))
    if inventory not in found:  # a session without one is of an older release, which nobody waits for
        nothing = Inventory(machine=host.machine_id, session=session.session)
        puts.append(Put(key=inventory, value=dump(nothing)))
    if member_key not in found or found[member_key].value != dump(entry.member):
        puts.append(Put(key=member_key, value=dump(entry.member)))
    compares = {key: found[key].revision if key in found else 0 for key in compared}
    result = await _commit(store, ids, compares | {item.key: item.revision for item in claims}, puts)
    if result is None:
        return None
    epoch = load(Epoch, found[keys.EPOCH].value).epoch if keys.EPOCH in found else 0
    return Begun(
        cluster=cluster,
        session=session.session,
        session_revision=result,
        schema_revision=found[keys.SCHEMA].revision if keys.SCHEMA in found else result,
        # As it was before this write, which must not hide that the store was set back.
        seen=Seen(cluster_uid=cluster.uid, revision=result - 1, epoch=epoch),
    )


def _session(host: HostIdentity, before: KeyValue | None, clock: Clock, after: int) -> Session:
    """The next one."""
    last = load(Session, before.value).session if before is not None else 0
    return Session(
        session=max(last, after) + 1,
        boot_id=host.boot_id,
        machine_id=host.machine_id,
        started=clock.wall(),
        addresses=host.addresses,
        clients=host.clients,
    )


async def may_begin(store: Store, new: Newcomer) -> Admission:
    """Whether such a daemon could begin now. Raises StoreError."""
    node = new.node
    found = await store.get([keys.session(node), keys.member(node), keys.fence(node)], timeout=10.0)
    answer, _ = await _admission(store, new, found)
    return answer


async def _own_claims(
    store: Store, entry: Entry, found: Mapping[str, KeyValue], ids: Ids, after: int
) -> list[KeyValue]:
    """The claims that this host made under another machine id: they are to name it as it is called now.
    Raises NotAdmitted (InvalidInput on a node without others), StoreError."""
    host = entry.host
    machine = Machine(boot_id=host.boot_id, machine_id=host.machine_id)
    new = Newcomer(node=host.node, machine=machine, remembers=after, alone=entry.alone)
    answer, claims = await _admission(store, new, found)
    if isinstance(answer, Admitted):
        session = _found(Session, found, keys.session(host.node))
        answer = taken(new, session, _found(Member, found, keys.member(host.node))) or answer
    if isinstance(answer, Admitted):
        return [item for item in claims if item.key.removeprefix(keys.CLAIMS) in answer.inherits]
    if entry.alone:
        raise InvalidInput(answer.reason, cure=answer.cure)
    await _apply(store, entry, answer.owner, ids)
    raise NotAdmitted(answer.reason, cure=answer.cure)


async def _admission(
    store: Store, new: Newcomer, found: Mapping[str, KeyValue]
) -> tuple[Admission, tuple[KeyValue, ...]]:
    """The answer, and the claims that were looked at. `found`: what the store has of the name."""
    mine = _found(Session, found, keys.session(new.node))
    sessions = {new.node: mine} if mine is not None else {}
    claims, work = Listing(items=(), revision=0), dict[str, Claim]()
    # A host that keeps its name, and one that is new under a new name, can have no VMs elsewhere.
    if new.remembers if mine is None else mine.machine_id != new.machine.machine_id:
        listed = await store.list(keys.SESSIONS, timeout=10.0)
        sessions = _records(Session, keys.SESSIONS, listed.items)
        claims = await store.list(keys.CLAIMS, timeout=10.0)
        disks = await store.list(keys.DISKS, timeout=10.0)
        work = working(_records(DiskClaim, keys.DISKS, disks.items))
    register = Register(
        sessions=sessions,
        claims={**_records(Claim, keys.CLAIMS, claims.items), **work},
        fence=_found(FenceRecord, found, keys.fence(new.node)),
        member=keys.member(new.node) in found,
    )
    return admission(new, register), claims.items


async def _apply(store: Store, entry: Entry, owner: str, ids: Ids) -> None:
    """Tell the others that this daemon waits, and that it is there."""
    host, key = entry.host, keys.member(owner)
    found = await store.get([keys.SCHEMA, key], timeout=10.0)
    if key not in found:
        return
    member = load(Member, found[key].value)
    before = member.applicant
    same = before is not None and (before.node, before.boot_id) == (host.node, host.boot_id)
    applicant = Applicant(
        node=host.node,
        address=entry.member.address,
        boot_id=host.boot_id,
        machine_id=host.machine_id,
        tries=before.tries + 1 if before is not None and same else 1,
    )
    compares = {name: found[name].revision if name in found else 0 for name in (keys.SCHEMA, key)}
    await _commit(store, ids, compares, [Put(key=key, value=dump(replace(member, applicant=applicant)))])


async def _commit(store: Store, ids: Ids, compares: Mapping[str, int], puts: list[Put]) -> int | None:
    """The revision, or None when something else came first. Raises StoreError."""
    compared = tuple(Compare(key=key, revision=revision) for key, revision in sorted(compares.items()))
    result = await store.txn(Txn(id=ids.uuid(), compares=compared, puts=tuple(puts)), timeout=10.0)
    return result.revision if isinstance(result, Committed) else None


def _as_of(claim: KeyValue, host: HostIdentity) -> bytes:
    return dump(replace(load(Claim, claim.value), machine=host.machine_id))


def _found[T](cls: type[T], found: Mapping[str, KeyValue], key: str) -> T | None:
    return _records(cls, "", [found[key]]).get(key) if key in found else None


def _records[T](cls: type[T], prefix: str, items: Iterable[KeyValue]) -> dict[str, T]:
    """By name. One that cannot be read is nobody's for now: what is done with it compares it again."""
    found = {}
    for item in items:
        try:
            found[item.key.removeprefix(prefix)] = load(cls, item.value)
        except (InvalidInput, ValueError) as error:
            log.error("store key %s cannot be read: %s", item.key, error)
    return found


def _check_schema(record: SchemaRecord, known: tuple[int, int]) -> None:
    problem = schema_problem(record.version, known)
    if problem:
        raise InvalidInput(
            problem,
            cure="upgrade the nodes one after the other, one release at a time, and begin with the oldest",
        )


def _check_alone(host: HostIdentity, members: Listing) -> None:
    names = {item.key.removeprefix(keys.MEMBERS) for item in members.items}
    others = sorted(names - {host.node})
    if not others:
        return
    if host.node not in names:
        raise InvalidInput(
            f"the store belongs to {', '.join(others)}, and this node is {host.node}",
            cure=f"if this host was renamed, set `node: {others[0]}` in vcld's configuration; if it is "
            "another node, bring it in with `vcl join`",
        )
    raise InvalidInput(
        f"the cluster has other nodes ({', '.join(others)}), and this one is configured without a mesh",
        cure="set `mesh` and `address` in vcld's configuration as on the other nodes",
    )


async def patiently[T](attempt: Callable[[], Awaitable[T]], what: str, pause: float = 1.0) -> T:
    """Try until the store answers, and lets this daemon begin: one that starts before its store waits for it.
    What a person has to do something about is said once."""
    told = ""
    while True:
        try:
            return await attempt()
        except (NotAdmitted, HostFenced) as error:
            if str(error) != told:
                told = str(error)
                log.error("this daemon waits: %s", error)
        except StoreError as error:
            told = ""
            log.warning("%s: %s; trying again in %.0f s", what, error, pause)
        await asyncio.sleep(pause)
