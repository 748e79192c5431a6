"""Storing blocks: named by what they hold, so that equal ones are stored once; compressed, and sealed if
there is a key."""

from __future__ import annotations

import threading
import zlib
from compression.zstd import CompressionParameter, compress

from reconciler.adapters.backups.vcl_restore import LEADER, MAGIC, Damaged, Plain, block_file, check_block
from reconciler.ports.backups import BackupTarget

LEVEL = 3
_MOST_NAMES = 100_000


def part(text: bytes | bytearray, place: str, key: Plain, level: int = LEVEL) -> tuple[bytes, bytes]:
    """What a file holds of these bytes: the frame that zstd skips, and theirs."""
    options: dict[int, int] = {
        CompressionParameter.compression_level: level,
        CompressionParameter.checksum_flag: 1,
    }
    body = key.seal(compress(text, options=options), place)
    return LEADER.pack(MAGIC, 8, len(body), zlib.crc32(body)), body


class BlockWriter:
    """For any number of threads. `wary`: a block that is there already is read, and replaced if it is bad."""

    def __init__(self, target: BackupTarget, key: Plain, *, wary: bool) -> None:
        self._target = target
        self._key = key
        self._wary = wary
        self._lock = threading.Lock()
        self.stored = 0
        """Bytes that it has written."""
        self.names: set[str] | None = set()
        """The blocks that it has found or written; None: too many to remember."""
        self.directories: set[str] = set()
        """Where they are."""

    def name(self, data: bytes | bytearray) -> str:
        """What the block with these bytes is called."""
        return self._key.name(data)

    def has(self, name: str) -> bool:
        """Whether there is such a block."""
        return self._target.find(block_file(name, self._key)) is not None

    def store(self, data: bytes | bytearray, name: str) -> str:
        """The name of the block with these bytes, which is there afterwards."""
        written = 0
        if not (self._is_whole(name) if self._wary else self.has(name)):
            parts = part(data, name, self._key)
            self._target.write(block_file(name, self._key), parts)
            written = sum(map(len, parts))
        with self._lock:
            self.stored += written
            self.directories.add(block_file(name, self._key).rpartition("/")[0])
            if self.names is not None:
                self.names.add(name)
                if len(self.names) > _MOST_NAMES:
                    self.names = None
        return name

    def _is_whole(self, name: str) -> bool:
        file = block_file(name, self._key)
        try:
            check_block(self._target.read(file), file, self._key)
        except FileNotFoundError, Damaged:
            return False
        return True
