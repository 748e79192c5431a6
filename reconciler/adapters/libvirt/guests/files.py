"""The files that belong to one VM on this node: console log, cloud-init image, UEFI variables.

Invariant: a file is complete under its name, or it is not there (written aside, synced, renamed).
"""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import tempfile
import xml.etree.ElementTree as ET
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from reconciler.adapters.host import selinux
from reconciler.adapters.host.files import is_there, sync_directory
from reconciler.adapters.libvirt.firmware import variables_size
from reconciler.domainxml.building.build import GuestPaths
from reconciler.domainxml.building.seed import SEED_LABEL
from reconciler.resources.domains import AttachedDisk, Definition
from reconciler.resources.errors import StartFailed
from reconciler.resources.virtualmachine import DiskFormat

LOG_LIMIT = 4 << 20
"""Bytes of console log after which it is cut; the newest quarter stays."""
_BLOCK = 512
_QCOW2 = b"QFI\xfb"
_RAW_SIZES = (128 << 10, 528 << 10, 64 << 20)
"""Of the UEFI variables that distributions ship for x86-64 (two) and ARM."""
_ISO_SECONDS = 30.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Files:
    """Below one directory. It is entered by QEMU's user, and lists nothing to it."""

    root: Path

    @property
    def logs(self) -> Path:
        """virtlogd writes them."""
        return self.root / "console"

    def paths(self, name: str) -> GuestPaths:
        """Where the VM's files are, or will be."""
        return GuestPaths(
            console_log=str(self.console_log(name)),
            seed_image=str(self.root / "seed" / f"{name}.iso"),
            nvram=str(self.root / "nvram" / f"{name}.fd"),
        )

    def variables(self, name: str) -> AttachedDisk | None:
        """The UEFI variables that the VM has here since an earlier start. Their name tells the format, not
        what is in them: the guest may have written that."""
        raw = Path(self.paths(name).nvram)
        for path in (raw, raw.with_suffix(".qcow2")):
            with contextlib.suppress(OSError):
                form = DiskFormat.QCOW2 if path != raw or _misnamed(path) else DiskFormat.RAW
                size = variables_size(path, form)
                return AttachedDisk(name="nvram", path=str(path), format=form, size=size)
        return None

    def named(self, variables: str, name: str) -> Path:
        """Where the VM of that name has variables such as these."""
        return Path(self.paths(name).nvram).with_suffix(Path(variables).suffix)

    def console_log(self, name: str) -> Path:
        return self.logs / f"{name}.log"

    def prepare(self, definition: Definition) -> None:
        """All that must be there before the domain starts. Raises StartFailed."""
        paths = self.paths(definition.name)
        try:
            self.make_directories(definition.document)
            self.trim_log(definition.name)
            if definition.variables:
                _copy_once(definition.variables, self.named(definition.variables, definition.name))
            if definition.seed:
                _make_seed(Path(paths.seed_image), definition.seed, definition.name)
        except OSError as error:
            raise StartFailed(
                f"cannot start {definition.name}: cannot write {error.filename}: {error.strerror}",
                reason="NoSpace" if error.errno in (28, 122) else "StateDirectory",
                cure=f"look at the space and the rights of {self.root}",
            ) from error

    def make_directories(self, document: str) -> None:
        """Those that the definition refers to, and that of the console logs. Raises OSError."""
        for directory in (self.root, *sorted({self.logs, *_parents(document, self.root)})):
            directory.mkdir(mode=0o711, parents=True, exist_ok=True)
            selinux.give_type(directory, selinux.LOGS if directory == self.logs else selinux.STATE)

    def put_seed(self, name: str, content: bytes) -> None:
        """The cloud-init image of a guest that comes from another node. Raises OSError."""
        image = Path(self.paths(name).seed_image)
        image.parent.mkdir(mode=0o711, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix=".seed-", dir=image.parent) as scratch:
            made = Path(scratch, "seed.iso")
            made.write_bytes(content)
            _publish(made, image)

    def trim_log(self, name: str) -> None:
        """Keep the log's newest part once it has grown too large. QEMU appends, so it goes on at the end."""
        with (
            contextlib.suppress(FileNotFoundError, PermissionError),
            self.console_log(name).open("r+b") as log,
        ):
            if os.fstat(log.fileno()).st_blocks * _BLOCK <= LOG_LIMIT:
                return
            log.seek(-LOG_LIMIT // 4, os.SEEK_END)
            newest = log.read(LOG_LIMIT // 4)
            log.truncate(0)
            log.seek(0)
            log.write(newest)

    def tail(self, name: str, limit: int) -> bytes:
        """The last `limit` bytes of the console log; empty when there is none. Raises OSError.

        virtlogd begins a new file every 2 MiB, and calls the one before it NAME.log.0.
        """
        log = self.console_log(name)
        newest = _end(log, limit)
        return _end(log.with_name(f"{log.name}.0"), limit - len(newest)) + newest


def _misnamed(variables: Path) -> bool:
    """Whether a .fd is a qcow2 file, as vcl named them once. A guest can write the beginning of one into its
    raw variables, but not change their length."""
    with variables.open("rb") as file:
        return file.read(4) == _QCOW2 and os.fstat(file.fileno()).st_size not in _RAW_SIZES


def _copy_once(origin: str, path: Path) -> None:
    if not is_there(path):
        aside = path.with_name(f".{path.name}")
        shutil.copy(origin, aside)
        with aside.open("rb") as file:
            os.fsync(file.fileno())
        aside.rename(path)
        sync_directory(path.parent)


def _end(log: Path, limit: int) -> bytes:
    try:
        with log.open("rb") as opened:
            size = opened.seek(0, os.SEEK_END)
            opened.seek(max(0, size - limit))
            return opened.read(limit)
    except FileNotFoundError:
        return b""


def _parents(document: str, root: Path) -> set[Path]:
    """Directories below `root` that the definition refers to."""
    paths = [text for element in ET.fromstring(document).iter() for text in _texts(element)]
    return {Path(path).parent for path in paths if path.startswith(f"{root}/")}


def _texts(element: ET.Element) -> list[str]:
    return [*element.attrib.values(), (element.text or "").strip()]


def _make_seed(image: Path, files: Mapping[str, str], name: str) -> None:
    command = _iso_maker()
    if command is None:
        raise StartFailed(
            f"cannot start {name}: no program makes the cloud-init image",
            reason="SeedToolMissing",
            cure="install xorriso (Debian, Ubuntu, Fedora), libisoburn (Arch; Gentoo: dev-libs/libisoburn), "
            "genisoimage or mkisofs",
        )
    image.parent.mkdir(mode=0o711, parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".seed-", dir=image.parent) as scratch:
        content, made = Path(scratch, "content"), Path(scratch, "seed.iso")
        content.mkdir()
        for file, text in sorted(files.items()):
            (content / file).write_text(text, "utf-8")
        arguments = ["-quiet", "-output", str(made), "-volid", SEED_LABEL, "-joliet", "-rock", str(content)]
        if problem := _complaint([*command, *arguments]):
            raise StartFailed(
                f"cannot start {name}: {command[0]} cannot make {image}: {problem}",
                reason="SeedFailed",
                cure=f"look at the space and the rights of {image.parent}",
            )
        _publish(made, image)


def _publish(made: Path, image: Path) -> None:
    made.chmod(0o600)
    with made.open("rb") as written:
        os.fsync(written.fileno())
    made.replace(image)


def _complaint(command: list[str]) -> str:
    """What the program complained about; empty when it succeeded."""
    try:
        done = subprocess.run(
            command, capture_output=True, errors="replace", timeout=_ISO_SECONDS, check=False
        )
    except subprocess.TimeoutExpired:
        return f"no end after {_ISO_SECONDS:.0f} s"
    if done.returncode == 0:
        return ""
    return (done.stderr.strip().splitlines() or [f"exit code {done.returncode}"])[-1]


def _iso_maker() -> list[str] | None:
    for program in ("genisoimage", "mkisofs", "xorrisofs"):
        if shutil.which(program):
            return [program]
    return ["xorriso", "-as", "mkisofs"] if shutil.which("xorriso") else None
