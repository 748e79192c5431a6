"""The clusters that this person uses from elsewhere: ~/.config/vcl/config.yaml, which holds tokens.

Invariant: nobody else can read the file, not for a moment.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from reconciler.resources.codec import decode, encode
from reconciler.resources.errors import InvalidInput, NotFound


@dataclass(frozen=True, slots=True, kw_only=True)
class Access:
    """`ca`: certificates in PEM form, empty for those that this machine trusts."""

    servers: tuple[str, ...]
    ca: str = ""
    token: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Context(Access):
    """An Access by its name."""

    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Contexts:
    """The whole file. `current_context`: the one that is used where none is named; empty for the node's own
    socket."""

    current_context: str = ""
    contexts: Mapping[str, Access] = field(default_factory=dict)

    def get(self, name: str) -> Context:
        """Raises NotFound."""
        found = self.contexts.get(name)
        if found is None:
            known = ", ".join(sorted(self.contexts)) or "none"
            raise NotFound(f"there is no context '{name}'", cure=f"there is {known}; see 'vcl config --help'")
        return Context(name=name, servers=found.servers, ca=found.ca, token=found.token)


def config_path() -> Path | None:
    """Where the file is. None for a service, which has no home: what a host's own services say is for it."""
    home = os.environ.get("HOME", "")
    base = os.environ.get("XDG_CONFIG_HOME") or (f"{home}/.config" if home else "")
    return Path(base) / "vcl/config.yaml" if base else None


def chosen_context(name: str) -> Context | None:
    """The context of this name, or the current one; None: the node's own socket is meant. Raises NotFound and
    InvalidInput."""
    if not name and _stored() is None:
        return None
    found = read_contexts()
    name = name or found.current_context
    return found.get(name) if name else None


def read_contexts() -> Contexts:
    """The file; an empty one when there is none. Raises InvalidInput."""
    data = _stored() or b"{}"
    try:
        return decode(Contexts, _parsed(data) or {})
    except (ValueError, InvalidInput) as error:
        raise InvalidInput(
            f"{config_path()} cannot be read: {error}", cure="correct it, or remove it and begin anew"
        ) from error


def _stored() -> bytes | None:
    """None only when there is no file: one that cannot be read may name another cluster than this node's."""
    path = config_path()
    try:
        return path.read_bytes() if path else None
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise InvalidInput(
            f"{path} cannot be read: {error.strerror}",
            cure="check its rights, or name a daemon with --socket",
        ) from error


def _parsed(data: bytes) -> Any:
    """What is written here is JSON, which is YAML too: to import a reader of all YAML takes as long as a
    whole `vcl get` may, and only who edits the file by hand needs it. Raises ValueError."""
    try:
        return json.loads(data)
    except ValueError:
        import yaml

        try:
            return yaml.safe_load(data)
        except yaml.YAMLError as error:
            raise ValueError(str(error)) from error


def write_contexts(contexts: Contexts) -> None:
    """Replace the file. Raises InvalidInput without a home, OSError."""
    from reconciler.adapters.host.files import write_durably

    path = config_path()
    if path is None:
        raise InvalidInput("there is no place for contexts", cure="set HOME or XDG_CONFIG_HOME")
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    write_durably(path, json.dumps(encode(contexts), indent=2).encode() + b"\n", mode=0o600)
