"""vcl on a laptop: contexts, tokens and roles, against a real vcld that serves its API by HTTPS."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from reconciler.adapters.membership.trust.pki import make_ca

pytestmark = pytest.mark.slow


DEAD = 9
"""A port at which nobody listens."""
LISTENS = "0A"
"""The state in /proc/net/tcp."""


class Laptop:
    """A home directory and the vcl that is used there."""

    def __init__(self, home: Path) -> None:
        self.home = home
        kept = {key: value for key, value in os.environ.items() if not key.startswith(("VCL_", "XDG_"))}
        self.environment = {**kept, "HOME": str(home)}

    def vcl(self, *arguments: str, stdin: str = "", code: int = 0) -> str:
        """What it prints, all in one."""
        done = subprocess.run(
            [sys.executable, "-m", "vcl.main", *arguments],
            env=self.environment,
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=60,
            check=False,
        )
        assert done.returncode == code, done.stdout
        return done.stdout


@pytest.fixture
def laptop(tmp_path: Path) -> Laptop:
    (tmp_path / "home").mkdir()
    return Laptop(tmp_path / "home")


@pytest.fixture
def open_node(node: Any, tmp_path: Path) -> Any:
    """One that does."""
    node.open_api(tmp_path)
    node.start()
    node.until(lambda: "the API is at port" in node.log())
    return node


def ports_of(pid: int) -> list[str]:
    """Where the process listens by TCP."""
    mine = set()
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # closed meanwhile
            mine.add(os.readlink(link))
    tables = [Path("/proc/net", name).read_text().splitlines()[1:] for name in ("tcp", "tcp6")]
    rows = [line.split() for table in tables for line in table]
    return [row[1] for row in rows if row[3] == LISTENS and f"socket:[{row[9]}]" in mine]


def test_a_node_listens_to_nobody_outside_unless_it_is_told_to(node: Any, tmp_path: Path) -> None:
    node.start()
    assert ports_of(node.process.pid) == []
    node.end()
    node.open_api(tmp_path)
    node.start()
    node.until(lambda: len(ports_of(node.process.pid)) == 1)


def test_an_admin_works_from_elsewhere_as_on_a_node(open_node: Any, laptop: Laptop, tmp_path: Path) -> None:
    dead = f"https://127.0.0.1:{DEAD}"
    token = open_node.token("ann", "admin")
    made = ("config", "set-context", "home", "--server", f"{dead},{open_node.url}", "--ca", str(open_node.ca))
    laptop.vcl(*made, "--token-file", "-", stdin=token)
    config = laptop.home / ".config/vcl/config.yaml"
    assert config.stat().st_mode & 0o777 == 0o600
    assert "no such file" in laptop.vcl("get", "vms", "--socket", str(tmp_path / "none"), code=1)
    laptop.vcl("config", "use-context", "home")
    manifest = tmp_path / "web.yaml"
    manifest.write_text(
        "apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {name: web}\n"
        "spec: {cpu: {cores: 1}, memory: 64Mi, controller: dummy, terminationGracePeriodSeconds: 2}\n"
    )
    assert "virtualmachine/web created" in laptop.vcl("apply", "-f", str(manifest))
    laptop.vcl("wait", "vm/web", "--for=condition=Ready", "--timeout=30s")
    assert "Running" in laptop.vcl("get", "vms")
    assert "web login:" in laptop.vcl("console", "web", "--tail", "5")
    assert "login" in laptop.vcl("console", "web", "--linger=1s", stdin="\n")
    laptop.environment["VISUAL"] = "sed -i s/64Mi/32Mi/"
    assert "virtualmachine/web configured" in laptop.vcl("edit", "vm", "web")
    assert "ann@127.0.0.1" in laptop.vcl("history", "vm", "web")
    assert "virtualmachine/web stopped" in laptop.vcl("stop", "web", "--wait", "--timeout=30s")
    open_node.until(lambda: "ann@127.0.0.1: POST" in open_node.vcl("events", "vm", "web").stdout)
    assert "r1 INFO" in laptop.vcl("logs", "--tail", "5")
    assert open_node.end(signal.SIGTERM) == 0


def test_what_is_wrong_is_said_with_what_to_do(open_node: Any, laptop: Laptop, tmp_path: Path) -> None:
    token = open_node.token("bob", "viewer")
    own = ("config", "set-context", "home", "--ca", str(open_node.ca))
    laptop.vcl(*own, "--server", open_node.url, "--token-file", "-", stdin=token)
    laptop.environment["VCL_CONTEXT"] = "home"
    assert "r1" in laptop.vcl("get", "nodes")
    assert "this needs the role operator, and bob is viewer" in laptop.vcl("start", "web", code=1)
    assert "this needs the role admin" in laptop.vcl("user", "list", code=1)
    open_node.vcl("user", "token", "bob")
    assert "vcl user token NAME" in laptop.vcl("get", "vms", code=1)
    (tmp_path / "other").mkdir()
    make_ca(tmp_path / "other")
    laptop.vcl("config", "set-context", "home", "--ca", str(tmp_path / "other/ca.crt"))
    assert "copy /etc/vcl/ca.crt from a node" in laptop.vcl("get", "vms", code=1)
    laptop.vcl("config", "set-context", "home", "--server", f"https://127.0.0.1:{DEAD}")
    assert "'api: {}'" in laptop.vcl("get", "vms", code=1)
    assert "there is home" in laptop.vcl("--context", "work", "get", "vms", code=1)


def test_one_open_node_leads_to_all(three: Any, laptop: Laptop, tmp_path: Path) -> None:
    first, second, third = three
    first.open_api(tmp_path)
    for node in three:
        node.start()
    first.until(lambda: "the API is at port" in first.log())
    first.until(lambda: first.vcl("get", "nodes", "--no-headers").stdout.count("Ready") == 3)
    token = second.token("ann", "operator")
    own = ("config", "set-context", "home", "--server", first.url, "--ca", str(first.ca))
    laptop.vcl(*own, "--token-file", "-", stdin=token)
    laptop.environment["VCL_CONTEXT"] = "home"
    laptop.vcl("cordon", "r1", "r3")
    first.save("web")
    laptop.vcl("wait", "vm/web", "--for=condition=Ready", "--timeout=60s")
    assert "r2" in laptop.vcl("get", "vm", "web")
    assert "web login:" in laptop.vcl("console", "web", "--tail", "5")
    assert "login" in laptop.vcl("console", "web", "--linger=1s", stdin="\n")
    usage = laptop.vcl("top", "--once")
    assert "no way to it" not in usage
    assert third.vcl("user", "list").stdout.splitlines()[1].split()[:2] == ["ann", "operator"]
