"""typer as `vcl` and `vcld` use it: quick to start, and with help texts that say what we wrote.

typer has pydantic check every value, and to import that takes longer than a whole `vcl get` may. Texts and
paths need no check. It also adds brackets, dots and Python's types to an argument's name, which has its own.
There is no public way to either end, so pyproject.toml names one series of typer.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import typer
from typer.core import TyperArgument, TyperOption


def command_of(app: typer.Typer) -> Any:
    """The command that runs `app`."""
    return _adapted(typer.main.get_command(app))


def _adapted(command: Any) -> Any:
    for param in command.get_params(typer.Context(command, **command.context_settings)):  # with --help
        param.__class__ = _Argument if isinstance(param, TyperArgument) else _Option
    for below in getattr(command, "commands", {}).values():
        _adapted(below)
    return command


@dataclass(frozen=True, slots=True)
class _Unchecked:
    """What typer calls a RuntimeParam: it makes a function's argument of what was typed."""

    param: TyperArgument | TyperOption

    def coerce(self, value: Any, **where: Any) -> Any:
        kind = self.param.type_descriptor.item_type
        if value is None:
            return None
        if kind not in (str, Path):
            return TyperOption.get_runtime_param(self.param).coerce(value, **where)
        return [kind(each) for each in value] if self.param.type_descriptor.is_variadic else kind(value)


class _Option(TyperOption):
    def get_runtime_param(self) -> Any:
        return _Unchecked(self)

    def display_type(self, ctx: Any) -> str:
        return super().display_type(ctx).replace("list[str]", "str")


class _Argument(TyperArgument):
    def get_runtime_param(self) -> Any:
        return _Unchecked(self)

    def display_type_rich(self, ctx: Any) -> None:
        return None

    def get_usage_pieces(self, ctx: Any) -> list[str]:
        name = self.display_name_raw
        return [name if name.startswith("[") else f"{{{name}}}" if self.required else f"[{name}]"]
