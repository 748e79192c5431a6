"""A daemon's clients of Ceph are in its session, also those that connect later: a fencer closes them out."""

from __future__ import annotations

import asyncio

from reconciler.loops.membership.own_clients import OwnClients, complete
from reconciler.loops.membership.session import Entry, HostIdentity, begin
from reconciler.loops.store.cache import StoreCache
from reconciler.loops.store.views import Views
from reconciler.loops.store.writer import Writer, conflicts
from reconciler.resources import keys
from reconciler.resources.records import ArmedWatchdog, Session, dump, load
from reconciler.resources.transactions import Put, Txn
from reconciler.sim.clock import SeededIds, VirtualClock
from reconciler.sim.store import MemoryCluster, MemoryStore

HOST = HostIdentity(node="r1", boot_id="boot-1", machine_id="machine-1")

SESSION = Session(
    session=4,
    boot_id="boot-1",
    machine_id="machine-1",
    started="",
    addresses=("10.77.0.1",),
    clients=("10.77.0.1:0/100",),
)


def test_a_new_client_is_added_with_the_address_that_it_comes_from() -> None:
    found = complete(SESSION, ["10.77.0.1:0/100", "v1:10.77.0.1:0/7", "10.78.0.1:0/8"])
    assert found.clients == ("10.77.0.1:0/100", "10.77.0.1:0/7", "10.78.0.1:0/8")
    assert found.addresses == ("10.77.0.1", "10.78.0.1")


def test_nothing_is_ever_taken_away() -> None:
    assert complete(SESSION, []) == SESSION
    assert complete(SESSION, ["-", "pid:1:2"]) == SESSION


async def test_the_end_of_a_watchdog_is_written_even_when_nothing_seems_to_be_there() -> None:
    store = MemoryStore(MemoryCluster())
    begun = await begin(store, Entry(host=HOST), VirtualClock(), SeededIds(1))
    cache = StoreCache(store)
    await cache.step(0.0)
    armed = ArmedWatchdog(identity="iTCO_wdt", period=30.0)
    writer = Writer(store, cache, SeededIds(2))
    lost = OwnClients(Views(cache), writer, "r1", begun, tuple, lambda: armed)
    again = OwnClients(Views(cache), writer, "r1", begun, tuple)
    assert await lost.step()  # and this node's copy of the store has not seen it yet
    assert await again.step()
    assert not await again.confirm()
    await cache.step(0.0)
    assert await again.confirm()
    found = (await store.get([keys.session("r1")]))[keys.session("r1")]
    assert load(Session, found.value).watchdog is None


class AnswersLate(MemoryStore):
    async def txn(self, txn, **how):
        result = await super().txn(txn, **how)
        await asyncio.sleep(0)
        return result


async def test_a_write_beside_that_of_a_new_client_is_taken_and_none_after_the_sessions_end():
    store = AnswersLate(MemoryCluster())
    begun = await begin(store, Entry(host=HOST), VirtualClock(), SeededIds(1))
    cache = StoreCache(store)
    await cache.step(0.0)
    writer, session = Writer(store, cache, SeededIds(2)), keys.session("r1")
    own = OwnClients(Views(cache), writer, "r1", begun, lambda: ["10.77.0.1:0/7"])

    async def refused():
        write = writer.commit(puts={"a": b"1"}, guards=(session,), wait=False)
        return conflicts((await asyncio.gather(own.confirm(), write))[1])

    assert await refused() == ()
    await begin(store, Entry(host=HOST), VirtualClock(), SeededIds(3))
    await cache.step(0.0)
    assert await refused() == (session,)


async def test_a_write_is_taken_after_a_new_client_that_was_not_answered_but_not_by_an_older_store():
    cluster = MemoryCluster()
    store, session = MemoryStore(cluster), keys.session("r1")
    begun = await begin(store, Entry(host=HOST), VirtualClock(), SeededIds(1))
    cache, older = StoreCache(store), cluster.backup()
    await cache.step(0.0)
    writer = Writer(store, cache, SeededIds(2))
    assert await OwnClients(Views(cache), writer, "r1", begun, tuple).step()
    late = complete(Views(cache).record(session, Session), ["10.77.0.1:0/7"])
    cluster.apply(Txn(id="late", puts=(Put(key=session, value=dump(late)),)))

    assert conflicts(await writer.commit(puts={"a": b"1"}, guards=(session,), wait=False)) == ()
    cluster.restore(older)
    assert conflicts(await writer.commit(puts={"a": b"2"}, guards=(session,), wait=False)) == (session,)
