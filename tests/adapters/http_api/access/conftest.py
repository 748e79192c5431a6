"""The API by HTTPS on a port of the loopback address, with a certificate of an authority of its own."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from reconciler.adapters.http_api.access.port import HttpsPort, PortOptions
from reconciler.adapters.http_api.messages.streams import STOPPING
from reconciler.adapters.membership.trust.pki import Pair, make_ca, make_node_certificate
from reconciler.resources.users import Role


@pytest.fixture(scope="session")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> tuple[Pair, Path]:
    """A node's, and its authority's certificate."""
    directory = tmp_path_factory.mktemp("pki")
    authority = make_ca(directory)
    return make_node_certificate(directory, "r1", ["127.0.0.1"]), authority.certificate


class Listener:
    """Takes a person's word that a host is down, and says who gave it."""

    async def confirm_down(self, word: Any, by: str) -> dict[str, str]:
        return {"by": by}


@pytest.fixture
async def api(idle_api: Any) -> Any:
    idle_api.confirmations = Listener()
    await idle_api.start()
    return idle_api


class Elsewhere:
    """What is open there, and a client that has no token."""

    def __init__(self, api: Any, port: int, authority: Path) -> None:
        self.api = api
        self.port = port
        self.authority = authority
        self.tls = ssl.create_default_context(cafile=authority)
        self.tls.verify_flags |= ssl.VERIFY_X509_STRICT  # as Python does from 3.13 on
        self.http = aiohttp.ClientSession(f"https://127.0.0.1:{port}/", connector=self.connector())

    def connector(self) -> aiohttp.TCPConnector:
        return aiohttp.TCPConnector(ssl=self.tls, limit=30)

    async def user(self, role: str, name: str = "") -> dict[str, str]:
        """The headers of a new user with that role."""
        made = await self.api.users.create(name or role, Role(role), seconds=None, by="")
        return {"Authorization": f"Bearer {made.token}"}

    async def ask(
        self, path: str, headers: dict[str, str] | None = None, method: str = "GET", **more: Any
    ) -> tuple[int, Any]:
        """Status and body; a path without '/' is below the API's root."""
        path = path if path.startswith("/") else f"/apis/vcl/v1/{path}"
        async with self.http.request(method, path, headers=headers, **more) as answer:
            if answer.content_type == "text/event-stream":
                return answer.status, ""  # it never ends
            is_json = answer.content_type == "application/json"
            return answer.status, await (answer.json() if is_json else answer.text())


@pytest.fixture
async def elsewhere(api: Any, certificate: tuple[Pair, Path], free_port: int) -> AsyncIterator[Elsewhere]:
    own, authority = certificate
    options = PortOptions(bind="127.0.0.1", port=free_port, certificate=own.certificate, key=own.key)
    port = HttpsPort(options, api.runner.server, api.users, api.runner.app[STOPPING])
    serving = asyncio.create_task(port.run())
    await asyncio.sleep(0)
    found = Elsewhere(api, free_port, authority)
    yield found
    await found.http.close()
    serving.cancel()
    await asyncio.gather(serving, return_exceptions=True)
