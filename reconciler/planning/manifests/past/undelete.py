"""Bringing objects back whose manifest is gone: the last text that defined each, put into its file again.

The invariant: nothing that stands in a file is changed by it. What is missing is added after it, or gets the
file to itself; and the result is only written when it defines exactly what was there and what was asked for.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass

from reconciler.planning.manifests.editing import cut_document
from reconciler.planning.manifests.values import FileView, Manifest, ObjectKey
from reconciler.resources.encodings import as_utf8, like

Parse = Callable[[str, bytes], FileView]


@dataclass(frozen=True, slots=True, kw_only=True)
class PastText:
    """What a file held once. `text` is only called when it may be needed."""

    path: str
    text: Callable[[], bytes]


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """The last text that defined an object, parsed, and where in it."""

    key: ObjectKey
    file: FileView
    manifest: Manifest

    @property
    def piece(self) -> bytes:
        """The object's document, with its comments."""
        return as_utf8(self.file.data or b"")[self.manifest.start : self.manifest.end]


@dataclass(frozen=True, slots=True, kw_only=True)
class Return:
    """A file to write. `expect`: the digest of what is there, None for nothing; `beside`: what else the old
    text defined, and is not brought back since nobody asked for it."""

    path: str
    data: bytes
    expect: str | None
    keys: tuple[ObjectKey, ...]
    beside: tuple[ObjectKey, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Undeletion:
    """`refused`: why an object cannot be brought back, and what to do."""

    returns: tuple[Return, ...]
    refused: Mapping[ObjectKey, str]


def plan_undeletion(
    wanted: Iterable[ObjectKey], files: Mapping[str, FileView], texts: Sequence[PastText], parse: Parse
) -> Undeletion:
    """`files`: what is there now, by path; `texts`: what was, the latest first."""
    refused: dict[ObjectKey, str] = {}
    by_path: dict[str, list[Found]] = {}
    defined = {manifest.key: path for path, file in sorted(files.items()) for manifest in file.manifests}
    for key in dict.fromkeys(wanted):
        if key in defined:
            refused[key] = f"it is not deleted: {defined[key]} defines it"
            continue
        found = next(_defining(key, texts, parse), None)
        if found is None:
            refused[key] = "no manifest of it is known; `vcl history` lists the files that have older texts"
        else:
            by_path.setdefault(found.file.path, []).append(found)
    returns = []
    for path, group in sorted(by_path.items()):
        made = _return(path, group, files.get(path), frozenset(defined), parse)
        if isinstance(made, Return):
            returns.append(made)
        else:
            refused |= dict.fromkeys((found.key for found in group), made)
    return Undeletion(returns=tuple(returns), refused=refused)


def _defining(key: ObjectKey, texts: Iterable[PastText], parse: Parse) -> Iterator[Found]:
    """The texts that define the object, the latest first. Only those that have its name are parsed."""
    for past in texts:
        data = past.text()
        if key.name.encode() not in as_utf8(data):
            continue
        file = parse(past.path, data)
        for manifest in file.manifests:
            if manifest.key == key:
                yield Found(key=key, file=file, manifest=manifest)


def _return(
    path: str, group: Sequence[Found], there: FileView | None, defined: frozenset[ObjectKey], parse: Parse
) -> Return | str:
    """The file with all of the group in it, or why that cannot be."""
    if there is not None and not there.valid:
        return f"{path}, which defined it, cannot be understood now; repair it first"
    keys = tuple(found.key for found in group)
    old = group[0].file
    standing: tuple[Manifest, ...]
    if there is None:
        inside = {found.key for found in group if found.file.digest == old.digest}
        data, standing = _only(old, inside), ()
    else:
        data, inside, standing = there.data or b"", set(), there.manifests
    for found in group:
        if found.key not in inside:
            data = _joined(data, found.piece)
    after = parse(path, data)
    wanted = [*map(_said, standing), *(_said(found.manifest) for found in group)]
    if not after.valid or sorted(map(_said, after.manifests), key=_key) != sorted(wanted, key=_key):
        return (
            f"its text does not fit into {path} as that is now; "
            f"`vcl history {shlex.quote(path)}` shows it, to copy from"
        )
    others = old.manifests if there is None else ()
    beside = tuple(manifest.key for manifest in others if manifest.key not in {*keys, *defined})
    expect = there.digest if there is not None else None
    return Return(path=path, data=data, expect=expect, keys=keys, beside=beside)


def _only(file: FileView, wanted: Set[ObjectKey]) -> bytes:
    """The text without the documents of other objects."""
    data = file.data or b""
    for manifest in sorted(file.manifests, key=lambda each: -each.start):
        if manifest.key not in wanted:
            data = cut_document(data, manifest.start, manifest.end)
    return data


def _joined(data: bytes, piece: bytes) -> bytes:
    """The document after all that is there, in the file's own encoding."""
    text = as_utf8(data)
    line_end = b"\r\n" if b"\r\n" in text else b"\n"
    if text and not text.endswith(b"\n"):
        text += line_end
    between = b"" if piece.startswith(b"---") or not text.strip() else b"---" + line_end
    return like(data, text + between + piece)


_Said = tuple[ObjectKey, object, object, object]


def _said(manifest: Manifest) -> _Said:
    """What a document says, without where."""
    return manifest.key, dict(manifest.labels), dict(manifest.annotations), dict(manifest.spec)


def _key(said: _Said) -> ObjectKey:
    return said[0]
