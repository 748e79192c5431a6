"""Who can migrate guests to this host: as distributions ship it, libvirt listens to no other, and then it
takes a guest from anybody."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator
from importlib.resources import files
from urllib.parse import urlsplit

from reconciler.adapters.libvirt.connection.options import MigrationOptions
from vcl.checks.machine import Finding, Level, Machine
from vcl.checks.virtualization import is_split
from vcl.host.node_config import NodeConfig

HOOK = "/etc/libvirt/hooks/qemu.d/vcl"
_PORTS = {"tcp": 16509, "tls": 16514}
_LOGINS = ("/etc/libvirt/auth.conf", "/etc/libvirt/krb5.tab")
_MEMORY_PORTS = {"min": 49152, "max": 49215}


def findings(machine: Machine, config: NodeConfig) -> Iterator[Finding]:
    """Of a node that has libvirt."""
    controllers = config.said.get("controllers")
    if controllers is None or "libvirt" in controllers:
        yield from _listening(machine, config)
        yield from _memory_ports(machine)
        yield _hook(machine)


def _memory_ports(machine: Machine) -> Iterator[Finding]:
    """libvirt chooses a free port, and then the arriving QEMU connects to Ceph before it listens. When the
    kernel gives it that very port for it, QEMU listens for IPv6 alone, without a word."""
    drawn = (machine.text("/proc/sys/net/ipv4/ip_local_port_range") or "").split()
    if not drawn:
        return
    conf = machine.text("/etc/libvirt/qemu.conf") or ""
    ends = _MEMORY_PORTS | dict(re.findall(r"^\s*migration_port_(min|max)\s*=\s*(\d+)", conf, re.MULTILINE))
    ports = f"{ends['min']}-{ends['max']}"
    reserved = (machine.text("/proc/sys/net/ipv4/ip_local_reserved_ports") or "").replace(",", " ").split()
    if _among(ports) & _among("-".join(drawn)) <= _among(*reserved):
        message = f"no outgoing connection takes the ports {ports}, at which guests arrive"
        yield Finding(check="migration", level=Level.OK, message=message)
    else:
        yield Finding(
            check="migration",
            level=Level.WARN,
            message=f"outgoing connections may take the ports {ports}, at which guests arrive: now and then "
            'a migration to this host fails with "Connection refused", and a drain restarts that guest',
            cure=f"echo net.ipv4.ip_local_reserved_ports={','.join([*reserved, ports])} "
            "> /etc/sysctl.d/60-vcl-ports.conf && sysctl --system",
        )


def _among(*spans: str) -> set[int]:
    """The ports of spans such as `80` and `49152-49215`."""
    ends = [span.split("-") for span in spans]
    return {port for each in ends for port in range(int(each[0]), int(each[-1]) + 1)}


def _hook(machine: Machine) -> Finding:
    """It is the host's owner who installs it, since it takes `virsh migrate` away."""
    if machine.access(HOOK, os.X_OK):
        message = "libvirt's hook lets only vcl start and migrate its guests"
    elif machine.exists(HOOK):
        message = f"{HOOK} is switched off, as it is not executable: `virsh` may migrate vcl's guests"
    else:
        shipped = shlex.quote(str(files("reconciler.adapters.libvirt") / "hook.sh"))
        return Finding(
            check="libvirt-hook",
            level=Level.WARN,
            message="`virsh migrate` can bring a guest from a fenced host to this one, where it writes to "
            "its disks beside its successor (docs/migration.md#only-by-vcl)",
            cure=f"install -D {shipped} {HOOK} && pkill -HUP -x 'libvirtd|virtqemud'",
        )
    return Finding(check="libvirt-hook", level=Level.OK, message=message)


def _listening(machine: Machine, config: NodeConfig) -> Iterator[Finding]:
    """libvirt answers where this node tells the others to connect. A way such as ssh is not tried."""
    said = config.value("controllers", "libvirt", "migration")
    said = said if isinstance(said, dict) else {}
    options = MigrationOptions(connect=str(said.get("connect") or ""), tls=bool(said.get("tls")))
    uri = options.reached_at(str(config.value("address"))).connect
    try:
        parts = urlsplit(uri)
        host, port = parts.hostname, parts.port
    except ValueError as error:
        cure = f"correct controllers.libvirt.migration.connect in {machine.config}"
        yield Finding(check="migration", level=Level.WARN, message=f"{uri} is no URI: {error}", cure=cure)
        return
    way = parts.scheme.partition("+")[2] or "tls"
    if way not in _PORTS or not host:
        return
    if problem := machine.dial(host, port or _PORTS[way]):
        yield Finding(
            check="migration",
            level=Level.WARN,
            message=f"libvirt does not answer at {uri} ({problem}): no guest can migrate to this host, and a "
            "drain restarts them instead",
            cure=f"choose who may connect (docs/migration.md#setting-it-up), then {_opening(machine, way)}",
        )
    elif way == "tcp" and _wants_a_login(machine, uri):
        yield Finding(
            check="migration",
            level=Level.WARN,
            message=f"libvirt asks for a login at {uri}, and none is set up: no guest can migrate here",
            cure="use TLS (docs/migration.md#with-tls); or, on a network that is the hosts' alone, set "
            f'auth_tcp = "none" in /etc/libvirt/{_daemon(machine)}.conf and restart it: whoever reaches the '
            "port is root then",
        )
    else:
        yield Finding(check="migration", level=Level.OK, message=f"libvirt listens for migrations at {uri}")


def _wants_a_login(machine: Machine, uri: str) -> bool:
    """It does by default where it is built with SASL. A login that is set up is libvirtd's, and not tried."""
    told = None if machine.first(*_LOGINS) else machine.run(["virsh", "-c", uri, "uri"])
    return told is not None and "authentication failed" in told.text


def _daemon(machine: Machine) -> str:
    return "virtproxyd" if machine.systemd and is_split(machine) else "libvirtd"


def _opening(machine: Machine, way: str) -> str:
    if not machine.systemd:
        # It listens for TLS unless told otherwise, and does not start without certificates then.
        ways = "listen_tcp = 1 and listen_tls = 0" if way == "tcp" else "listen_tls = 1"
        return (
            f'set {ways} in /etc/libvirt/libvirtd.conf and LIBVIRTD_OPTS="--listen" in '
            "/etc/conf.d/libvirtd; rc-service libvirtd restart"
        )
    daemon = _daemon(machine)
    return f"systemctl stop {daemon}; systemctl enable --now {daemon}-{way}.socket; systemctl start {daemon}"
