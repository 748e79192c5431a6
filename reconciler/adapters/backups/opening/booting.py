"""Starts a backed up VM to see whether it comes up: a program for `python -m`, with a BootJob on its input;
its output is a line of JSON.

Nothing is restored: its disks are read from the backup, and what it writes goes into scratch files. It is on
no network, and it runs in a libvirt of its own, which the host's libvirtd and vcld know nothing of, so it can
never be taken for the VM itself.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys
import tempfile
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, cast
from uuid import uuid4

import libvirt
import libvirt_qemu

from reconciler.adapters.backups.opening.boot_guard import guarded
from reconciler.adapters.backups.opening.serving import BackedDisk, writable
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import Backup, RestoreError, read_key
from reconciler.adapters.libvirt.connection import eventloop
from reconciler.adapters.libvirt.firmware import find_uefi
from reconciler.adapters.libvirt.host import machine_types
from reconciler.domainxml.building.build import build
from reconciler.domainxml.host import GuestPaths, HostProfile, Virtualization
from reconciler.resources.backups import Booted, BootJob
from reconciler.resources.codec import decode, encode
from reconciler.resources.domains import AttachedDisk, StartRequest
from reconciler.resources.errors import BackupError, DoesNotBoot, VclError
from reconciler.resources.quantity import format_bytes
from reconciler.resources.virtualmachine import DiskFormat, Firmware, NicState, VirtualMachineSpec

_LOOK_SECONDS = 1.0
_MEMORY, _CORES = 2 << 30, 2
"""The most that it gets: it is to come up, not to work."""

_SPARE = 1 << 30
"""Bytes that stay free for the guests that do work."""

_NICE = 10

_CONFIG = 'stdio_handler = "file"\nsecurity_driver = "none"\nuser = "root"\ngroup = "root"\nnamespaces = []\n'
"""No virtlogd, and no profile for a QEMU that reads a socket of ours."""


def main() -> int:
    """0 when it has come up."""
    os.nice(_NICE)
    job = decode(BootJob, json.load(sys.stdin))
    try:
        said: Mapping[str, Any] = {"booted": encode(boot(job))}
    except (VclError, RestoreError) as error:
        said = {"error": error.message, "cure": error.cure, "kind": type(error).__name__}
    except libvirt.libvirtError as error:
        said = {"error": f"it cannot be started: {error}", "cure": "", "kind": "DoesNotBoot"}
    print(json.dumps(said))  # noqa: T201 - the daemon reads it
    return int("error" in said)


def boot(job: BootJob) -> Booted:
    """Start it, and wait for a sign of life. Raises DoesNotBoot, BackupError, RestoreError, libvirtError."""
    target = MountedTarget(Path(job.target.directory))
    backup = Backup(target, f"backups/{job.id}.vcl", read_key(job.target.key_file or ""))
    spec = decode(VirtualMachineSpec, json.loads(backup.head["manifest"])["spec"])
    if spec.domain_xml is not None:
        raise BackupError("it has a domain XML of its own, whose devices are not those of a test")
    memory = min(spec.memory, _MEMORY)
    if available() < memory + _SPARE:
        raise BackupError(
            f"{format_bytes(memory + _SPARE)} of free memory are needed for a test", cure="try it later"
        )
    with contextlib.ExitStack() as stack:
        scratch = Path(tempfile.mkdtemp(prefix="vcl-boot-", dir="/var/tmp"))
        stack.enter_context(guarded(scratch))
        complaints: list[str] = []
        disks = []
        for number, name in enumerate(disk["name"] for disk in backup.head["disks"]):
            path = scratch / f"{number}.qcow2"
            stack.enter_context(writable(BackedDisk(backup, name, target), path, complaints.append))
            disks.append(AttachedDisk(name=name, path=str(path), format=DiskFormat.QCOW2))
        connection = _own_libvirt(Path(job.state), scratch)
        stack.callback(connection.close)
        document = _document(connection, job, _small(spec, disks), tuple(disks), scratch)
        began = time.monotonic()
        domain = connection.createXML(document, 0)
        stack.callback(_end, domain)
        sign = _sign(domain, scratch / "console", job, began + job.patience)
        if not sign:
            why = f"; {complaints[0]}" if complaints else _last_line(scratch / "console")
            raise DoesNotBoot(f"there was no sign of life within {job.patience:g} s{why}")
        return Booted(seconds=time.monotonic() - began, sign=sign)


def available() -> int:
    """Bytes of memory that programs can get."""
    lines = Path("/proc/meminfo").read_text(encoding="ascii").splitlines()
    return next(int(line.split()[1]) << 10 for line in lines if line.startswith("MemAvailable:"))


def _small(spec: VirtualMachineSpec, disks: list[AttachedDisk]) -> VirtualMachineSpec:
    """With what the test has, and with its NICs unplugged."""
    there = {disk.name for disk in disks}
    return replace(
        spec,
        cpu=replace(spec.cpu, cores=min(spec.cpu.cores, _CORES), max_cores=None, model=None),
        memory=min(spec.memory, _MEMORY),
        max_memory=None,
        disks=tuple(disk for disk in spec.disks if disk.name in there),
        interfaces=tuple(
            replace(nic, bridge=None, network=None, state=NicState.DOWN) for nic in spec.interfaces
        ),
        cloud_init=None,
        firmware=Firmware.BIOS if spec.firmware is Firmware.BIOS else Firmware.UEFI,
        tpm=False,
    )


def _own_libvirt(state: Path, scratch: Path) -> libvirt.virConnect:
    """One inside this process, which keeps in `state` what it has learnt of QEMU."""
    (state / "etc").mkdir(parents=True, exist_ok=True, mode=0o700)
    (state / "etc" / "qemu.conf").write_text(_CONFIG, encoding="utf-8")
    root = scratch / "libvirt"
    root.symlink_to(state)  # the paths of its sockets may have 107 characters at most
    eventloop.ensure()
    return libvirt.open(f"qemu:///embed?root={root}")


def _document(
    connection: libvirt.virConnect,
    job: BootJob,
    spec: VirtualMachineSpec,
    disks: tuple[AttachedDisk, ...],
    scratch: Path,
) -> str:
    architecture, emulator, machines = machine_types(connection.getCapabilities())
    host = HostProfile(
        virtualization=cast(Virtualization, job.virtualization),
        architecture=architecture,
        machine_types=machines,
        emulator=emulator,
        uefi=find_uefi(),
    )
    paths = GuestPaths(
        console_log=str(scratch / "console"), seed_image=str(scratch / "seed"), nvram=str(scratch / "nvram")
    )
    request = StartRequest(
        name="boot-test", uid=str(uuid4()), cluster_uid="", node="", generation=0, spec=spec, disks=disks
    )
    return build(request, host, paths).document


def _sign(domain: libvirt.virDomain, console: Path, job: BootJob, deadline: float) -> str:
    """What says that it has come up; nothing if that does not come. Raises DoesNotBoot when it ends."""
    while time.monotonic() < deadline:
        if not domain.isActive():
            raise DoesNotBoot(f"it ended by itself{_last_line(console)}")
        with contextlib.suppress(OSError):
            if job.line in console.read_text(encoding="utf-8", errors="replace"):
                return f"its console says {job.line!r}"
        with contextlib.suppress(libvirt.libvirtError):  # the agent does not answer yet
            libvirt_qemu.qemuAgentCommand(domain, '{"execute": "guest-ping"}', 1, 0)
            return "its agent answers"
        time.sleep(_LOOK_SECONDS)
    return ""


def _last_line(console: Path) -> str:
    try:
        lines = console.read_text(encoding="utf-8", errors="replace").split("\n")
    except OSError:
        return ""
    said = next((line.strip() for line in reversed(lines) if line.strip()), "")
    return f"; the last that its console said: {said[:200]!r}" if said else ""


def _end(domain: libvirt.virDomain) -> None:
    with contextlib.suppress(libvirt.libvirtError):  # it has ended
        domain.destroy()


if __name__ == "__main__":
    sys.exit(main())
