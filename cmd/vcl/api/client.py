"""The API of docs/api.md, as calls. Every failure becomes an error that says what to do.

Nothing is retried here: what a lost answer means differs from
verb to verb.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlencode

from reconciler.resources.errors import VclError
from reconciler.resources.kinds import KindInfo
from vcl.api import http1
from vcl.api.ways import OwnSocket, Way
from vcl.api.ways import Unreachable as Unreachable

ROOT = "/apis/vcl/v1"
NO_SUCH_CALL = r"there is no (kind '\w+'$|'.*' in this API)"
"""In the releases that lack a call, only these words tell that from an object that is not there."""

Object = dict[str, Any]


class ApiError(VclError):
    """The daemon said no. `code` as in HTTP, `reason` a CamelCase word, `problems` rendered lines."""

    def __init__(self, message: str, *, code: int, reason: str, cure: str, problems: tuple[str, ...]) -> None:
        super().__init__(message, cure=cure)
        self.code = code
        self.reason = reason
        self.problems = problems


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchEvent:
    """One line of a watch: ADDED, MODIFIED, DELETED or BOOKMARK; ERROR lines raise ApiError instead. Those of
    logs: RECORD, MISSING, BACK, DROPPED or BOOKMARK."""

    type: str
    object: Object


class Client:
    """One daemon, by its socket's path or another way. `timeout` in seconds counts for each step of a
    request: connect, send, each read."""

    def __init__(self, way: Way | str, *, timeout: float = 30.0) -> None:
        self.way = OwnSocket(way) if isinstance(way, str) else way
        self.timeout = timeout

    @property
    def path(self) -> str:
        """Where the daemon is, for people."""
        return self.way.where

    def at(self, node: str) -> Client:
        """The daemon of that node, by way of this one; this one when it is its own, or has no way."""
        return Client(self.way.at(node), timeout=self.timeout) if node else self

    def within(self, seconds: float) -> Client:
        """The same daemon, with no more patience than that."""
        return Client(self.way, timeout=min(self.timeout, seconds))

    def get(self, path: str, query: Mapping[str, str] | None = None) -> Any:
        """The JSON under `path`, which is relative to /apis/vcl/v1 unless it starts with '/'."""
        return self._json("GET", path, query)

    def post(
        self, path: str, body: Any, query: Mapping[str, str] | None = None, *, at_least: float = 0.0
    ) -> Any:
        """Send JSON, get JSON. `at_least`: seconds that the daemon may take for it, whatever `timeout` is."""
        patient = max(self.timeout, at_least)
        return self._json("POST", path, query, json.dumps(body).encode(), timeout=patient)

    def delete(self, path: str, query: Mapping[str, str] | None = None) -> Any:
        return self._json("DELETE", path, query)

    def read(self, path: str, query: Mapping[str, str] | None = None) -> bytes:
        """The bytes under `path`."""
        with self._asked("GET", path, query) as response:
            return response.read()

    def watch(self, path: str, query: Mapping[str, str], *, silence: float = 30.0) -> Iterator[WatchEvent]:
        """The lines of a watch, until the daemon ends it. Unreachable after `silence` seconds of nothing."""
        return self.stream(path, {**query, "watch": "1"}, silence=silence)

    def stream(self, path: str, query: Mapping[str, str], *, silence: float = 30.0) -> Iterator[WatchEvent]:
        """Lines with a type and an object, until the daemon ends them; otherwise as `watch`."""
        with self._asked("GET", path, query, timeout=silence) as response:
            for line in response.lines():
                event = self._parse(line)
                if event.get("type") == "ERROR":
                    raise _api_error(int(event["object"].get("code", 500)), event["object"])
                yield WatchEvent(type=str(event.get("type", "")), object=event.get("object") or {})

    def objects(self, info: KindInfo, selector: str = "") -> Object:
        """The list of a kind, with `items`."""
        return self._expect(self.get(info.plural, {"labelSelector": selector} if selector else None))

    def object(self, info: KindInfo, name: str) -> Object:
        """One object; ApiError with code 404 when there is none."""
        return self._expect(self.get(f"{info.plural}/{quote(name, safe='')}"))

    def table(self, info: KindInfo, selector: str = "") -> Object:
        """The list of a kind as a Table, with `columnDefinitions` and `rows`."""
        return self._expect(
            self.get(info.plural, {"as": "Table"} | ({"labelSelector": selector} if selector else {}))
        )

    def verb(self, name: str, verb: str, body: Mapping[str, Any]) -> Object:
        """Ask for start, stop, restart, reset, pause, resume or retry of a VM."""
        return self._expect(self.post(f"virtualmachines/{quote(name, safe='')}/{verb}", body))

    def node_verb(self, name: str, verb: str, body: Mapping[str, Any]) -> Object:
        """Ask for cordon, uncordon, drain, maintenance-on, maintenance-off or shutdown of a node."""
        return self._expect(self.post(f"nodes/{quote(name, safe='')}/{verb}", body))

    def _json(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None,
        body: bytes | None = None,
        timeout: float | None = None,
    ) -> Any:
        with self._asked(method, path, query, body, timeout) as response:
            data = response.read()
        return self._parse(data) if data else {}

    @contextmanager
    def _asked(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None,
        body: bytes | None = None,
        timeout: float | None = None,
    ) -> Iterator[http1.Response]:
        target = (path if path.startswith("/") else f"{ROOT}/{path}") + (
            f"?{urlencode(query)}" if query else ""
        )
        way = self.way
        try:
            with way.connect(self.timeout) as sock:
                sock.settimeout(timeout or self.timeout)
                with closing(http1.send(sock, method, way.prefix + target, body, way.fields)) as response:
                    if response.status >= 400:
                        raise _api_error(response.status, _status_object(response.read()))
                    yield response
        except OSError as error:
            raise way.unreachable(error) from error
        except http1.ProtocolError as error:
            raise Unreachable(
                f"vcld at {self.path} broke off: {error}",
                cure="look at the daemon's log, then try again; what was asked may have happened",
            ) from error

    def _parse(self, data: bytes) -> Any:
        try:
            return json.loads(data)
        except ValueError as error:
            raise Unreachable(
                f"what {self.path} answered is not JSON: {data[:60]!r}",
                cure="is this vcld's socket? name the right one with --socket or VCL_SOCKET",
            ) from error

    def _expect(self, value: Any) -> Object:
        if isinstance(value, dict):
            return value
        raise Unreachable(
            f"what {self.path} answered is not an object",
            cure="is vcld as new as this program? see 'vcl version'",
        )


def is_not_found(error: VclError) -> bool:
    """Whether the daemon says that the object does not exist."""
    return isinstance(error, ApiError) and error.code == 404


def _status_object(data: bytes) -> Object:
    try:
        value = json.loads(data)
    except ValueError:
        return {"message": data[:200].decode("utf-8", "replace").strip()}
    return value if isinstance(value, dict) else {}


def _api_error(code: int, status: Object) -> ApiError:
    details = status.get("details") or {}
    message = str(status.get("message") or f"vcld answered {code}")
    if code == 404 and (lacks := re.match(NO_SUCH_CALL, message)):
        message, details = lacks[0], {"cure": "if that node's vcld is older than this vcl, upgrade it"}
    return ApiError(
        message,
        code=code,
        reason=str(status.get("reason") or ""),
        cure=str(details.get("cure") or ""),
        problems=tuple(str(problem) for problem in details.get("problems") or ()),
    )
