"""The port at which Prometheus reads the metrics: `GET /metrics` with the right token, and nothing else.

It speaks just enough HTTP for that. Invariant: strangers cost this daemon, on which VMs depend, a few sockets
and a few seconds at most; connections beyond those wait in the kernel.
"""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import logging
import shlex
import socket
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path

from reconciler.adapters.host.files import is_there
from reconciler.adapters.membership.door import bind
from reconciler.adapters.membership.trust.files import LEAST_BYTES, read_private
from reconciler.adapters.membership.trust.tls import server_context
from reconciler.adapters.status.metrics import PAGE_TYPE
from reconciler.resources.errors import InvalidInput, VclError

log = logging.getLogger(__name__)

HEAD = 16 << 10
"""Bytes of a request."""

_GONE = (OSError, EOFError, asyncio.LimitOverrunError)
"""What a stranger can do to a connection: break off, stall, send no HTTP, fail at TLS."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ScrapeOptions:
    """`bind`: the address to listen on, empty for all. `certificate`, `key`: PEM files; None: plain HTTP.
    `most`: connections at a time; `longest`: the seconds that one may last."""

    bind: str
    port: int
    token_file: Path
    certificate: Path | None = None
    key: Path | None = None
    most: int = 16
    longest: float = 15.0


class ScrapePort:
    """`run` it for ever. `page()`: the metrics as text."""

    def __init__(self, options: ScrapeOptions, page: Callable[[], Awaitable[str]]) -> None:
        self._options = options
        self._page = page
        self._token = b""
        self._tls: ssl.SSLContext | None = None

    async def run(self) -> None:
        """Raises VclError when the files or the port cannot be had."""
        self._token = load_token(self._options.token_file)
        if self._options.certificate is not None:
            self._tls = server_context(self._options.certificate, self._options.key, "metrics")
        room = asyncio.Semaphore(self._options.most)
        with bind(self._options.bind, self._options.port, "metrics") as listener:
            log.info("Prometheus may read the metrics at port %d", self._options.port)
            async with asyncio.TaskGroup() as visits:
                while True:
                    await room.acquire()
                    sock, _ = await asyncio.get_running_loop().sock_accept(listener)
                    visit = visits.create_task(self._visit(sock))
                    visit.add_done_callback(lambda _: room.release())
                    await asyncio.sleep(0)  # it has begun, and so closes its socket whatever comes

    async def _visit(self, sock: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(limit=HEAD)
        transport = None
        try:
            async with asyncio.timeout(self._options.longest):
                transport, protocol = await loop.connect_accepted_socket(
                    lambda: asyncio.StreamReaderProtocol(reader), sock, ssl=self._tls
                )
                writer = asyncio.StreamWriter(transport, protocol, reader, loop)
                writer.write(await self._answer(await reader.readuntil(b"\r\n\r\n")))
                writer.close()
                await writer.wait_closed()
        except _GONE:
            return
        finally:
            with contextlib.suppress(OSError):  # a TLS transport that is closing takes no abort (Python 3.11)
                sock.shutdown(socket.SHUT_RDWR)
            if transport is not None:
                transport.abort()

    async def _answer(self, head: bytes) -> bytes:
        request, *fields = head.decode("latin-1").split("\r\n")
        headers = {
            name.strip().lower(): value.strip() for name, _, value in (f.partition(":") for f in fields)
        }
        scheme, _, given = headers.get("authorization", "").partition(" ")
        known = hmac.compare_digest(given.strip().encode("latin-1"), self._token)
        if not known or scheme.lower() != "bearer":
            return _response(HTTPStatus.UNAUTHORIZED, "the token is missing or wrong\n")
        if request.split(" ")[:2] != ["GET", "/metrics"]:
            return _response(HTTPStatus.NOT_FOUND, "here is nothing but GET /metrics\n")
        try:
            return _response(HTTPStatus.OK, await self._page())
        except VclError as error:
            return _response(HTTPStatus.SERVICE_UNAVAILABLE, f"{error}\n")


def load_token(path: Path) -> bytes:
    """The token, without white space around it. Raises InvalidInput with the cure."""
    make = f"make one with: (umask 077; openssl rand -hex 32 > {shlex.quote(str(path))})"
    if not is_there(path):
        raise InvalidInput(f"{path}: the token for metrics does not exist", cure=make)
    token = read_private(path, "the token for metrics").strip()
    if len(token) < LEAST_BYTES:
        raise InvalidInput(f"{path}: the token for metrics is shorter than {LEAST_BYTES} bytes", cure=make)
    return token


def _response(status: HTTPStatus, text: str) -> bytes:
    body = text.encode()
    lines = (
        f"HTTP/1.1 {status.value} {status.phrase}",
        f"Content-Type: {PAGE_TYPE}",
        f"Content-Length: {len(body)}",
        *(["WWW-Authenticate: Bearer"] if status is HTTPStatus.UNAUTHORIZED else []),
        "Connection: close",
    )
    return "\r\n".join((*lines, "", "")).encode() + body
