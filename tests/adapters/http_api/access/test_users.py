"""Users over HTTP: made, shut out, and named in what they do."""

from __future__ import annotations

import asyncio
import os
import pwd
import sys
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from aiohttp import WSMsgType

from reconciler.adapters.http_api import build_app, serve
from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import Member
from reconciler.resources.users import Role

SECRET = {"cloudInit": {"userData": "password: hunter2"}}


async def test_a_token_is_shown_once(api: Any) -> None:
    status, made = await api.call("POST", "users", json={"name": "ann", "role": "operator", "seconds": 60})
    assert (status, made["token"], made["expires"]) == (200, "token-0", "2026-01-31T12:01:00Z")
    _, listed = await api.get("users")
    assert [(user["name"], user["role"]) for user in listed["items"]] == [("ann", "operator")]
    assert "token" not in str(listed)
    stored = (await api.desk.store.list("user/")).items
    assert [item.key for item in stored] == ["user/ann"]
    assert b"token-0" not in stored[0].value
    assert (api.told[0][0], api.told[0][1].split("'")[1]) == ("UserCreated", "ann")


@pytest.mark.parametrize(
    ("body", "code"),
    [
        ({"name": "ann", "role": "root"}, 400),
        ({"name": "a/b", "role": "viewer"}, 422),
        ({"name": "x" * 25, "role": "viewer"}, 422),
        ({"name": "ann", "role": "viewer", "seconds": 0}, 400),
        ({"name": "bob", "role": "admin"}, 409),
    ],
)
async def test_what_is_no_user_is_refused(api: Any, body: dict[str, Any], code: int) -> None:
    await api.call("POST", "users", json={"name": "bob", "role": "viewer"})
    status, _ = await api.call("POST", "users", json=body)
    assert status == code


@pytest.mark.slow
async def test_a_new_token_ends_the_old_one_and_what_was_opened_by_it(elsewhere: Any) -> None:
    old = await elsewhere.user("viewer", "ann")
    path = "/apis/vcl/v1/virtualmachines?watch=1"
    async with elsewhere.http.get(path, headers=old) as watch:
        assert watch.status == 200
        _, made = await elsewhere.api.call("POST", "users/ann/token", json={})
        async with asyncio.timeout(30):
            with pytest.raises(aiohttp.ClientError):  # it was cut off, and not ended in order
                await watch.read()
    assert (await elsewhere.ask("/version", old))[0] == 401
    assert (await elsewhere.ask("/version", {"Authorization": f"Bearer {made['token']}"}))[0] == 200
    assert (await elsewhere.api.call("DELETE", "users/ann"))[0] == 200
    assert (await elsewhere.ask("/version", {"Authorization": f"Bearer {made['token']}"}))[0] == 401


async def test_who_has_a_whole_token_is_told_that_it_has_expired(elsewhere: Any) -> None:
    made = await elsewhere.api.users.create("ann", Role.VIEWER, seconds=60, by="")
    headers = {"Authorization": f"Bearer {made.token}"}
    assert (await elsewhere.ask("/version", headers))[0] == 200
    elsewhere.api.desk.clock.advance(61)
    status, body = await elsewhere.ask("/version", headers)
    assert (status, body["message"]) == (401, "the token has expired")


async def test_who_did_it_is_who_the_token_says(elsewhere: Any) -> None:
    headers, api = await elsewhere.user("admin", "ann"), elsewhere.api
    files = {"files": [{"name": "web.yaml", "content": "#"}]}
    await elsewhere.ask("manifests?by=bob", headers, "POST", json=files)
    assert api.manifests.by == ["ann@127.0.0.1"]
    assert ((Kind.VIRTUAL_MACHINE, "web"), "ann@127.0.0.1: created by web.yaml") in api.notes
    before = len(api.notes)
    await elsewhere.ask("manifests", headers, "POST", json={**files, "dryRun": True})
    assert api.notes[before:] == [(None, "ann@127.0.0.1: POST manifests")]
    await api.desk.vm("web")
    await elsewhere.ask("virtualmachines/web/stop?by=bob", headers, "POST")
    await elsewhere.ask("virtualmachines/nobody/stop", headers, "POST")
    about, message = api.notes[-1]
    assert about == (Kind.VIRTUAL_MACHINE, "web")
    assert message == "ann@127.0.0.1: POST virtualmachines/web/stop"


async def test_who_did_it_on_a_node_is_noted_too(api: Any) -> None:
    """The kernel names who opened the socket; only root may stand for somebody else."""
    await api.desk.vm("web")
    vcl = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "vcl.main", "--socket", str(api.path), "stop", "web"),
        env={**os.environ, "SUDO_USER": "ann"},
    )
    async with asyncio.timeout(60):
        assert await vcl.wait() == 0
    await api.get("virtualmachines/web")
    who = "ann" if os.getuid() == 0 else pwd.getpwuid(os.getuid()).pw_name
    assert api.notes == [((Kind.VIRTUAL_MACHINE, "web"), f"{who}: POST virtualmachines/web/stop")]


async def test_only_admins_see_what_may_hold_passwords(elsewhere: Any) -> None:
    await elsewhere.api.desk.vm("web", **SECRET)
    for role, seen in (("viewer", False), ("operator", False), ("admin", True)):
        headers = await elsewhere.user(role)
        answers = [
            await elsewhere.ask("virtualmachines", headers),
            await elsewhere.ask("virtualmachines/web", headers),
        ]
        if role != "viewer":
            answers.append(await elsewhere.ask("virtualmachines/web/stop", headers, "POST"))
        async with elsewhere.http.get("/apis/vcl/v1/virtualmachines?watch=1", headers=headers) as watch:
            answers.append((watch.status, (await watch.content.readline()).decode()))
        assert {status for status, _ in answers} == {200}
        assert {"hunter2" in str(body) for _, body in answers} == {seen}
        assert "2Gi" in str(answers[1])


@pytest.fixture
async def far(elsewhere: Any, tmp_path: Path) -> Any:
    """The API of another node r2, which takes everything for asked by root."""
    runner = await serve(build_app(elsewhere.api._services()), tmp_path / "r2.sock")
    elsewhere.api.ways["r2"] = str(tmp_path / "r2.sock")
    yield elsewhere
    await runner.cleanup()


async def test_another_node_is_asked_by_way_of_this_one(far: Any) -> None:
    viewer, operator, admin = [await far.user(role) for role in ("viewer", "operator", "admin")]
    assert (await far.ask("/nodes/r2/version", viewer))[1]["node"] == "r1"
    root = "/nodes/r2/apis/vcl/v1"
    await far.api.desk.vm("web", **SECRET)
    assert (await far.ask(f"{root}/virtualmachines/web", operator))[0] == 403
    assert "hunter2" in str(await far.ask(f"{root}/virtualmachines/web", admin))
    assert (await far.ask(f"{root}/manifests/web.yaml", operator))[0] == 403
    assert (await far.ask(f"{root}/virtualmachines/x%2F..%2F..%2Fmanifests/console/tail", operator))[0] == 404
    assert (await far.ask(f"/nodes/r2/nodes/r2{root}/manifests", operator))[0] == 403
    assert (await far.ask("/nodes/r9/version", viewer))[0] == 404
    files = {"files": [{"name": "web.yaml", "content": "#"}]}
    assert (await far.ask(f"{root}/manifests?by=bob", admin, "POST", json=files))[0] == 200
    assert far.api.manifests.by == ["admin@127.0.0.1"]
    assert (await far.ask(f"{root}/virtualmachines/web/stop", admin, "POST"))[0] == 200
    asked = "admin@127.0.0.1: POST virtualmachines/web/stop"
    assert [about for about, what in far.api.notes if what == asked] == [(Kind.VIRTUAL_MACHINE, "web")]


@pytest.mark.parametrize("before", ["", "/nodes/r2"])
async def test_nobody_gives_another_s_word_that_a_host_is_down(far: Any, before: str) -> None:
    await far.api.desk.put({keys.member("r3"): Member(address="r3")})
    said = {"incident": "r3-12", "bootId": "boot-a", "by": "bob@desk"}
    path, headers = f"{before}/apis/vcl/v1/nodes/r3/confirm-down", await far.user("admin", "ann")
    assert await far.ask(path, headers, "POST", json=said) == (200, {"by": "ann@127.0.0.1"})


@pytest.mark.parametrize("before", ["", "/nodes/r2"])
async def test_consoles_and_screens_of_all_nodes_are_there(far: Any, before: str) -> None:
    async def draw(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"RFB " + await reader.readexactly(3))
        writer.close()

    api, headers = far.api, await far.user("operator")
    await api.desk.vm("web")
    await api.desk.run("web")
    screen = await asyncio.start_server(draw, "127.0.0.1", 0)
    api.guest.vnc = f"127.0.0.1:{screen.sockets[0].getsockname()[1]}"
    vm = f"{before}/apis/vcl/v1/virtualmachines/web"
    async with far.http.ws_connect(f"{vm}/screen", headers=headers) as socket:
        await socket.send_bytes(b"003")
        assert await socket.receive_bytes() == b"RFB 003"
        end = await socket.receive()
        assert (end.type, end.data, end.extra) == (WSMsgType.CLOSE, 1000, "the screen was closed")
    async with far.http.ws_connect(f"{vm}/console", headers=headers) as socket:
        api.console.printed.put_nowait(b"login: ")
        assert await socket.receive_bytes() == b"login: "
    screen.close()
    api.guest.vnc = None
    status, body = await far.ask(f"{vm}/screen", headers)
    assert (status, "no VNC screen" in body["message"]) == (409, True)
