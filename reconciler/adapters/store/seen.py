"""The most that this node has seen of its store, on disk beside it (SAFETY rule 3)."""

from __future__ import annotations

import json
import threading
from pathlib import Path

from reconciler.adapters.host.durable import save_text
from reconciler.planning.membership.store_memory import Seen
from reconciler.resources.codec import decode, encode
from reconciler.resources.errors import InvalidInput, VclError


class SeenFile:
    """`load` and `save`; a save is atomic, and survives a power cut."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._writing = threading.Lock()

    def load(self) -> Seen | None:
        """What was seen, None at the very first start. VclError when the file is damaged."""
        try:
            return decode(Seen, json.loads(self._path.read_text(encoding="utf-8")))
        except FileNotFoundError:
            return None
        except (OSError, ValueError, InvalidInput) as error:
            raise VclError(
                f"cannot read {self._path}: {error}",
                cure="if the store is the right one, remove that file and start again",
            ) from error

    def save(self, seen: Seen) -> None:
        """Remember. Raises VclError when the disk refuses."""
        with self._writing:  # the thread of a caller that was cancelled may still be at it
            save_text(self._path, json.dumps(encode(seen)))
