"""How much is read: counted, held back to a limit, reported, and given up when somebody says so."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from reconciler.ports.backups import BackupSource, Progress
from reconciler.resources.errors import BackupStopped

_EVERY = 0.2


@dataclass(frozen=True, slots=True, kw_only=True)
class Effort:
    """`threads` that work at once (0: only the caller's own); `bandwidth`: bytes to read in a second at most,
    0 for no limit. `progress` is told a few times a second, on the caller's thread; `stop` ends it."""

    threads: int = 4
    bandwidth: float = 0.0
    progress: Callable[[Progress], None] = lambda progress: None
    stop: threading.Event = field(default_factory=threading.Event)


class Meter:
    """Of one backup or restore, for any number of threads. `total`: bytes of all disks."""

    def __init__(self, effort: Effort, total: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._effort = effort
        self._total = total
        self._clock = clock
        self._began = self._free = clock()
        self._done = 0
        self._told = float("-inf")
        self._lock = threading.Lock()
        self.count = 0
        """Bytes that were read."""

    def read(self, source: BackupSource, offset: int, length: int) -> bytes:
        """Read when its turn has come. Raises BackupStopped."""
        self.take(length)
        return source.read(offset, length)

    def take(self, length: int) -> None:
        """Wait until so many more bytes are within the limit. Raises BackupStopped."""
        now = self._clock()
        with self._lock:
            self.count += length
            turn = max(self._free, now)
            if self._effort.bandwidth:
                self._free = turn + length / self._effort.bandwidth
        if self._effort.stop.wait(turn - now) if turn > now else self._effort.stop.is_set():
            raise BackupStopped("it was given up by the one who asked for it")

    def reached(self, done: int) -> None:
        """So many bytes of the disks are dealt with, or more: the search for data is ahead of the reading."""
        now = self._clock()
        self._done = done = max(done, self._done)
        if now - self._told < _EVERY and done < self._total:
            return
        self._told = now
        rate = done / max(now - self._began, 1e-3)
        left = (self._total - done) / rate if rate else 0.0
        self._effort.progress(Progress(done=done, total=self._total, rate=rate, left=left))

    def guess(self, share: float) -> None:
        """This share of it all is dealt with, whose size nobody knows."""
        self._total = int(self.count / share)
        self.reached(self.count)
