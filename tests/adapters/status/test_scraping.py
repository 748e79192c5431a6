"""The port for Prometheus: it tells metrics to who has the token, and costs little whoever comes."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.adapters.membership.trust.pki import make_ca, make_node_certificate
from reconciler.adapters.status.scraping import ScrapeOptions, ScrapePort, load_token
from reconciler.resources.errors import InvalidInput, StoreUnavailable, VclError

TOKEN = "0123456789abcdef"


async def metrics() -> str:
    return "vcl_master 1\n"


@pytest.fixture
def options(tmp_path: Path, free_port: int) -> ScrapeOptions:
    token = tmp_path / "token"
    token.touch(0o600)
    token.write_text(f"{TOKEN}\n")
    return ScrapeOptions(bind="127.0.0.1", port=free_port, token_file=token)


@asynccontextmanager
async def opened(options: ScrapeOptions, page: Callable[..., object] = metrics) -> AsyncIterator[None]:
    """The port, until the end of the block."""
    serving = asyncio.create_task(ScrapePort(options, page).run())  # type: ignore[arg-type]
    async with asyncio.timeout(10):
        while not serving.done():
            try:
                _, writer = await asyncio.open_connection(options.bind, options.port)
            except ConnectionRefusedError:
                await asyncio.sleep(0.01)
                continue
            writer.close()
            break
    yield
    serving.cancel()
    await asyncio.gather(serving, return_exceptions=True)


async def ask(
    options: ScrapeOptions,
    request: str = "GET /metrics HTTP/1.1",
    authorization: str = f"Bearer {TOKEN}",
    tls: ssl.SSLContext | None = None,
) -> str:
    """The whole answer."""
    reader, writer = await asyncio.open_connection(
        options.bind, options.port, ssl=tls, server_hostname="r1" if tls else None
    )
    writer.write(f"{request}\r\nHost: r1\r\nAuthorization: {authorization}\r\n\r\n".encode())
    async with asyncio.timeout(10):
        answer = await reader.read()
    writer.close()
    await writer.wait_closed()
    return answer.decode()


async def test_prometheus_reads_the_metrics_with_its_token(options: ScrapeOptions) -> None:
    async with opened(options):
        head, _, body = (await ask(options)).partition("\r\n\r\n")
        assert head.startswith("HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4")
        assert body == "vcl_master 1\n"
        assert "200 OK" in await ask(options, authorization=f"bearer  {TOKEN}")


@pytest.mark.parametrize(
    "authorization", ["", "Bearer", "Bearer x", f"Basic {TOKEN}", TOKEN, f"Bearer {TOKEN}0", "Bearer \xe9"]
)
async def test_without_the_token_nothing_is_told(options: ScrapeOptions, authorization: str) -> None:
    async with opened(options):
        answer = await ask(options, authorization=authorization)
    assert answer.startswith("HTTP/1.1 401 Unauthorized\r\n")
    assert "WWW-Authenticate: Bearer\r\n" in answer
    assert "vcl_master" not in answer


@pytest.mark.parametrize(
    "request_line", ["GET / HTTP/1.1", "GET /apis/vcl/v1/status HTTP/1.1", "POST /metrics HTTP/1.1", "GET"]
)
async def test_nothing_else_is_there(options: ScrapeOptions, request_line: str) -> None:
    async with opened(options):
        assert (await ask(options, request_line)).startswith("HTTP/1.1 404 Not Found\r\n")


async def test_a_daemon_that_has_no_metrics_now_says_why(options: ScrapeOptions) -> None:
    async def away() -> str:
        raise StoreUnavailable("the store has not been read yet")

    async with opened(options, away):
        answer = await ask(options)
    assert answer.startswith("HTTP/1.1 503 Service Unavailable\r\n")
    assert "the store has not been read yet" in answer


async def test_connections_that_say_nothing_are_few_and_end_and_then_it_is_prometheus_turn(
    options: ScrapeOptions,
) -> None:
    options = replace(options, most=2, longest=0.5)
    async with opened(options):
        idle = [await asyncio.open_connection(options.bind, options.port) for _ in range(5)]
        assert "vcl_master 1" in await ask(options)
        for reader, writer in idle:
            assert await reader.read() == b""
            writer.close()


async def test_a_request_without_an_end_is_cut_off(options: ScrapeOptions) -> None:
    async with opened(options):
        reader, writer = await asyncio.open_connection(options.bind, options.port)
        writer.write(b"GET /metrics HTTP/1.1\r\nX: " + b"x" * 100_000)
        async with asyncio.timeout(5):
            with contextlib.suppress(ConnectionResetError):  # for what it had not read yet
                assert await reader.read() == b""
        writer.close()
        assert "vcl_master 1" in await ask(options)


async def test_with_the_nodes_certificate_the_token_goes_over_tls(
    options: ScrapeOptions, tmp_path: Path
) -> None:
    authority = make_ca(tmp_path)
    pair = make_node_certificate(tmp_path, "r1")
    context = ssl.create_default_context(cafile=authority.certificate)
    async with opened(replace(options, certificate=pair.certificate, key=pair.key)):
        assert "vcl_master 1" in await ask(options, tls=context)
        reader, writer = await asyncio.open_connection(options.bind, options.port)
        writer.write(b"GET /metrics HTTP/1.1\r\n\r\n")
        assert b"vcl_master" not in await reader.read()
        writer.close()
        assert "vcl_master 1" in await ask(options, tls=context)


async def test_a_port_that_is_taken_is_told_with_the_setting_to_change(options: ScrapeOptions) -> None:
    with (
        socket.create_server((options.bind, options.port)),
        pytest.raises(VclError, match=r"another program.*set metrics\.port"),
    ):
        await ScrapePort(options, metrics).run()


def test_a_token_that_others_can_read_guess_or_that_is_not_there_is_not_used(options: ScrapeOptions) -> None:
    path = options.token_file
    assert load_token(path) == TOKEN.encode()
    path.chmod(0o640)
    with pytest.raises(InvalidInput, match="chmod 600"):
        load_token(path)
    path.chmod(0o600)
    path.write_text("short\n")
    with pytest.raises(InvalidInput, match="openssl rand"):
        load_token(path)
    path.unlink()
    with pytest.raises(InvalidInput, match=r"does not exist.*openssl rand"):
        load_token(path)
