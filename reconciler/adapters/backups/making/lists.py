"""Writing the list of a backup: it grows in a temporary file of this host, and goes to the target when all
blocks are there. Its head comes last, with the sums, and stands first."""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Iterator, Sequence
from typing import IO, Any

from reconciler.adapters.backups.making.blocks import part
from reconciler.adapters.backups.vcl_restore import FORMAT, Backup, Files, Plain

_PART = 1 << 20
_AT_ONCE = 500_000
_BLOCK = re.compile(r"@([0-9a-f]{64})")


class ListWriter:
    """`name`: TIME-ID. To be closed."""

    def __init__(self, name: str, key: Plain) -> None:
        self._name = name
        self._key = key
        self._parts = 2 if key.id else 1
        self._text: list[str] = []
        self._length = 0
        self._file: IO[bytes] = tempfile.TemporaryFile(prefix="vcl-backup-")  # noqa: SIM115 # until `close`

    def begin(self, disk: str) -> None:
        """What follows is about this disk."""
        self._flush()
        self.add(f"disk {disk}\n")

    def add(self, text: str) -> None:
        """Whole lines."""
        self._text.append(text)
        self._length += len(text)
        if self._length >= _PART:
            self._flush()

    def finish(self, head: dict[str, Any]) -> Iterator[bytes]:
        """The whole file."""
        self._flush()
        self.add("end\n")
        self._flush()
        if self._key.id:
            cipher = {"cipher": "AES-256-GCM", "key": self._key.id}
            yield from self._head({"encryption": cipher}, 0, Plain())
        yield from self._head(head, 1 if self._key.id else 0, self._key)
        self._file.seek(0)
        while piece := self._file.read(_PART):
            yield piece

    def close(self) -> None:
        self._file.close()

    def _head(self, head: dict[str, Any], number: int, key: Plain) -> tuple[bytes, bytes]:
        text = f"{FORMAT}\n{json.dumps(head, indent=1, ensure_ascii=False)}\n"
        return part(text.encode(), f"{self._name} {number}", key)

    def _flush(self) -> None:
        if self._text:
            text = "".join(self._text).encode()
            self._file.writelines(part(text, f"{self._name} {self._parts}", self._key))
            self._parts += 1
            self._text, self._length = [], 0


def named(files: Files, file: str, key: Plain) -> Iterator[set[str]]:
    """The blocks that a list names, by and by. Raises what reading it does."""
    for _, _, _, text in Backup(files, file, key).parts():
        yield set(_BLOCK.findall(text))


def shares(files: Files) -> Sequence[str]:
    """The blocks in shares whose names fit into memory, by their first digits."""
    return "0123456789abcdef" if 256 * len(files.names("blocks/00")) > _AT_ONCE else ("",)
