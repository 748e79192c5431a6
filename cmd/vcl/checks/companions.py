"""Checks of what QEMU and libvirt need beside them, which distributions have in packages and services of
their own: without it a VM fails, and only when it starts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from math import ceil

from vcl.checks.machine import Daemon, Finding, Level, Machine
from vcl.checks.virtualization import LIBVIRT_URI

SOCKETS = "/run/libvirt"
_WITHOUT = re.compile(r"^\s*stdio_handler\s*=\s*['\"]file['\"]", re.MULTILINE)
_USUAL_WORKERS = {"min_workers": 5, "max_workers": 20}
_SPARE_WORKERS = 5


def virtlogd(machine: Machine, vcld: Daemon) -> Iterator[Finding]:
    """The daemon that writes the console logs runs, or can be started, where libvirt does."""
    runs = machine.first(f"{SOCKETS}/libvirt-sock", f"{SOCKETS}/virtqemud-sock")
    if runs is None or _WITHOUT.search(machine.text("/etc/libvirt/qemu.conf") or ""):
        return
    if machine.exists(f"{SOCKETS}/virtlogd-sock"):
        yield Finding(check="virtlogd", level=Level.OK, message="virtlogd writes the guests' console logs")
        return
    yield Finding(
        check="virtlogd",
        level=Level.FAIL,
        message="virtlogd does not run, and libvirt starts no guest without it",
        cure=_starting(machine, "virtlogd"),
    )


def libvirt_language(machine: Machine, vcld: Daemon) -> Iterator[Finding]:
    """libvirt speaks English: vcl knows why a start failed by the words of the error."""
    asked = "vcl-doctor"  # no such type: it refuses, and names it
    told = machine.run(["virsh", "-c", LIBVIRT_URI, "domcapabilities", "--virttype", asked])
    if told is None or asked not in told.text:
        return
    if "invalid argument" in told.text:
        yield Finding(check="libvirt-language", level=Level.OK, message="libvirt answers in English")
        return
    daemon = _qemu_daemon(machine)
    unreadable = "\ufffd" in told.text
    harm = "not in UTF-8: no VM will start" if unreadable else "failed starts are told without their cure"
    how = (
        f"`systemctl edit {daemon}`, and add Environment=LC_ALL=C.UTF-8 LANGUAGE=C below [Service]"
        if machine.systemd
        else f"add `export LC_ALL=C.UTF-8 LANGUAGE=C` to /etc/conf.d/{daemon}"
    )
    yield Finding(
        check="libvirt-language",
        level=Level.FAIL if unreadable else Level.WARN,
        message=f"{daemon} answers in the language of this host, and {harm}",
        cure=f"{how}; then restart {daemon}, guests run on",
    )


def libvirt_drivers(machine: Machine, vcld: Daemon) -> Iterator[Finding]:
    """libvirt keeps keys and has networks, if they are used: each may be a package or a daemon apart."""
    nics = (nic for vm in vcld.vms for nic in (vm.get("spec") or {}).get("interfaces") or ())
    for driver, verb, used, what in (
        ("secret", "secret-list", _uses_ceph(vcld), "disks in Ceph"),
        ("network", "net-list", any(nic.get("network") for nic in nics), "a libvirt network"),
    ):
        told = machine.run(["virsh", "--readonly", "-c", LIBVIRT_URI, verb]) if used else None
        check, daemon = f"libvirt-{driver}", f"virt{driver}d"
        if told is None:
            continue
        if told.code == 0:
            yield Finding(check=check, level=Level.OK, message=f"libvirt has its {driver} driver")
        elif f"{daemon}-sock" in told.text:
            message = f"{daemon} does not run; VMs with {what} will not start"
            yield Finding(check=check, level=Level.FAIL, message=message, cure=_starting(machine, daemon))
        elif "not supported" in told.text:
            yield Finding(
                check=check,
                level=Level.FAIL,
                message=f"libvirt lacks its {driver} driver; VMs with {what} will not start",
                cure=f"install libvirt-daemon-driver-{driver} (Debian, Fedora), or set "
                'USE="libvirtd virt-network" for app-emulation/libvirt (Gentoo); then restart libvirtd',
            )


def libvirt_workers(machine: Machine, vcld: Daemon) -> Iterator[Finding]:
    """libvirt can pause all guests at once. On a host that is cut off from its storage each pause takes one
    of its threads until that is back. Only those count that it has beforehand: all, where vcld can have them
    started by virt-admin."""
    daemon = _qemu_daemon(machine)
    path = f"/etc/libvirt/{daemon}.conf"
    settings = machine.text(path)
    if len(vcld.nodes) < 2 or settings is None:
        return
    admin = machine.first(f"{SOCKETS}/virtqemud-admin-sock", f"{SOCKETS}/libvirt-admin-sock")
    key = "max_workers" if admin and machine.which("virt-admin") else "min_workers"
    said = re.search(rf"^\s*{key}\s*=\s*(\d+)", settings, re.MULTILINE)
    workers = int(said[1]) if said else _USUAL_WORKERS[key]
    here = sum((vm.get("status") or {}).get("node") == vcld.version.get("node") for vm in vcld.vms)
    guests = max(here, ceil(len(vcld.vms) / (len(vcld.nodes) - 1)))  # with its share of a lost node's
    if guests + _SPARE_WORKERS <= workers:
        yield Finding(check="libvirt-workers", level=Level.OK, message="libvirt can pause all guests at once")
        return
    wanted = 2 * guests + _USUAL_WORKERS["max_workers"]
    lines = " and ".join(f"{each} = {wanted}" for each in sorted({key, "max_workers"}))
    yield Finding(
        check="libvirt-workers",
        level=Level.WARN,
        message=f"libvirt has {workers} threads, and {guests} guests may run here: if this host is cut off, "
        "some may not be paused, and run on without their disks beside their successors",
        cure=f"set {lines} in {path} and restart {daemon}; guests run on",
    )


def ceph_driver(machine: Machine, vcld: Daemon) -> Iterator[Finding]:
    """QEMU has its driver for RBD, if there is a pool in Ceph."""
    if not _uses_ceph(vcld):
        return
    told = machine.run(["qemu-img", "info", 'json:{"driver":"rbd"}'])  # names no image, so Ceph is not asked
    if told is None:
        return
    if "Unknown driver" not in told.text:
        yield Finding(check="qemu-rbd", level=Level.OK, message="QEMU has its driver for Ceph's images")
        return
    yield Finding(
        check="qemu-rbd",
        level=Level.FAIL,
        message="QEMU lacks its driver for Ceph's images; VMs with disks there will not start",
        cure="install qemu-block-extra (Debian), qemu-block-rbd (Fedora, Arch), or set USE=rbd for "
        "app-emulation/qemu (Gentoo)",
    )


def tpm_emulator(machine: Machine, vcld: Daemon) -> Iterator[Finding]:
    """swtpm is there, if a VM asks for a TPM: each may come to this node."""
    asking = sorted(str(vm["metadata"]["name"]) for vm in vcld.vms if (vm.get("spec") or {}).get("tpm"))
    if not asking:
        return
    if machine.which("swtpm"):
        yield Finding(check="tpm", level=Level.OK, message="swtpm gives VMs a TPM")
        return
    yield Finding(
        check="tpm",
        level=Level.WARN,
        message=f"swtpm is not installed; VMs with tpm: true will not start here: {', '.join(asking)}",
        cure="install swtpm and swtpm-tools (Debian, Fedora), swtpm (Arch), app-crypt/swtpm (Gentoo)",
    )


def _qemu_daemon(machine: Machine) -> str:
    return "virtqemud" if machine.exists(f"{SOCKETS}/virtqemud-sock") else "libvirtd"


def _uses_ceph(vcld: Daemon) -> bool:
    return any((pool.get("spec") or {}).get("rbd") for pool in vcld.pools)


def _starting(machine: Machine, daemon: str) -> str:
    if machine.systemd:
        return f"systemctl enable --now {daemon}.socket"
    return f"rc-service {daemon} start; rc-update add {daemon} default"
