"""Who connects to a socket of the API just as that is closed is sent away, and not left to wait."""

import asyncio
import contextlib
import socket
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from reconciler.adapters.http_api import serve
from reconciler.adapters.http_api.node_sockets import NodeSockets

HANG = 30.0

pytestmark = pytest.mark.parametrize("turns", range(6))


class Silent:
    """A way to r2, which never answers."""

    def __init__(self):
        self.members = {"r2": None}

    def know(self, members):
        pass

    async def tunnel(self, node, reader, writer):
        await reader.read()


@asynccontextmanager
async def caller(path, turns):
    """Has connected so many turns of the loop ago, and hears the end of its connection after the block."""
    async with asyncio.timeout(HANG):
        while not path.exists():
            await asyncio.sleep(0.01)
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as own:
            own.connect(str(path))
            for _ in range(turns):
                await asyncio.sleep(0)
            yield
            with contextlib.suppress(ConnectionResetError):
                assert await asyncio.get_running_loop().sock_recv(own, 1) == b""


async def test_at_the_nodes_own_socket(tmp_path, turns):
    runner = await serve(web.Application(), tmp_path / "vcld.sock")
    async with caller(tmp_path / "vcld.sock", turns):
        await runner.cleanup()


async def test_at_the_socket_of_another_node(tmp_path, turns):
    way = Silent()
    sockets = NodeSockets(way, lambda: way.members, tmp_path / "vcld.sock", group=None, mode=0o600)
    task = asyncio.create_task(sockets.run())
    async with caller(tmp_path / "nodes/r2.sock", turns):
        task.cancel()
        await asyncio.wait([task])
