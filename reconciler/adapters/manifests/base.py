"""What the node remembers of its manifest directory, in one JSON file of its state directory.

Not in the store: every file would have a key there for each node, in the memory of all of them.
"""

from __future__ import annotations

import json
import logging
from pathlib import Path

from reconciler.adapters.host.blocking import Workers
from reconciler.adapters.host.files import write_durably
from reconciler.resources.codec import decode, encode
from reconciler.resources.errors import InvalidInput, ManifestDirectoryError
from reconciler.resources.scans import Base

log = logging.getLogger(__name__)


class BaseFile:
    """Losing it costs nothing but caution: files that are missing then are not taken for deleted."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._workers = Workers("manifest-base")

    async def load(self) -> Base:
        """What was saved last, or an empty Base."""
        return await self._workers.call(self._load, timeout=None, about=self._path)

    async def save(self, base: Base) -> None:
        """Replace it durably."""
        data = json.dumps(encode(base), sort_keys=True, indent=0).encode()
        try:
            await self._workers.call(
                lambda: write_durably(self._path, data, mode=0o600), timeout=None, about=self._path
            )
        except OSError as error:
            raise ManifestDirectoryError(
                f"{self._path} cannot be written: {error.strerror}", cure="free space or repair its rights"
            ) from error

    def _load(self) -> Base:
        try:
            return decode(Base, json.loads(self._path.read_bytes()))
        except FileNotFoundError:
            return Base()
        except (OSError, ValueError, InvalidInput) as error:
            log.error("%s cannot be read and is started anew: %s", self._path, error)
            return Base()
