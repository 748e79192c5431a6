"""TCP ports for servers that are told where to listen, or that end and begin again."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def reserved_port() -> Iterator[int]:
    """A port that refuses connections, and that the kernel gives to nobody else until the block ends.

    It stays bound, since one that is closed may be the very next that is handed out. Linux lets a server
    with SO_REUSEADDR listen there all the same.
    """
    with socket.socket() as held:
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("", 0))
        yield held.getsockname()[1]
