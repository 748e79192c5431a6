"""nodes/NAME/PATH: the API of another node by way of this one, as its socket in nodes/ here.

That node takes everything for asked by root. Invariant: so this one decides, by its own table of routes, who
may ask it, and passes on no other path than the one it has judged; who asked is told in `by`."""

from __future__ import annotations

import asyncio
import logging

from aiohttp import (
    ClientError,
    ClientSession,
    ClientTimeout,
    ClientWebSocketResponse,
    UnixConnector,
    WSCloseCode,
    WSMsgType,
    WSServerHandshakeError,
    web,
)
from yarl import URL

from reconciler.adapters.http_api.access.needs import needs_of, require
from reconciler.adapters.http_api.messages.carrying import MAX_MESSAGE, Ending, carry, new_socket
from reconciler.adapters.http_api.messages.people import PERSON, person
from reconciler.adapters.http_api.messages.services import SERVICES
from reconciler.adapters.http_api.messages.streams import abort
from reconciler.resources.errors import NodeUnreachable, NotFound
from reconciler.resources.users import Role

log = logging.getLogger(__name__)

SILENCE = ClientTimeout(total=None, sock_connect=5.0, sock_read=90.0)
"""Every answer begins within the longest deadline of a handler, and a stream says something more often."""
HEADERS = ("Content-Type", "Cache-Control")


async def pass_on(request: web.Request) -> web.StreamResponse:
    """Any method of /nodes/NAME/PATH"""
    name, path = request.match_info["node"], "/" + request.rel_url.raw_path.split("/", 3)[3]
    if {".", ".."} & set(URL(path, encoded=True).path.split("/")):
        raise NotFound("a path has no '.' and '..' here")
    await _admit(request, path)
    way = request.app[SERVICES].way(name)
    if way is None:
        raise NotFound(f"node '{name[:80]}' is no member of the cluster", cure="see `vcl get nodes`")
    query = [(key, value) for key, value in request.query.items() if key != "by"]
    url = URL.build(scheme="http", host="vcld", path=path, encoded=True).with_query(
        [*query, ("by", person(request))]
    )
    async with ClientSession(connector=UnixConnector(way), timeout=SILENCE, auto_decompress=False) as http:
        try:
            socket = new_socket()
            if socket.can_prepare(request).ok:
                return await _connect(request, socket, http, url)
            return await _ask(request, http, url)
        except (ClientError, TimeoutError) as error:
            raise NodeUnreachable(
                f"node '{name}' does not answer: {str(error) or 'it took too long'}",
                cure="see `vcl cluster status`",
            ) from error


async def _admit(request: web.Request, path: str) -> None:
    """Raises RoleTooLow for who may not ask another node for this."""
    if PERSON not in request:
        return
    found = await request.app.router.resolve(request.clone(rel_url=URL(path, encoded=True)))
    if found.http_exception is not None:
        raise found.http_exception
    needed = needs_of(found)
    require(request[PERSON], None if needed is None else needed.role if needed.far else Role.ADMIN)


async def _ask(request: web.Request, http: ClientSession, url: URL) -> web.StreamResponse:
    body = request.content if request.body_exists else None
    headers = {name: request.headers[name] for name in HEADERS if name in request.headers}
    stall = request.app[SERVICES].limits.stall
    async with http.request(request.method, url, data=body, headers=headers, allow_redirects=False) as answer:
        told = {name: answer.headers[name] for name in HEADERS if name in answer.headers}
        response = web.StreamResponse(status=answer.status, headers=told)
        await response.prepare(request)
        try:
            async for piece in answer.content.iter_any():
                async with asyncio.timeout(stall):
                    await response.write(piece)
        except (ClientError, TimeoutError) as error:
            log.warning("%s: broke off: %s", request.path, str(error) or "somebody took nothing for too long")
            abort(request)  # begun, it can only be cut off: the reader must not take it for whole
        return response


async def _connect(
    request: web.Request, socket: web.WebSocketResponse, http: ClientSession, url: URL
) -> web.StreamResponse:
    try:
        far = _Far(await http.ws_connect(url, max_msg_size=2 * MAX_MESSAGE))
    except WSServerHandshakeError:
        return await _ask(request, http, url)  # which says why there is none
    await carry(request, socket, far, far.ended)
    return socket


class _Far:
    """The other node's WebSocket, as a ConsoleStream. `ended`: as it was closed."""

    def __init__(self, socket: ClientWebSocketResponse) -> None:
        self._socket = socket
        self._why = ""

    def ended(self) -> Ending:
        return self._socket.close_code or WSCloseCode.GOING_AWAY, self._why

    async def read(self) -> bytes:
        while (message := await self._socket.receive()).type in (WSMsgType.BINARY, WSMsgType.TEXT):
            if message.data:
                return message.data if isinstance(message.data, bytes) else message.data.encode()
        self._why = str(message.extra or "")
        return b""

    async def write(self, data: bytes) -> None:
        await self._socket.send_bytes(data)

    async def close(self) -> None:
        await self._socket.close()
