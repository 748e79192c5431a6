"""The UEFI firmware that is installed on this machine."""

from __future__ import annotations

import contextlib
import json
import logging
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from reconciler.adapters.host.files import is_there
from reconciler.domainxml.host import UefiFirmware

log = logging.getLogger(__name__)

UEFI = (
    ("/usr/share/OVMF/OVMF_CODE_4M.fd", "/usr/share/OVMF/OVMF_VARS_4M.fd", "raw"),  # Debian, Ubuntu
    ("/usr/share/OVMF/OVMF_CODE.fd", "/usr/share/OVMF/OVMF_VARS.fd", "raw"),
    ("/usr/share/edk2/ovmf/OVMF_CODE.fd", "/usr/share/edk2/ovmf/OVMF_VARS.fd", "raw"),  # Fedora
    ("/usr/share/edk2/ovmf/OVMF_CODE_4M.qcow2", "/usr/share/edk2/ovmf/OVMF_VARS_4M.qcow2", "qcow2"),
    ("/usr/share/edk2/x64/OVMF_CODE.4m.fd", "/usr/share/edk2/x64/OVMF_VARS.4m.fd", "raw"),  # Arch
    ("/usr/share/edk2-ovmf/x64/OVMF_CODE.fd", "/usr/share/edk2-ovmf/x64/OVMF_VARS.fd", "raw"),
    ("/usr/share/edk2-ovmf/OVMF_CODE.fd", "/usr/share/edk2-ovmf/OVMF_VARS.fd", "raw"),  # Gentoo
    ("/usr/share/edk2/OvmfX64/OVMF_CODE_4M.qcow2", "/usr/share/edk2/OvmfX64/OVMF_VARS_4M.qcow2", "qcow2"),
    ("/usr/share/AAVMF/AAVMF_CODE.fd", "/usr/share/AAVMF/AAVMF_VARS.fd", "raw"),
)
"""Code and template of the variables, as distributions install them. New variables are made for the first
that is there. The order stays: older releases start every guest with that one, and if its variables have
another size, it writes into the middle of them."""

_DESCRIPTIONS = ("/usr/share/qemu/firmware", "/etc/qemu/firmware")
"""Where distributions and administrators describe firmware to QEMU (its docs/interop/firmware.json)."""


def find_uefi(known: Sequence[tuple[str, str, str]] = UEFI) -> tuple[UefiFirmware, ...]:
    """The known firmware (without secure boot) whose files are on this machine. The first is for new VMs."""
    return tuple(_installed(known))


def find_secure_uefi(architecture: str, described: Sequence[str] = _DESCRIPTIONS) -> tuple[UefiFirmware, ...]:
    """All that is described as having Secure Boot and its keys, the best first. A description of the
    administrator's replaces the distribution's of the same name."""
    paths = {path.name: path for place in described for path in Path(place).glob("*.json")}
    found = []
    for _, path in sorted(paths.items()):
        try:
            found += _secure(json.loads(path.read_bytes() or "{}"), architecture)
        except (OSError, ValueError, LookupError, TypeError, AttributeError) as error:
            log.warning("%s does not describe a firmware: %r", path, error)
    return tuple(_installed(found))


def variables_size(path: str | Path, form: str) -> int:
    """Bytes of a file with UEFI variables as the guest sees them. Raises OSError."""
    with open(path, "rb") as file:
        if form == "qcow2":
            return int.from_bytes(file.read(32)[24:], "big")
        return file.seek(0, os.SEEK_END)


def _installed(known: Iterable[tuple[str, str, str]]) -> Iterator[UefiFirmware]:
    for loader, template, form in known:
        if is_there(Path(loader)):
            with contextlib.suppress(OSError):
                size = variables_size(template, form)
                yield UefiFirmware(loader=loader, nvram_template=template, format=form, size=size)


def _secure(described: Mapping[str, Any], architecture: str) -> list[tuple[str, str, str]]:
    fits = any(target["architecture"] == architecture for target in described.get("targets", ()))
    if not fits or not {"secure-boot", "enrolled-keys"} <= set(described["features"]):
        return []
    mapping = described["mapping"]
    if mapping["device"] != "flash" or "nvram-template" not in mapping:
        return []
    code, variables = mapping["executable"], mapping["nvram-template"]
    if code["format"] != variables["format"]:
        return []
    return [(code["filename"], variables["filename"], code["format"])]
