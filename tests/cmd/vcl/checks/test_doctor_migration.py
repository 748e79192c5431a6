"""What `vcl doctor migration` tells a host without systemd to set, tried on a real libvirtd."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from vcl.checks.machine import Finding, Level, Machine
from vcl.checks.migration import findings
from vcl.host.node_config import NodeConfig

from tests.lab.cluster.processes import until

pytestmark = [pytest.mark.libvirt, pytest.mark.slow]
NOBODY = 65534
WITH_SASL = Path("/etc/sasl2/libvirt.conf").exists()


class Host:
    """Its libvirtd is that of a user without rights, on loopback, with libvirt's own test driver."""

    def __init__(self, root: Path, port: int) -> None:
        self.port = port
        self.machine = Machine(root=root)

    def doctor(self) -> Finding:
        migration = {"connect": f"test+tcp://127.0.0.1:{self.port}/default"}
        said = {"controllers": {"libvirt": {"migration": migration}}}
        return next(findings(self.machine, NodeConfig(path=Path("vcld.yaml"), said=said)))

    @contextlib.contextmanager
    def set_up_as(self, *told: Finding) -> Iterator[None]:
        settings = [line for each in told for line in re.findall(r"\b[a-z_]+ = [^\s,]+", each.cure)]
        settings += ['listen_addr = "127.0.0.1"', f'tcp_port = "{self.port}"', ""]
        user = NOBODY if os.geteuid() == 0 else None
        with tempfile.TemporaryDirectory() as home:
            Path(home, "libvirtd.conf").write_text("\n".join(settings))
            os.chown(home, user or -1, -1)
            env = dict.fromkeys(("HOME", "XDG_RUNTIME_DIR", "LIBVIRT_DRIVER_DIR"), home)
            command = ["libvirtd", "--listen", "--config", f"{home}/libvirtd.conf"]
            env["PATH"] = f"{os.environ['PATH']}:/usr/sbin"
            with subprocess.Popen(command, env=env, user=user, cwd=home) as daemon:
                try:
                    until(lambda: daemon.poll() is not None or self._listens(), 60.0, "libvirtd is up")
                    assert daemon.poll() is None, f"libvirtd does not start with {settings}"
                    yield
                finally:
                    daemon.kill()

    def _listens(self) -> bool:
        return not self.machine.dial("127.0.0.1", self.port)


def test_who_does_as_told_gets_a_libvirtd_that_starts_and_lets_the_others_in(
    tmp_path: Path, free_port: int
) -> None:
    host = Host(tmp_path, free_port)
    closed = host.doctor()
    with host.set_up_as(closed):
        locked = host.doctor()
    assert ("asks for a login" in locked.message) == WITH_SASL
    with host.set_up_as(closed, locked):
        assert host.doctor().level is Level.OK
