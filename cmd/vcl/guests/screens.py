"""A port of this machine that leads to a VM's screen, wherever that is."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import sys
from collections.abc import Callable

import aiohttp

from reconciler.adapters.host.event_loop import stop_accepting
from reconciler.resources.errors import VclError
from vcl.api.client import Client
from vcl.api.session import complain
from vcl.api.websockets import opened

CHUNK = 64 << 10


def forward(find: Callable[[], Client], path: str, name: str, port: int) -> int:
    """Print the port's address, and lead viewers to the screen until a signal. `find`: the daemon of the node
    that has it now, asked for each viewer, as VMs migrate. `port`: 0 for a free one."""
    return asyncio.run(_forward(find, path, name, port))


async def _forward(find: Callable[[], Client], path: str, name: str, port: int) -> int:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with opened(await asyncio.to_thread(find), path) as screen:
                await _carry(reader, writer, screen)
        except VclError as error:
            complain(error)
        except (aiohttp.ClientError, OSError) as error:
            complain(f"the screen of {name} was lost: {error}")
        finally:
            writer.close()

    try:
        server = await asyncio.start_server(serve, "127.0.0.1", port)
    except OSError as error:
        raise VclError(
            f"port {port} cannot be had: {error.strerror}", cure="leave out --port, and one is found"
        ) from error
    ended = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup
            asyncio.get_running_loop().add_signal_handler(number, ended.set)
    print(f"127.0.0.1:{server.sockets[0].getsockname()[1]}", flush=True)
    print(f"leads to the screen of {name} until Ctrl-C", file=sys.stderr, flush=True)
    await ended.wait()
    await stop_accepting(*server.sockets)
    server.close()
    return 0


async def _carry(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, screen: aiohttp.ClientWebSocketResponse
) -> None:
    """Until one side ends."""

    async def there() -> None:
        while data := await reader.read(CHUNK):
            await screen.send_bytes(data)

    async def back() -> None:
        async for message in screen:
            writer.write(message.data)
            await writer.drain()

    ways = [asyncio.create_task(there()), asyncio.create_task(back())]
    await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
    for way in ways:
        way.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.gather(*ways)
