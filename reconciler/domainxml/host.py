"""What a definition needs to know of the node: values that an adapter reads once and passes in.

Nothing here is looked up by this package, so the same request on the same host gives the same bytes.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

Virtualization = Literal["kvm", "qemu"]
"""libvirt's domain types that vcl runs: hardware virtualisation, or QEMU's own emulation (TCG)."""


_ALSO = (("x86_64", "i686"), ("aarch64", "armv7l"))


@dataclass(frozen=True, slots=True, kw_only=True)
class UefiFirmware:
    """Absolute paths of the firmware code and of the template that a VM's own NVRAM starts as.

    `format` is that of both files: 'raw' or 'qcow2'; `size` that of the variables in bytes: the code looks
    for them at an address that follows from it.
    """

    loader: str
    nvram_template: str
    format: str = "raw"
    size: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class HostProfile:
    """The node. `machine_types`: alias -> canonical name ('q35' -> 'pc-q35-7.2'); canonical names stand
    for themselves, all or none. `emulator`: absolute path, empty to let libvirt choose. `uefi`, `secure_uefi`
    (with Secure Boot and its keys): what is installed, the best first.
    `processor`: the <cpu> of the most that a guest gets with KVM, empty without.
    """

    virtualization: Virtualization
    architecture: str = "x86_64"
    machine_types: Mapping[str, str] = field(default_factory=dict)
    emulator: str = ""
    uefi: tuple[UefiFirmware, ...] = ()
    secure_uefi: tuple[UefiFirmware, ...] = ()
    processor: str = ""

    def native(self, architecture: str) -> bool:
        """Whether the host's own processor runs such a guest; any other one is emulated."""
        return architecture == self.architecture or (self.architecture, architecture) in _ALSO

    def runs(self, architecture: str) -> Virtualization:
        """What a guest of that architecture gets here."""
        return self.virtualization if self.native(architecture) else "qemu"


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestPaths:
    """Where one VM's own files are (absolute paths, chosen by the adapter): the text that its console
    printed, its cloud-init image, its UEFI variables (NAME.fd, or NAME.qcow2 in that format)."""

    console_log: str
    seed_image: str
    nvram: str
