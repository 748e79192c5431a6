"""`.vcl-stopped` in the manifest directory: the VMs that `vcl stop` has stopped, a name on each line."""

from __future__ import annotations

from collections.abc import Callable, Collection
from pathlib import Path

from reconciler.adapters.host.blocking import Workers
from reconciler.adapters.host.files import is_there, write_durably
from reconciler.planning.manifests.marker import MARKER_FILE
from reconciler.resources.encodings import decode
from reconciler.resources.errors import ManifestDirectoryError

NAME = ".vcl-stopped"
SECONDS = 10.0
_NOTE = (
    "# The VMs that `vcl stop` has stopped. vcl writes this file, and reads it when a cluster is built anew\n"
    "# from its manifests: these VMs stay off then. Keep it with the manifests.\n"
)


class StoppedFile:
    """In the manifest directory `root`."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._path = root / NAME
        self._workers = Workers("stopped-list")

    async def read(self) -> frozenset[str]:
        """See StoppedList."""
        return await self._call(self._read)

    async def write(self, names: Collection[str]) -> None:
        """See StoppedList."""
        await self._call(lambda: self._write(names))

    async def _call[T](self, work: Callable[[], T]) -> T:
        try:
            return await self._workers.call(work, timeout=SECONDS, about=self._path)
        except TimeoutError as error:
            raise ManifestDirectoryError(f"{self._path}: its file system does not answer") from error
        except OSError as error:
            raise ManifestDirectoryError(f"{self._path}: {error.strerror}") from error

    def _read(self) -> frozenset[str]:
        try:
            text, _ = decode(self._path.read_bytes())
        except FileNotFoundError:
            return frozenset()
        lines = (line.partition("#")[0].strip() for line in text.splitlines())
        return frozenset(line for line in lines if line)

    def _write(self, names: Collection[str]) -> None:
        if not is_there(self._root / MARKER_FILE):
            raise ManifestDirectoryError(f"{self._root} is not the manifest directory, or not mounted")
        text = _NOTE + "".join(f"{name}\n" for name in sorted(names))
        write_durably(self._path, text.encode(), mode=0o644)
