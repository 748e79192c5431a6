"""vcl config: which clusters this person uses from elsewhere, and which of them now."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from reconciler.resources.encodings import decode
from vcl.verbs.registry import EPILOG

Name = Annotated[str, typer.Argument(metavar="NAME")]

app = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)


@app.callback(epilog=EPILOG)
def config(ctx: typer.Context) -> None:
    """Choose the cluster that vcl talks to.

    Contexts are in ~/.config/vcl/config.yaml. Without one, vcl talks to the vcld of this machine.

    \b
    Example:
      vcl config set-context home --server https://r1:9418,https://r2:9418 --ca ca.crt --token-file -
      vcl config use-context home
      vcl config get-contexts
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@app.command("set-context", epilog=EPILOG)
def set_context(
    name: Name,
    server: Annotated[
        str, typer.Option("--server", metavar="URL,...", help="The nodes; the first that answers is used")
    ] = "",
    ca: Annotated[
        Path | None,
        typer.Option("--ca", help="A copy of a node's /etc/vcl/ca.crt; the file is not needed later"),
    ] = None,
    token_file: Annotated[
        str, typer.Option("--token-file", help="The file with the token; - reads it from stdin")
    ] = "",
) -> int:
    """Make a context, or change what is named of it.

    \b
    Example:
      vcl config set-context home --server https://r1:9418 --ca ca.crt --token-file -
      vcl config set-context home --token-file token
    """
    from vcl.api.contexts import Access, Context, read_contexts, write_contexts
    from vcl.api.remote import Https, address_of
    from vcl.api.session import UsageError

    known = read_contexts()
    access = known.contexts.get(name, Access(servers=()))
    if server:
        access = replace(access, servers=tuple(each.strip().rstrip("/") for each in server.split(",")))
    if ca is not None:
        access = replace(access, ca=decode(ca.read_bytes())[0])
    if token_file:
        access = replace(access, token=_token(token_file))
    if not access.servers:
        raise UsageError(f"context '{name}' has no server", cure="add --server https://NODE:9418")
    for each in access.servers:
        address_of(each)
    Https(Context(name=name, servers=access.servers, ca=access.ca))  # so that what cannot work is not kept
    write_contexts(replace(known, contexts={**known.contexts, name: access}))
    print(f"context/{name} {'changed' if name in known.contexts else 'created'}")
    if known.current_context != name:
        print(f"use it with 'vcl config use-context {name}', or --context {name}", file=sys.stderr)
    return 0


@app.command("use-context", epilog=EPILOG)
def use_context(name: Name) -> int:
    """Use a context from now on.

    To talk to this machine's own vcld all the same, name its socket with --socket.

    \b
    Example:
      vcl config use-context home
    """
    from vcl.api.contexts import read_contexts, write_contexts

    known = read_contexts()
    known.get(name)
    write_contexts(replace(known, current_context=name))
    print(f"context/{name} is used from now on")
    return 0


@app.command("get-contexts", epilog=EPILOG)
def get_contexts() -> int:
    """List the contexts.

    \b
    Example:
      vcl config get-contexts
    """
    from reconciler.planning.telling.lines import render
    from vcl.api.contexts import read_contexts

    known = read_contexts()
    if not known.contexts:
        print("No contexts found", file=sys.stderr)
        return 0
    rows = [
        ("*" if name == known.current_context else "", name, ",".join(access.servers))
        for name, access in sorted(known.contexts.items())
    ]
    print(render([("CURRENT", "NAME", "SERVERS"), *rows]), end="")
    return 0


@app.command("current-context", epilog=EPILOG)
def current_context() -> int:
    """Print the context that is used where none is named.

    \b
    Example:
      vcl config current-context
    """
    from reconciler.resources.errors import NotFound
    from vcl.api.contexts import read_contexts

    name = read_contexts().current_context
    if not name:
        raise NotFound("there is no current context", cure="choose one with 'vcl config use-context NAME'")
    print(name)
    return 0


@app.command("delete-context", epilog=EPILOG)
def delete_context(name: Name) -> int:
    """Delete a context, with its token.

    The token stays good for who has a copy: 'vcl user delete' or 'vcl user token' ends it.

    \b
    Example:
      vcl config delete-context home
    """
    from vcl.api.contexts import Access, read_contexts, write_contexts

    known = read_contexts()
    known.get(name)
    left: Mapping[str, Access] = {key: access for key, access in known.contexts.items() if key != name}
    current = "" if known.current_context == name else known.current_context
    write_contexts(replace(known, contexts=left, current_context=current))
    print(f"context/{name} deleted")
    return 0


def _token(file: str) -> str:
    """Raises UsageError for what cannot be one."""
    from vcl.api.session import UsageError

    if file == "-" and sys.stdin.isatty():
        import getpass

        text = getpass.getpass("Token: ")
    else:
        text, _ = decode(sys.stdin.buffer.read() if file == "-" else Path(file).read_bytes())
    token = text.strip()
    if not token or not token.isascii() or len(token.split()) != 1:
        raise UsageError("that is no token", cure="it is the one word that 'vcl user create' printed")
    return token
