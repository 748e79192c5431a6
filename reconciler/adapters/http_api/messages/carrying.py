"""Bytes both ways between a WebSocket and something else, until one of them ends.

Each direction reads only when the other side took what was read before, so that neither a fast guest nor a
fast client fills the daemon's memory.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from aiohttp import WSCloseCode, WSMsgType, web

from reconciler.adapters.http_api.messages.services import SERVICES
from reconciler.adapters.http_api.messages.streams import STOPPING
from reconciler.ports.controller import ConsoleStream
from reconciler.resources.errors import VclError

log = logging.getLogger(__name__)

CLOSE_SECONDS = 5.0
MAX_MESSAGE = 256 * 1024
MAX_REASON = 123
HEARTBEAT = 20.0

Ending = tuple[int, str]
Ended = Callable[[], Ending]


def new_socket() -> web.WebSocketResponse:
    """One that is not prepared yet. Who draws screens in a browser asks for `binary`, which they all are."""
    return web.WebSocketResponse(
        heartbeat=HEARTBEAT, max_msg_size=MAX_MESSAGE, compress=False, timeout=2.0, protocols=("binary",)
    )


async def carry(
    request: web.Request, socket: web.WebSocketResponse, stream: ConsoleStream, ended: Ended
) -> None:
    """Prepare the socket, carry until one side ends, and close both. `ended()`: what the end of `stream`
    means."""
    try:
        await socket.prepare(request)
        code, why = await _carry(request, socket, stream, ended)
    finally:
        await _end(request, stream)
    await socket.close(code=code, message=_short(why))


async def _end(request: web.Request, stream: ConsoleStream) -> None:
    try:
        async with asyncio.timeout(CLOSE_SECONDS):
            await stream.close()
    except (TimeoutError, VclError) as error:
        log.warning("%s: closing it: %s", request.path, str(error) or "it does not answer")


def _short(why: str) -> bytes:
    """What fits into a close frame, whole characters."""
    return why.encode()[:MAX_REASON].decode(errors="ignore").encode()


async def _carry(
    request: web.Request, socket: web.WebSocketResponse, stream: ConsoleStream, ended: Ended
) -> Ending:
    """Carry bytes both ways; returns why it ended."""
    stall = request.app[SERVICES].limits.stall
    tasks = [
        asyncio.create_task(_from_stream(socket, stream, stall, ended)),
        asyncio.create_task(_to_stream(socket, stream, stall)),
        asyncio.create_task(_until_stopped(request.app[STOPPING])),
    ]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(_ending(request, task) for task in tasks if task in done)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _ending(request: web.Request, task: asyncio.Task[Ending]) -> Ending:
    try:
        return task.result()
    except VclError as error:
        return WSCloseCode.INTERNAL_ERROR, str(error)
    except TimeoutError:
        log.warning("%s: one side took nothing for too long", request.path)
        return WSCloseCode.TRY_AGAIN_LATER, "one side took nothing for too long"
    except (ConnectionError, OSError) as error:
        log.debug("%s: the connection ended: %s", request.path, error)
        return WSCloseCode.GOING_AWAY, "the connection ended"


async def _from_stream(
    socket: web.WebSocketResponse, stream: ConsoleStream, stall: float, ended: Ended
) -> Ending:
    while data := await stream.read():
        async with asyncio.timeout(stall):
            await socket.send_bytes(data)
    return ended()


async def _to_stream(socket: web.WebSocketResponse, stream: ConsoleStream, stall: float) -> Ending:
    async for message in socket:
        if message.type not in (WSMsgType.BINARY, WSMsgType.TEXT):
            break
        data = message.data if isinstance(message.data, bytes) else message.data.encode()
        async with asyncio.timeout(stall):
            await stream.write(data)
    return WSCloseCode.OK, ""


async def _until_stopped(stopping: asyncio.Event) -> Ending:
    await stopping.wait()
    return WSCloseCode.GOING_AWAY, "vcld is stopping; the VM runs on"
