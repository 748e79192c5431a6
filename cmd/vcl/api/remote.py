"""By HTTPS, to the first of a context's servers that answers; the others are asked by way of it."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Sequence
from urllib.parse import quote, urlsplit

from reconciler.resources.errors import InvalidInput
from vcl.api.contexts import Context
from vcl.api.ways import Unreachable

PORT = 9418
PATIENCE = 1.0
"""Seconds to wait for a server while there is another one: a host that is off says nothing for minutes."""
GREETING = 5.0
"""Seconds for TLS, likewise: a daemon that hangs says nothing either."""


class Https:
    """`servers`: the one that answered last comes first, for all that share the list."""

    remote: bool = True

    def __init__(self, context: Context, servers: list[str] | None = None, node: str = "") -> None:
        self._context = context
        self._servers = servers if servers is not None else [_whole(each) for each in context.servers]
        self.prefix = f"/nodes/{quote(node, safe='')}" if node else ""
        self.fields: Sequence[str] = (f"Authorization: Bearer {context.token}",)
        self.tls = _tls(context)

    @property
    def where(self) -> str:
        return self._servers[0] + self.prefix

    def connect(self, timeout: float) -> ssl.SSLSocket:
        failed: list[OSError] = []
        for server in tuple(self._servers):
            last = len(failed) == len(self._servers) - 1
            try:
                sock = self._greet(server, timeout if last else min(timeout, PATIENCE), timeout)
            except OSError as error:
                failed.append(error)
                continue
            self._servers.remove(server)
            self._servers.insert(0, server)
            return sock
        # Who answers and proves to be nobody is told of before who does not answer.
        raise min(failed, key=lambda error: not isinstance(error, ssl.SSLError))

    def at(self, node: str) -> Https:
        return Https(self._context, self._servers, node)

    def unreachable(self, error: OSError) -> Unreachable:
        name = self._context.name
        again = f"vcl config set-context {name}"
        if isinstance(error, ssl.SSLCertVerificationError):
            why = error.verify_message.rstrip(".")
            cure = f"copy /etc/vcl/ca.crt from a node, and run '{again} --ca ca.crt'"
            if "match" in why:
                cure = f"name the nodes as the cluster does: '{again} --server https://NODE:{PORT}'"
            return Unreachable(f"{self.where} does not prove to be a node of '{name}': {why}", cure=cure)
        servers = ", ".join(self._servers)
        why = "no answer in time" if isinstance(error, TimeoutError) else error.strerror or str(error)
        return Unreachable(
            f"cannot reach context '{name}' at {servers}: {why}",
            cure="is 'api: {}' in a node's vcld.yaml, and its port open to you?",
        )

    def _greet(self, server: str, patience: float, timeout: float) -> ssl.SSLSocket:
        host, port = address_of(server)
        sock = socket.create_connection((host, port), patience)
        try:
            sock.settimeout(min(timeout, GREETING))
            return self.tls.wrap_socket(sock, server_hostname=host)
        except BaseException:
            sock.close()
            raise


def address_of(server: str) -> tuple[str, int]:
    """Host and port of https://HOST[:PORT]. Raises InvalidInput."""
    cure = f"write it like https://r1:{PORT}"
    try:
        parts = urlsplit(server)
        host, port = parts.hostname, parts.port or PORT
    except ValueError as error:
        raise InvalidInput(f"'{server}' is no server: {error}", cure=cure) from error
    if parts.scheme != "https" or not host or parts.path.strip("/") or parts.username or parts.query:
        raise InvalidInput(f"'{server}' is no server", cure=cure)
    return host, port


def _whole(server: str) -> str:
    """With its port, also for those who would take another one by default."""
    host, port = address_of(server)
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def _tls(context: Context) -> ssl.SSLContext:
    """Trusts the cluster's own authority alone, if the context has one, else those of this machine."""
    ca = context.ca.encode("ascii", "replace").decode()  # ssl takes no other letters, not even in comments
    try:
        return ssl.create_default_context(cadata=ca or None)
    except ssl.SSLError as error:
        raise InvalidInput(
            f"the CA certificate of context '{context.name}' cannot be read",
            cure=f"give it /etc/vcl/ca.crt of a node: 'vcl config set-context {context.name} --ca ca.crt'",
        ) from error
