"""The listening side's end."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import socket

import pytest

from reconciler.adapters.membership.door import tls_words
from reconciler.testing.mesh_network import HERE, options, running


@pytest.mark.parametrize("steps", range(6))
async def test_a_connection_that_arrives_as_the_daemon_ends_is_closed(steps: int) -> None:
    """Whichever step of the event loop that happens in."""
    async with running(options("m")) as (m,):
        port = await m.listening()
        with socket.create_connection((HERE, port)) as client:
            for _ in range(steps):
                await asyncio.sleep(0)
            await m.stop()
            client.settimeout(10.0)
            with contextlib.suppress(ConnectionResetError):
                assert await asyncio.to_thread(client.recv, 1) == b""
        sockets = [each for each in gc.get_objects() if isinstance(each, socket.socket)]
        assert [each for each in sockets if each.fileno() >= 0 and each.getsockname()[1:2] == (port,)] == []


def test_an_error_without_words_is_told_by_its_name() -> None:
    assert tls_words(ConnectionResetError()) == "the connection broke: ConnectionResetError"
