"""Whatever is asked of a route: the answer is what is wrong with it, and never that vcld made a mistake."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest

pytestmark = pytest.mark.slow


WORDS = {"kind": "virtualmachines", "path": "web.yaml", "file": "index.html"}
QUERY = [
    "as",
    "by",
    "dryRun",
    "kind",
    "labelSelector",
    "level",
    "limit",
    "name",
    "node",
    "purge",
    "resourceVersion",
    "since",
    "tail",
    "vm",
]
TEXTS = ("", "-1", "9" * 30, "nan", "é\0\n", "%", "2026-13-45", "a=b,(", "x" * 3000)
BODIES = (b"{", b"[]", b"null", b"\xff", b"[" * 50_000, b'{"a": NaN}', b'{"a": 1, "a": 2}')
VALUES = (
    None,
    True,
    -1,
    10**400,
    1.5,
    "",
    "\ud800",
    "é\0\n",
    "x" * 3000,
    [],
    [None],
    [{}],
    [[]],
    {},
    {"": 1},
)
HEADERS = ("Authorization", "Cookie", "Host", "Last-Event-ID", "Origin", "Range", "Upgrade", "User-Agent")


@pytest.fixture
async def tried(api: Any) -> Any:
    """Asks, and notes what vcld took for its own mistake."""
    mistakes = []

    async def ask(method: str, path: str, **more: Any) -> str:
        try:
            async with api.session.request(method, path, **more) as answer:
                text = "" if "event-stream" in answer.headers.get("Content-Type", "") else await answer.text()
                if answer.status == 500:
                    mistakes.append((method, path, str(more)[:100]))
                return text
        except TimeoutError:
            mistakes.append((method, path, str(more)[:100], "no answer"))
            return ""

    yield ask
    assert mistakes == []


def routes(api: Any) -> list[tuple[str, str]]:
    served = {(route.method, route.resource.canonical) for route in api.runner.app.router.routes()}
    return [
        (method, re.sub(r"{(\w+)}", lambda word: WORDS.get(word[1], "x"), path))
        for method, path in sorted(served)
        if method != "HEAD"
    ]


async def test_odd_queries(api: Any, tried: Any) -> None:
    for method, path in routes(api):
        for name in QUERY:
            for text in TEXTS:
                await tried(method, path, params={name: text})


async def test_odd_bodies(api: Any, tried: Any) -> None:
    for method, path in routes(api):
        if method != "GET":
            for data in BODIES:
                await tried(method, path, data=data)
            fields = re.search(r"there are: ([\w, ]+)", await tried(method, path, data=b'{"\xc3\xa4": 1}'))
            for name in fields[1].split(", ") if fields else ():
                for value in VALUES:
                    await tried(method, path, data=json.dumps({name: value}).encode())


async def test_odd_headers(api: Any, tried: Any) -> None:
    for method, path in routes(api):
        for name in HEADERS:
            for text in ("", "[", "http://[", "é", "x" * 3000, "Bearer", "bytes=-,9-1", "vcl=a_b_c"):
                await tried(method, path, headers={name: text})
