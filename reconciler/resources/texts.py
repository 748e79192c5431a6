"""What a manifest file held before: the records under `text/` of the store.

A record is a line of JSON that says what became of the text, and the text itself, compressed: so a list of
them is read without unpacking any. Whoever adds fields to the first line leaves the old ones as they are.
"""

from __future__ import annotations

import json
import shlex
import zlib
from collections.abc import Iterable
from dataclasses import dataclass

from reconciler.resources import keys
from reconciler.resources.codec import decode
from reconciler.resources.errors import InvalidInput, NotFound
from reconciler.resources.records import dump
from reconciler.resources.transactions import MAX_KEY, KeyValue


@dataclass(frozen=True, slots=True, kw_only=True)
class Replaced:
    """What became of a text. `digest` and `size` are its own; `time`: when another took its place, or (with
    `removed`) none, by the wall clock of `node`; `by`: whose command did it, empty for a change of the files
    in the node's directory; `added`, `gone`: the lines by which the next text differs."""

    digest: str
    size: int
    node: str
    time: str
    by: str = ""
    removed: bool = False
    added: int = 0
    gone: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Kept:
    """A text of the store. `revision`: larger ones were replaced later, whatever the clocks said."""

    path: str
    number: int
    revision: int
    said: Replaced
    value: bytes

    def text(self) -> bytes:
        """The bytes that the file had. Raises InvalidInput when they are damaged."""
        try:
            return zlib.decompress(self.value.partition(b"\n")[2])
        except zlib.error as error:
            raise InvalidInput(f"text {self.number} of {self.path} is damaged: {error}") from error


def pack(said: Replaced, text: bytes) -> bytes:
    """The value of a record."""
    return dump(said) + b"\n" + zlib.compress(text)


def named(key: str) -> tuple[str, int] | None:
    """(path, number) of a key that `keys.text` made; None for any other."""
    path, at, number = key.removeprefix(keys.TEXTS).rpartition("@")
    if not key.startswith(keys.TEXTS) or not at or not (number.isascii() and number.isdigit()):
        return None
    return keys.manifest_path(keys.MANIFESTS + path), int(number)


def read(items: Iterable[KeyValue]) -> tuple[Kept, ...]:
    """The records that can be read, the latest first; another version of vcl may have written others."""
    found = []
    for item in items:
        name = named(item.key)
        try:
            said = decode(Replaced, json.loads(item.value.partition(b"\n")[0]))
        except InvalidInput, ValueError:
            continue
        if name is not None:
            kept = Kept(path=name[0], number=name[1], revision=item.revision, said=said, value=item.value)
            found.append(kept)
    return tuple(sorted(found, key=lambda kept: (-kept.revision, kept.path, -kept.number)))


def numbered(texts: Iterable[Kept], path: str, number: int) -> Kept:
    """That one of a file's texts. Raises NotFound."""
    for text in texts:
        if text.number == number:
            return text
    raise NotFound(f"{path} has no text {number}", cure=f"`vcl history {shlex.quote(path)}` lists them")


def can_be_kept(path: str) -> bool:
    """Whether a text of the file has room in the store: its key is a little longer than the file's own."""
    return len(keys.text(path, 0)) <= MAX_KEY
