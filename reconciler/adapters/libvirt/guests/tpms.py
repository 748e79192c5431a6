"""What the TPMs of guests remember: libvirt has a directory for each domain, and swtpm a file in it.

Invariant: a file is complete under its name. Locks, and what swtpm keeps for a migration, are left out. What
is replaced stays as UID.replaced-TIME: it is the newer one when the store was put back, or when the host
went down before vcld had copied it.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from reconciler.resources.errors import ControllerUnavailable

_LASTING = ".permall"
_KEPT = timedelta(days=30)
"""By age, not by number: each start that fails leaves one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TpmFiles:
    """`root`: libvirt's own directory for them."""

    root: Path

    def read(self, uid: str) -> Mapping[str, bytes]:
        """By their paths in the domain's directory. Raises ControllerUnavailable."""
        place = self.root / uid
        try:
            # Not `glob`: it takes a directory that cannot be read for empty, and `write` would keep no copy.
            files = [file for version in _inside(place) for file in _inside(version)]
            return {str(f.relative_to(place)): f.read_bytes() for f in files if f.suffix == _LASTING}
        except OSError as error:
            raise _unusable(error) from error

    def write(self, uid: str, files: Mapping[str, bytes]) -> None:
        """In place of all that the domain has; libvirt gives them to swtpm's user. Raises
        ControllerUnavailable."""
        place, aside = self.root / uid, self.root / f".{uid}.new"
        try:
            shutil.rmtree(aside, ignore_errors=True)
            for name, content in files.items():
                (aside / name).parent.mkdir(mode=0o711, parents=True, exist_ok=True)
                with open(os.open(aside / name, os.O_CREAT | os.O_WRONLY, 0o600), "wb") as file:
                    file.write(content)
            if files and self.read(uid) not in ({}, files):
                _keep(place)
            shutil.rmtree(place, ignore_errors=True)
            if files:
                aside.rename(place)
        except OSError as error:
            raise _unusable(error) from error


def _inside(directory: Path) -> list[Path]:
    try:
        return sorted(directory.iterdir())
    except FileNotFoundError, NotADirectoryError:
        return []


def _keep(place: Path) -> None:
    now = datetime.now(UTC)
    oldest, newest = (place.with_suffix(f".replaced-{at:%Y%m%dT%H%M%S-%f}") for at in (now - _KEPT, now))
    place.rename(newest)
    for each in place.parent.glob(f"{place.name}.replaced-*"):
        if each < oldest:
            shutil.rmtree(each)


def _unusable(error: OSError) -> ControllerUnavailable:
    return ControllerUnavailable(
        f"what a TPM remembers cannot be kept: {error.filename}: {error.strerror}",
        cure="look at the space and the rights there",
    )
