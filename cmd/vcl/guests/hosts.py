"""Which node of the cluster a libvirt URI leads to: only its own vcld can take over what runs there."""

from __future__ import annotations

import socket
from collections.abc import Mapping
from urllib.parse import urlsplit

from reconciler.resources.kinds import Kind, info_for
from vcl.api.client import Client, Object


class Hosts:
    """Asks for the nodes once, and only when there is a host to look for."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._nodes: Mapping[str, str] | None = None

    def node_of(self, uri: str) -> str:
        """By the URI's host, which may be a node's name, its address or what resolves to that; empty when it
        is none of them."""
        host = urlsplit(uri).hostname
        if not host:
            return ""
        if self._nodes is None:
            items = self._client.objects(info_for(Kind.NODE)).get("items") or []
            self._nodes = {called: str(item["metadata"]["name"]) for item in items for called in _calls(item)}
        return next((self._nodes[each] for each in (host, *_resolved(host)) if each in self._nodes), "")


def _calls(node: Object) -> list[str]:
    """What a URI may call it; host names in URIs are lower case."""
    address = str((node.get("status") or {}).get("address") or (node.get("spec") or {}).get("address") or "")
    return [str(node["metadata"]["name"]).lower(), *(_resolved(address) if address else ())]


def _resolved(host: str) -> list[str]:
    """Its addresses; none when it has none."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:
        return []
    return [str(address[0]) for *_, address in found]
