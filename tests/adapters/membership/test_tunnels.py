"""Streams of programs on one node to the API of another one."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from aiohttp import web

from reconciler.adapters.membership.dialling import Dialler
from reconciler.adapters.membership.trust import handshake
from reconciler.adapters.membership.trust.handshake import Identity, Refused
from reconciler.adapters.membership.trust.wire import PATH, TUNNEL_PATH
from reconciler.adapters.membership.tunnels import CHUNK, for_tunnels
from reconciler.ports.transport import Endpoint
from reconciler.resources.errors import NodeUnreachable
from reconciler.testing.mesh_network import CLUSTER, HERE, IMPATIENT, SECRET, Running, options, running

HANG = 30.0
Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@dataclass
class Pair:
    """`a` asks, and `m` has an API at `api`."""

    a: Running
    m: Running
    api: Path
    tunnels: list[asyncio.Task[None]]

    async def stream(self, directory: Path) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """A program's end of a stream from `a` to the API of `m`."""
        path = directory / f"{len(self.tunnels)}.sock"
        opened = asyncio.Event()

        async def tunnel(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            self.tunnels.append(asyncio.ensure_future(self.a.transport.tunnel("m", reader, writer)))
            opened.set()
            try:
                await asyncio.wait([self.tunnels[-1]])
            finally:
                writer.close()

        server = await asyncio.start_unix_server(tunnel, path)
        ends = await asyncio.open_unix_connection(path)
        await opened.wait()
        server.close()
        return ends


@pytest.fixture
async def pair(tmp_path: Path, free_port: int) -> AsyncIterator[Pair]:
    api = tmp_path / "api.sock"
    given = replace(options("m"), port=free_port, api=api, limits=replace(IMPATIENT, tunnels=2))
    async with running(options("a"), given) as (a, m):
        await know_each_other(a, m)
        made = Pair(a=a, m=m, api=api, tunnels=[])
        yield made
        for tunnel in made.tunnels:
            tunnel.cancel()
        await asyncio.gather(*made.tunnels, return_exceptions=True)


async def know_each_other(a: Running, m: Running) -> None:
    """As members; no link is kept between them, as between two of many."""
    a.transport.know({"m": Endpoint(address=HERE, port=await m.listening())})
    m.transport.know({"a": Endpoint(address=HERE, port=await a.listening())})


@asynccontextmanager
async def serving(path: Path, serve: Serve) -> AsyncIterator[None]:
    async def closing(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await serve(reader, writer)
        finally:
            writer.close()

    server = await asyncio.start_unix_server(closing, path)
    try:
        yield
    finally:
        server.close()


async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while data := await reader.read(CHUNK):
        writer.write(data)
        await writer.drain()
    writer.write(b"the end")


async def test_what_is_sent_arrives_whole_both_ways_and_so_does_its_end(pair: Pair, tmp_path: Path) -> None:
    sent = bytes(range(256)) * 20_000
    async with serving(pair.api, echo), asyncio.timeout(HANG):
        reader, writer = await pair.stream(tmp_path)
        answer = asyncio.create_task(reader.read(-1))
        writer.write(sent)
        await writer.drain()
        writer.write_eof()
        assert await answer == sent + b"the end"
        await pair.tunnels[0]
        writer.close()


async def test_an_answer_that_nobody_reads_stops_where_it_is_made(pair: Pair, tmp_path: Path) -> None:
    written = 0

    async def endless(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal written
        while True:
            writer.write(bytes(CHUNK))
            written += CHUNK
            await writer.drain()

    async with serving(pair.api, endless), asyncio.timeout(HANG):
        reader, writer = await pair.stream(tmp_path)
        before = -1
        while before != written or not written:
            before = written
            await asyncio.sleep(0.3)
        assert written < 32 << 20
        await reader.readexactly(8 << 20)
        while written == before:
            await asyncio.sleep(0.01)
        writer.close()
        await pair.tunnels[0]


async def test_a_stream_ends_at_both_ends_whichever_leaves(pair: Pair, tmp_path: Path) -> None:
    left = asyncio.Event()

    async def one_word(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"hello")
        if await reader.read(1) == b"":
            left.set()

    async with serving(pair.api, one_word), asyncio.timeout(HANG):
        for _ in range(4):  # no place is kept by one that has ended
            reader, writer = await pair.stream(tmp_path)
            assert await reader.readexactly(5) == b"hello"
            writer.write(b"x")
            assert await reader.read() == b""
            writer.close()
            await pair.tunnels[-1]
        reader, writer = await pair.stream(tmp_path)
        assert await reader.readexactly(5) == b"hello"
        writer.close()
        await left.wait()


async def test_more_streams_than_a_node_takes_are_refused_in_words(pair: Pair, tmp_path: Path) -> None:
    async with serving(pair.api, echo), asyncio.timeout(HANG):
        ends = [await pair.stream(tmp_path) for _ in range(2)]
        for reader, writer in ends:
            writer.write(b"x")
            await reader.readexactly(1)
        _, third = await pair.stream(tmp_path)
        with pytest.raises(NodeUnreachable, match="as many streams"):
            await pair.tunnels[2]
        for writer in (third, *(writer for _, writer in ends)):
            writer.close()


async def test_a_node_whose_api_is_not_there_yet_says_so(pair: Pair, tmp_path: Path) -> None:
    _, writer = await pair.stream(tmp_path)
    with pytest.raises(NodeUnreachable, match="its vcld is starting, or stopping"):
        await pair.tunnels[0]
    writer.close()


async def test_nobody_is_asked_who_is_no_peer(pair: Pair) -> None:
    with pytest.raises(NodeUnreachable, match="there is no mesh with node z"):
        await pair.a.transport.tunnel("z", asyncio.StreamReader(), None)  # type: ignore[arg-type]


async def test_a_node_that_is_away_is_told_of(pair: Pair, tmp_path: Path) -> None:
    await pair.m.stop()
    _, writer = await pair.stream(tmp_path)
    with pytest.raises(NodeUnreachable, match=r"cannot reach node m: .* nobody listens there"):
        await pair.tunnels[0]
    writer.close()


async def test_a_node_of_an_earlier_release_is_told_of() -> None:
    async def nothing(request: web.BaseRequest) -> web.Response:
        return web.Response(status=404)

    runner = web.ServerRunner(web.Server(nothing), shutdown_timeout=1.0)
    await runner.setup()
    await web.TCPSite(runner, HERE, 0).start()
    async with running(options("a")) as (a,):
        port = runner.addresses[0][1]
        a.transport.know({"m": Endpoint(address=HERE, port=port)})
        with pytest.raises(NodeUnreachable, match="of an earlier release"):
            await a.transport.tunnel("m", asyncio.StreamReader(), None)  # type: ignore[arg-type]
    await runner.cleanup()


@pytest.mark.parametrize(("path", "given"), [(TUNNEL_PATH, "mesh"), (PATH, "tunnel")])
async def test_a_proof_for_the_one_is_none_for_the_other(pair: Pair, path: str, given: str) -> None:
    """Somebody in between could else lead a link of the mesh to the API."""
    identity = Identity(node="a", cluster_uid=CLUSTER, protocols=(1, 1), secret=SECRET)
    async with Dialler(None) as dialler:
        wire = await dialler.dial(Endpoint(address=HERE, port=await pair.m.listening()), path)
        with pytest.raises(Refused, match="secret is wrong"):
            await handshake.dial(wire, identity if given == "mesh" else for_tunnels(identity), "m")
        await wire.close()
