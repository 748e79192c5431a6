"""A reserved port is the test's own, whether its server runs or not."""

import socket
from contextlib import ExitStack

import pytest

from reconciler.testing.tcp_ports import reserved_port

HERE = "127.0.0.1"


def test_no_port_is_handed_out_twice():
    """Linux draws from some 7,000: of 500 that are let go, about 17 come again."""
    with ExitStack() as held:
        assert len({held.enter_context(reserved_port()) for _ in range(500)}) == 500


def test_a_server_comes_and_goes_there_and_connections_are_refused_in_between(free_port):
    for _ in range(2):
        with socket.create_server((HERE, free_port)):
            socket.create_connection((HERE, free_port), timeout=10).close()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((HERE, free_port), timeout=10)
