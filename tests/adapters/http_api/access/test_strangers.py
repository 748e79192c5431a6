"""Who has no token learns nothing, keeps nobody out, and costs little."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from contextlib import ExitStack
from typing import Any

import pytest

from reconciler.adapters.http_api.access.guard import SLOW
from reconciler.adapters.http_api.access.visits import OF_ONE_PERSON, STRANGERS, UNKNOWN_BYTES, Visit, Visits
from reconciler.planning.access.people import Person
from reconciler.resources.errors import StoreUnavailable
from reconciler.resources.users import Role


async def dial(elsewhere: Any, sent: bytes = b"") -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    ends = await asyncio.open_connection("127.0.0.1", elsewhere.port, ssl=elsewhere.tls)
    ends[1].write(sent)
    return ends


async def ended(reader: asyncio.StreamReader) -> bytes:
    """All that comes until the other side has closed."""
    async with asyncio.timeout(30):
        try:
            return await reader.read()
        except ConnectionError:
            return b""


async def test_a_stranger_waits_and_does_not_learn_what_answers(elsewhere: Any) -> None:
    began = asyncio.get_running_loop().time()
    reader, writer = await dial(elsewhere, b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
    answer = (await ended(reader)).decode()
    assert asyncio.get_running_loop().time() - began >= SLOW
    assert answer.startswith("HTTP/1.1 401 ")
    assert "Server: vcl\r\n" in answer
    assert "aiohttp" not in answer
    writer.close()


async def test_what_is_no_http_is_answered_with_nothing(elsewhere: Any, caplog: Any) -> None:
    with caplog.at_level(logging.DEBUG):
        reader, writer = await dial(elsewhere, b"\x16\x03 nonsense\r\n\r\n")
        head, _, body = (await ended(reader)).partition(b"\r\n\r\n")
    assert b"Server: vcl" in head
    assert body == b""
    assert "nonsense" not in caplog.text
    writer.close()


async def test_strangers_keep_no_user_out(elsewhere: Any) -> None:
    headers = await elsewhere.user("viewer")
    ends = [await dial(elsewhere) for _ in range(STRANGERS + 3)]
    assert (await elsewhere.ask("/version", headers))[0] == 200
    for reader, _ in ends[:3]:
        assert await ended(reader) == b""  # the oldest have made room
    assert not ends[-1][0].at_eof()
    for _, writer in ends:
        writer.close()


async def test_a_wrong_token_shuts_nobody_out(elsewhere: Any) -> None:
    headers = await elsewhere.user("viewer")
    wrong = {"Authorization": "Bearer 0"}
    answers = await asyncio.gather(*(elsewhere.ask("/version", wrong) for _ in range(20)))
    assert {status for status, _ in answers} == {401}
    assert (await elsewhere.ask("/version", headers))[0] == 200


async def test_little_is_read_of_a_stranger_and_all_of_a_user(elsewhere: Any) -> None:
    big = {"files": [{"name": "web.yaml", "content": "#" * 15 * UNKNOWN_BYTES}]}
    headers = await elsewhere.user("admin")
    assert (await elsewhere.ask("manifests", headers, "POST", json=big))[0] == 200
    status, body = await elsewhere.ask("manifests", None, "POST", json=big)
    assert (status, body["message"]) == (401, "the token is missing or wrong")
    reader, writer = await dial(elsewhere, b"GET / HTTP/1.1\r\nX: ")
    writer.write(b"x" * 64 * UNKNOWN_BYTES)
    assert b"200" not in await ended(reader)
    writer.close()


@pytest.mark.slow
async def test_nothing_is_left_of_a_stranger_who_never_ends(elsewhere: Any) -> None:
    _, writer = await dial(elsewhere, b"GET / HTTP/1.1\r\n")
    for _ in range(120):
        writer.write(b"X: " + b"x" * 8000 + b"\r\n")
    async with asyncio.timeout(30):
        while not elsewhere.api.runner.server.connections:
            await asyncio.sleep(0.01)
        while elsewhere.api.runner.server.connections:
            await asyncio.sleep(0.05)
    writer.close()


async def test_nobody_has_more_than_a_fair_number_of_connections() -> None:
    visits, ann = Visits(), Person(name="ann", role=Role.VIEWER, digest="")
    with ExitStack() as opened:

        def visit() -> Visit:
            one, other = socket.socketpair()
            opened.enter_context(other)
            return opened.enter_context(visits.one(opened.enter_context(one), "192.0.2.7"))

        for _ in range(OF_ONE_PERSON):
            visit().let_in(ann)
        with pytest.raises(StoreUnavailable):
            visit().let_in(ann)
        visit().let_in(Person(name="bob", role=Role.VIEWER, digest=""))


async def test_only_a_tls_of_today_will_do(elsewhere: Any) -> None:
    elsewhere.tls.maximum_version = ssl.TLSVersion.TLSv1_2
    try:
        await dial(elsewhere)
    except ssl.SSLError, ConnectionError:
        return
    raise AssertionError("TLS 1.2 was taken")
