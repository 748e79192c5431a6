"""libvirt's errors in our words.

Invariant: only an answer of libvirtd counts as "refused". An error that the client library made up because
the connection broke says nothing about what libvirtd did, or will do (SAFETY rules 5 and 7).

Both can look the same: libvirtd is itself a client of virtlogd, virtlockd and others, and passes on what its
own library makes up when one of them is not there. What tells them apart is our connection. The library marks
it as closed before it makes up an error for a call (virnetclient.c: virNetClientMarkClose), so while it is
open, libvirtd has answered.
"""

from __future__ import annotations

import contextlib
import logging
import re
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import libvirt

from reconciler.resources.errors import (
    ControllerError,
    ControllerUnavailable,
    MigrationFailed,
    NotFound,
    StartFailed,
)

log = logging.getLogger(__name__)

_CONNECTION_DOMAINS = frozenset(
    (libvirt.VIR_FROM_RPC, libvirt.VIR_FROM_REMOTE, libvirt.VIR_FROM_POLKIT, libvirt.VIR_FROM_AUTH)
)
_CONNECTION_CODES = frozenset(
    (
        libvirt.VIR_ERR_NO_CONNECT,
        libvirt.VIR_ERR_INVALID_CONN,
        libvirt.VIR_ERR_RPC,
        libvirt.VIR_ERR_AUTH_FAILED,
    )
)
_asked = threading.local()
"""`alive`: whether the connection is open by which this thread calls libvirtd."""

_UNKNOWN_CODES = frozenset(
    (
        libvirt.VIR_ERR_OPERATION_TIMEOUT,
        libvirt.VIR_ERR_OPERATION_ABORTED,
        libvirt.VIR_ERR_RESOURCE_BUSY,
    )
)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Refusal:
    """A pattern in QEMU's or libvirt's message, and what it means to a person."""

    pattern: str
    reason: str
    cure: str


_REFUSALS = (
    _Refusal(
        pattern=r"failed to connect socket to '[^']*/virt[a-z]+-sock|client socket is closed",
        reason="LibvirtDaemonMissing",
        cure="start the daemon that libvirtd needs here and does not reach: systemctl enable --now "
        "virtlogd.socket (also virtlockd, virtsecretd, virtnetworkd), or rc-service virtlogd start",
    ),
    _Refusal(
        pattern=r"not supported by the connection driver: vir(Secret|Network)",
        reason="LibvirtDaemonMissing",
        cure="install that driver of libvirt: `vcl doctor` names it",
    ),
    _Refusal(
        pattern=r"Failed to get .* lock|is another process using the image|already in use by",
        reason="ImageInUse",
        cure="find who holds the image (fuser -v IMAGE, lsof IMAGE) and stop it",
    ),
    _Refusal(
        pattern=r"could not open (kernel|initrd) file|could not load (kernel|initrd)|kernel.*No such file",
        reason="BootFileMissing",
        cure="put the file of spec.boot on this node, or correct the path",
    ),
    _Refusal(
        pattern=r"cannot access storage file.*No such file|could not open '[^']*': No such file",
        reason="ImageMissing",
        cure="restore the image; vcl never makes an empty one in its place",
    ),
    _Refusal(
        pattern=r"size is not a multiple of request alignment",
        reason="ImageInvalid",
        cure="a raw file ends within a sector of the node's disk: write a slightly larger `size` in its disk",
    ),
    _Refusal(
        pattern=r"unknown driver '?rbd|does not accept value '?rbd|unknown protocol '?rbd",
        reason="RbdDriverMissing",
        cure="install QEMU's RBD driver: qemu-block-extra (Debian), qemu-block-rbd (Fedora, Arch), "
        "USE=rbd (Gentoo)",
    ),
    _Refusal(
        pattern=r"error connecting: |error opening pool|no secret with matching|error reading header from",
        reason="CephRefused",
        cure="look at the pool's rbd.qemuUser: its caps (ceph auth get client.NAME), its key, the monitors",
    ),
    _Refusal(
        pattern=r"cannot read image start for probe: Operation not permitted",
        reason="CephRefused",
        cure="give the pool's rbd.qemuUser caps for the pools of the image's data and of its parent too: "
        "`rbd info` names them",
    ),
    _Refusal(
        pattern=r"permission denied|operation not permitted",
        reason="PermissionDenied",
        cure="let QEMU's user (libvirt-qemu, qemu) read and write it, and enter every directory above it",
    ),
    _Refusal(
        pattern=r"network not found|network '[^']*' is not active|no network with matching",
        reason="NetworkMissing",
        cure="define and start the libvirt network on this node: virsh net-start NAME",
    ),
    _Refusal(
        pattern=r"cannot get interface MTU on|unable to add bridge|failed to add tap|bridge .*No such",
        reason="BridgeMissing",
        cure="make the bridge on this node (ip link add NAME type bridge; ip link set NAME up)",
    ),
    _Refusal(
        pattern=r"TPM version '[^']*' is not supported|unable to find 'swtpm",
        reason="TpmMissing",
        cure="install swtpm and its tools on this node (Debian, Fedora: swtpm swtpm-tools; Arch: swtpm; "
        "Gentoo: app-crypt/swtpm)",
    ),
    _Refusal(
        pattern=r"does not support machine type",
        reason="UnsupportedConfiguration",
        cure="write q35 or pc as the machine, in spec.machine or the domainXML, or a version that all nodes "
        "have (qemu-system-x86_64 -machine help)",
    ),
    _Refusal(
        pattern=r"not support video model 'qxl'|spice\w*'? .*not supported",
        reason="UnsupportedConfiguration",
        cure="install QEMU's SPICE: qemu-system-modules-spice (Debian 13, Ubuntu), USE=spice (Gentoo); or "
        "take it out of the domainXML",
    ),
    _Refusal(
        pattern=r"cannot allocate memory|cannot set up guest memory|out of memory",
        reason="InsufficientMemory",
        cure="free memory on this node or lower spec.memory",
    ),
    _Refusal(
        pattern=r"no space left on device",
        reason="NoSpace",
        cure="free space on this node's disk",
    ),
    _Refusal(
        pattern=r"image is not in|invalid (qcow2|image)|does not have the specified format|unknown protocol",
        reason="ImageInvalid",
        cure="look at the file: qemu-img info IMAGE",
    ),
    _Refusal(
        pattern=r"kvm is not available|access KVM|initialize kvm|virt type 'kvm'|domain type 'kvm'",
        reason="KVMUnavailable",
        cure="enable virtualisation in the firmware, or set controllers.libvirt.virtualization to qemu",
    ),
    _Refusal(
        pattern=r"address already in use|failed to find an available port|unable to .* port",
        reason="PortInUse",
        cure="free the port, or let libvirt choose one",
    ),
)
_NOT_MIGRATED = (
    (
        r"unable to connect to server|authentication failed",
        "libvirt on the target has to listen, and let this host in: `vcl doctor migration` there, and "
        "docs/migration.md#setting-it-up",
    ),
    (
        r"match specification: extra features: ht$",
        "QEMU 10 reports this feature otherwise than earlier ones: install a libvirt there that knows it, or "
        "restart the VM (vcl stop, vcl start)",
    ),
    (
        r"match specification|missing features",
        "the CPUs differ: restart the VM, with a cpu.model that all nodes have if it has one of its own",
    ),
    (
        r"load of migration failed|error while loading state|(unsupported|not support) machine type",
        "a guest that a newer QEMU has started may not go back to an older one: upgrade QEMU there first",
    ),
)
"""Why a target refuses a guest, and the cure."""
_NOISE = (
    re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z "),
    re.compile(r"qemu-system-\S+: "),
    re.compile(r"-(?:device|blockdev|drive|netdev|object|chardev) \{.*?\}: "),
    re.compile(
        r"^internal error: (?:process exited while connecting to|qemu unexpectedly closed the) monitor: "
    ),
    re.compile(r"^(?:internal error|unsupported configuration|operation failed): "),
)


def text(error: libvirt.libvirtError) -> str:
    """The message on one line, without time stamps and QEMU's own command line."""
    message = " ".join((error.get_error_message() or str(error)).split())
    for noise in _NOISE:
        message = noise.sub("", message)
    return message


@contextlib.contextmanager
def asking(alive: Callable[[], bool]) -> Iterator[None]:
    """Around calls of this thread by one connection, and the judging of their errors."""
    _asked.alive = alive
    try:
        yield
    finally:
        _asked.alive = None


def is_answer(error: libvirt.libvirtError) -> bool:
    """Whether libvirtd itself said this, so that the call is over. Outside of `asking`, what may be made up
    counts as that."""
    if (
        error.get_error_domain() not in _CONNECTION_DOMAINS
        and error.get_error_code() not in _CONNECTION_CODES
    ):
        return True
    if error.get_error_code() == libvirt.VIR_ERR_RPC:
        return False  # an answer that cannot be read leaves the connection open, and tells nothing
    alive: Callable[[], bool] | None = getattr(_asked, "alive", None)
    return alive is not None and alive()


def ignore(error: libvirt.libvirtError, doing: str) -> None:
    """For steps of a clean-up that may find the work done: kept for those who debug."""
    log.debug("libvirt: %s: %s", doing, text(error))


def is_missing(error: libvirt.libvirtError) -> bool:
    """Whether libvirtd said that there is no such domain."""
    return bool(error.get_error_code() == libvirt.VIR_ERR_NO_DOMAIN)


def translate(error: libvirt.libvirtError, *, what: str) -> ControllerError | NotFound:
    """Of any call but a creation. `what` says what was tried, for example "pause web1"."""
    if is_missing(error):
        return NotFound(f"cannot {what}: libvirt knows no such domain")
    return ControllerUnavailable(f"cannot {what}: {text(error)}")


def not_migrated(error: libvirt.libvirtError, *, name: str) -> MigrationFailed:
    """Of a migration that libvirtd has answered."""
    message = text(error)
    cures = (cure for pattern, cure in _NOT_MIGRATED if re.search(pattern, message, re.IGNORECASE))
    return MigrationFailed(f"cannot migrate {name}: {message}", cure=next(cures, ""))


def known(message: str, *, what: str) -> StartFailed | None:
    """With its reason and its cure, if the message is one of those that people meet."""
    for refusal in _REFUSALS:
        if re.search(refusal.pattern, message, re.IGNORECASE):
            return StartFailed(f"cannot {what}: {message}", reason=refusal.reason, cure=refusal.cure)
    return None


def refused(error: libvirt.libvirtError, *, name: str) -> StartFailed | ControllerUnavailable:
    """Of a creation that libvirtd has answered."""
    message = text(error)
    code = error.get_error_code()
    if code in _UNKNOWN_CODES:
        return ControllerUnavailable(f"cannot start {name}: {message}")
    if found := known(message, what=f"start {name}"):
        return found
    if code in (
        libvirt.VIR_ERR_CONFIG_UNSUPPORTED,
        libvirt.VIR_ERR_XML_ERROR,
        libvirt.VIR_ERR_XML_DETAIL,
        libvirt.VIR_ERR_XML_INVALID_SCHEMA,
        libvirt.VIR_ERR_INVALID_ARG,
    ):
        return StartFailed(
            f"cannot start {name}: {message}",
            reason="UnsupportedConfiguration",
            cure="correct the spec; `vcl describe` shows the definition that was refused",
        )
    return StartFailed(f"cannot start {name}: {message}", reason="StartFailed")
