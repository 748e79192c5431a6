"""virtualmachines/NAME/snapshots: what a VM's disks were, and going back to it."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from aiohttp import web

from reconciler.adapters.host.event_loop import forget
from reconciler.adapters.http_api.messages import requests
from reconciler.adapters.http_api.messages.errors import BadRequest, json_response
from reconciler.adapters.http_api.messages.services import SERVICES
from reconciler.loops.snapshots.desk import SnapshotDesk
from reconciler.loops.snapshots.taking import PATIENCE
from reconciler.loops.snapshots.works import Work
from reconciler.resources.codec import encode
from reconciler.resources.errors import ConflictError

LONGEST = 2.0
"""Seconds that a request waits for the end of the work; the work goes on."""


async def show(request: web.Request) -> web.StreamResponse:
    """GET virtualmachines/NAME/snapshots; with `elsewhere` another node has to be asked."""
    return json_response(encode(await _desk(request).show(request.match_info["name"])))


async def take(request: web.Request) -> web.StreamResponse:
    """POST virtualmachines/NAME/snapshots; `name`, `timeoutSeconds`: how long the guest may stand still."""
    data = await requests.body(request, allowed=("name", "timeoutSeconds"))
    patience = data.get("timeoutSeconds", PATIENCE)
    if isinstance(patience, bool) or not isinstance(patience, int | float) or not 1 <= patience <= 300:
        raise BadRequest("timeoutSeconds: must be a number from 1 to 300")
    name = requests.text(data, "name") if data.get("name") else ""
    desk, vm = _desk(request), request.match_info["name"]
    return await in_time(desk.take(vm, name, patience=float(patience)), lambda: desk.work(vm))


async def drop(request: web.Request) -> web.StreamResponse:
    """DELETE virtualmachines/NAME/snapshots/SNAPSHOT"""
    desk, vm = _desk(request), request.match_info["name"]
    return await in_time(desk.drop(vm, request.match_info["snapshot"]), lambda: desk.work(vm))


async def roll_back(request: web.Request) -> web.StreamResponse:
    """POST virtualmachines/NAME/snapshots/SNAPSHOT/rollback; `safety`: the snapshot of how it was before."""
    await requests.body(request, allowed=())

    desk, vm = _desk(request), request.match_info["name"]

    async def work() -> dict[str, str]:
        return {"safety": await desk.roll_back(vm, request.match_info["snapshot"])}

    return await in_time(work(), lambda: desk.work(vm))


async def in_time(work: Awaitable[Any], far: Callable[[], Work | None]) -> web.StreamResponse:
    """What it gives; 202 and how far it is when that takes long."""
    task = asyncio.ensure_future(work)
    done, _ = await asyncio.wait({task}, timeout=LONGEST)
    if done:
        return json_response(encode(task.result()) or {})
    task.add_done_callback(forget)
    return json_response({"work": encode(far())}, status=202)


def _desk(request: web.Request) -> SnapshotDesk:
    found = request.app[SERVICES].snapshots
    if found is None:
        raise ConflictError("this daemon has no storage pools", cure="ask another node")
    return found
