"""Waiting in an event loop, and between it and its threads: daemon threads, so that a hung disk cannot hang
the exit."""

from __future__ import annotations

import asyncio
import socket
import threading
from asyncio.trsock import TransportSocket
from collections.abc import Awaitable, Callable


def post(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Run `callback` in the loop's thread soon; nothing when the loop is gone, since nobody waits then."""
    try:
        loop.call_soon_threadsafe(callback)
    except RuntimeError:
        if not loop.is_closed():
            raise


async def in_thread[T](function: Callable[[], T], *, name: str) -> T:
    """Run a blocking call on a daemon thread of its own; its exception is raised here."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[T] = loop.create_future()

    def settle(set_outcome: Callable[[], None]) -> None:
        if not done.done():
            set_outcome()

    def body() -> None:
        try:
            result = function()
        except Exception as error:  # noqa: BLE001 - carried to the caller, whatever it is
            failure = error
            post(loop, lambda: settle(lambda: done.set_exception(failure)))
        else:
            post(loop, lambda: settle(lambda: done.set_result(result)))

    threading.Thread(target=body, name=name, daemon=True).start()
    return await done


async def to_the_end[T](work: Awaitable[T], stop: Callable[[], object] = lambda: None) -> T:
    """The result of work that nobody may take for ended before it is. However often this task is cancelled,
    it only calls `stop`; the cancellation goes on when the work has ended, whatever came of that."""
    future, cancelled = asyncio.ensure_future(work), None
    while not future.done():
        try:
            await asyncio.wait({future})
        except asyncio.CancelledError as error:
            cancelled = error
            stop()
    if cancelled is None:
        return future.result()
    forget(future)
    raise cancelled


def forget[T](ended: asyncio.Future[T]) -> None:
    """Nobody waits for it any more, so its error is no news for the log."""
    if not ended.cancelled():
        ended.exception()


async def first_of(*events: asyncio.Event) -> None:
    """Until one of them is set."""
    waits = [asyncio.create_task(event.wait()) for event in events]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in waits:
            task.cancel()
        await asyncio.gather(*waits, return_exceptions=True)


async def stop_accepting(*listeners: socket.socket | TransportSocket) -> None:
    """Call it before their servers are closed: afterwards each connection that was taken has its handler.

    asyncio needs three turns of the loop from accepting to the handler. A server that is closed in the first
    leaves the connection open, with nobody to answer or close it.
    """
    for listener in listeners:
        asyncio.get_running_loop().remove_reader(listener)
    for _ in range(3):
        await asyncio.sleep(0)
