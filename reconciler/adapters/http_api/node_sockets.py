"""A UNIX socket for each other node, `nodes/NAME.sock` beside this node's own: what is written to it goes to
that node's API. So whatever talks to the API here talks to all nodes', consoles included.

Invariant: who may open them is who may open this node's own socket.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Protocol, runtime_checkable

from reconciler.adapters.host.event_loop import stop_accepting
from reconciler.adapters.http_api.messages.errors import status_of
from reconciler.adapters.http_api.sockets import Bound, bind
from reconciler.loops.status.object_views import dump_json
from reconciler.ports.transport import Endpoint
from reconciler.resources.errors import VclError
from reconciler.resources.sockets import directory_of_others, socket_of

log = logging.getLogger(__name__)

PATIENCE = 5.0
"""Seconds that a program is given to send its question, when all it gets is an error."""
HEAD_LIMIT = 64 << 10


@runtime_checkable
class Tunnelling(Protocol):
    """A transport that carries streams to the APIs of other nodes."""

    def know(self, members: Mapping[str, Endpoint]) -> None:
        """To these, and from these, from now on."""
        ...

    async def tunnel(self, node: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Until the stream ends. Raises VclError when the node cannot be had, and then has read nothing."""
        ...


@dataclass(slots=True, kw_only=True)
class _Open:
    bound: Bound
    server: asyncio.Server


class NodeSockets:
    """`run` until cancelled. `members`: all other nodes; `own`: the path of this node's socket; `group`,
    `mode`: as it has them; `look`: seconds between two looks at who is a member."""

    def __init__(
        self,
        transport: Tunnelling,
        members: Callable[[], Mapping[str, Endpoint]],
        own: Path,
        *,
        group: str | None,
        mode: int,
        look: float = 1.0,
    ) -> None:
        self._transport = transport
        self._members = members
        self._own = own
        self._group = group
        self._mode = mode
        self._look = look
        self._open: dict[str, _Open] = {}
        self._refused: set[str] = set()
        """Nodes whose socket could not be made, which was logged."""
        self._streams: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """One for each member, and none for who is none any more."""
        self._sweep()
        try:
            while True:
                members = self._members()
                self._transport.know(members)
                await self._follow(frozenset(members))
                await asyncio.sleep(self._look)
        finally:
            try:
                await self._close(*self._open)
            finally:
                for stream in self._streams:
                    stream.cancel()
            await asyncio.gather(*self._streams, return_exceptions=True)

    def _sweep(self) -> None:
        """Remove what a daemon has left that was killed."""
        for left in Path(directory_of_others(str(self._own))).glob("*.sock"):
            left.unlink(missing_ok=True)

    async def _follow(self, members: frozenset[str]) -> None:
        if left := self._open.keys() - members:
            await self._close(*left)
        for name in sorted(members - self._open.keys()):
            path = Path(socket_of(str(self._own), name))
            try:
                bound = await bind(path, group=self._group, mode=self._mode)
            except VclError as error:
                if name not in self._refused:
                    log.warning("the API of %s cannot be asked from here: %s", name, error)
                self._refused.add(name)
                continue
            self._refused.discard(name)
            serve = partial(self._serve, name)
            server = await asyncio.start_unix_server(serve, sock=bound.socket, start_serving=False)
            self._open[name] = _Open(bound=bound, server=server)
            await server.start_serving()  # not before: cancelled here, it is known and closed

    async def _close(self, *names: str) -> None:
        gone = [self._open.pop(name) for name in names]
        try:
            await stop_accepting(*(each.bound.socket for each in gone))
        finally:
            for each in gone:
                each.server.close()
                each.bound.remove()

    async def _serve(self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._streams.add(task)
        try:
            await self._transport.tunnel(name, reader, writer)
        except VclError as error:
            log.info("a question for %s is not passed on: %s", name, error)
            with contextlib.suppress(TimeoutError, ConnectionError, EOFError, asyncio.LimitOverrunError):
                async with asyncio.timeout(PATIENCE):
                    await _tell(reader, writer, error)
        finally:
            self._streams.discard(task)
            writer.close()


async def _tell(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, error: VclError) -> None:
    """Answer the question with the error, as the API does."""
    await reader.readuntil(b"\r\n\r\n")
    status = status_of(error)
    body = dump_json(status)
    writer.write(
        b"HTTP/1.1 %d %b\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n"
        % (status["code"], status["reason"].encode(), len(body))
        + body
    )
    writer.write_eof()
    while await reader.read(HEAD_LIMIT):
        pass  # closed with something unread, the answer would be lost
