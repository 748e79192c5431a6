"""What the manifest loop knows of the past of its files: it keeps the texts that are replaced, and tells an
old copy that came back from an edit.

The invariant: no write of the loop takes a text out of the store without leaving it in the history.
"""

from __future__ import annotations

import logging
import shlex
from collections.abc import Mapping

from reconciler.loops.store.views import Views
from reconciler.planning.manifests.merging import Merge
from reconciler.planning.manifests.past.age import Rewound, Written, newer_files, note_times, old_copies
from reconciler.planning.manifests.past.texts import Replacer, with_texts
from reconciler.planning.manifests.values import StoredFile, StoreView, Write
from reconciler.ports.clock import Clock
from reconciler.resources import keys
from reconciler.resources.scans import Scan
from reconciler.resources.texts import Kept, can_be_kept, read

log = logging.getLogger(__name__)

REWOUND_SECONDS = 10.0
"""For so long after older copies were seen, what goes missing belongs to the same act: rsync and tar take
their time."""


class PastTexts:
    """The store's history of manifest files, as one node's loop uses it."""

    def __init__(self, views: Views, clock: Clock, node: str) -> None:
        self._cache = views.cache
        self._clock = clock
        self._node = node
        self._authors: dict[str, tuple[str | None, str]] = {}
        self._times: dict[str, Written] = {}
        self._rewound_until = 0.0

    def credit(self, path: str, digest: str | None, by: str) -> None:
        """A command makes the file hold this (None: removes it): it is an edit whatever the file's time says,
        and `by` (empty: nobody knows who) is named in the history."""
        self._authors[path] = (digest, by)

    def keeping(self, write: Write) -> Write:
        """The write, which also keeps every text that it replaces."""
        touched = [key for key in sorted({*write.puts, *write.deletes}) if key.startswith(keys.MANIFESTS)]
        before = {key: item for key in touched if (item := self._cache.get(key)) is not None}
        if not before:
            return write
        for key in before:
            if not can_be_kept(keys.manifest_path(key)):
                log.warning("manifests: %s has no history: its path is too long", keys.manifest_path(key))
        replacer = Replacer(node=self._node, time=self._clock.wall(), by=self._by)
        return with_texts(write, before, self._cache.prefix(keys.TEXTS), replacer)

    def committed(self, write: Write) -> None:
        """The store has it: whoever saves these files from now on is somebody else."""
        for key in (*write.puts, *write.deletes):
            if key.startswith(keys.MANIFESTS):
                self._authors.pop(keys.manifest_path(key), None)

    def of(self, path: str) -> tuple[Kept, ...]:
        """What the file held before, the latest first."""
        return read(self._cache.prefix(keys.texts(path))) if can_be_kept(path) else ()

    def all(self) -> tuple[Kept, ...]:
        """What all files held before, the latest first."""
        return read(self._cache.prefix(keys.TEXTS))

    def rewound(
        self, scan: Scan, stored: Mapping[str, StoredFile], asked: frozenset[str], older: StoreView | None
    ) -> Rewound:
        """What speaks for an older state of the directory, or of the store, if that may be an `older` one.
        `asked`: files that a person removed by name."""
        self._times = note_times(self._times, scan.files, stored)
        other = [
            file
            for file in scan.files
            if file.modified
            and (there := stored.get(file.path)) is not None
            and there.digest != file.digest
            and self._authors.get(file.path, ("",))[0] != file.digest
        ]
        past = {file.path: self.of(file.path) for file in other}
        return Rewound(
            copies=old_copies(other, stored, self._times, past),
            lately=self._clock.monotonic() < self._rewound_until,
            asked=asked,
            newer=newer_files(other, older, past) if older is not None else frozenset(),
        )

    def noticed(self, merged: Merge) -> None:
        """Remember that older copies were there, and say what comes back with them."""
        if merged.copies:
            self._rewound_until = self._clock.monotonic() + REWOUND_SECONDS
        steps = {step.path for step in merged.steps}
        for path in sorted(merged.returning & steps):
            log.warning(
                "manifests: %s went missing when older copies of other files appeared, so it counts as "
                "overwritten and not as deleted, and is written again; `vcl delete` deletes",
                path,
            )

    def _by(self, path: str, digest: str | None) -> str:
        known = self._authors.get(path)
        return known[1] if known is not None and known[0] == digest else ""


def explained(copy: Kept, kept: str) -> str:
    """What people are told of an older copy. `kept`: where its bytes are."""
    return (
        f"{copy.path} is an older copy: the cluster had this text until {copy.said.time}, and the file was "
        f"last written before that. The newer text stays, and the copy is in {kept}. If you want the old "
        f"text back: vcl history {shlex.quote(copy.path)} --restore {copy.number}, or save it anew"
    )
