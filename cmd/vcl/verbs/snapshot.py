"""vcl snapshot: a VM's disks as they were, and going back to that."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any
from urllib.parse import quote

import typer

from reconciler.planning.telling.ages import age
from reconciler.planning.telling.lines import clean, render
from reconciler.resources.errors import ConflictError, NotFound, VclError
from reconciler.resources.kinds import Kind, info_for
from reconciler.resources.quantity import format_bytes
from vcl.api.client import Client
from vcl.api.session import complain, connect, warn
from vcl.api.targets import checked_name, vm_names
from vcl.backups.under_way import finish, kept_at, say_work
from vcl.printing import output
from vcl.printing.durations import now, parse_duration
from vcl.verbs.registry import EPILOG

app = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)

VM = info_for(Kind.VIRTUAL_MACHINE)
PATIENCE = 60.0
"""Seconds that the daemon may take for a request; what takes longer goes on, and is asked about."""

Object = dict[str, Any]
Name = Annotated[str, typer.Argument(metavar="VM")]
Snapshot = Annotated[str, typer.Argument(metavar="SNAPSHOT")]
OutputFormat = Annotated[str, typer.Option("-o", "--output", help="One of wide, name, yaml, json")]


@app.callback(epilog=EPILOG)
def snapshot(ctx: typer.Context) -> None:
    """Keep VMs' disks as they are, and go back to that.

    A snapshot has all disks of a VM at one moment. It lies in the same storage as the disks, so it helps
    against mistakes and not against the loss of the storage.

    \b
    Example:
      vcl snapshot create web before-upgrade
      vcl snapshot list web
      vcl snapshot rollback web before-upgrade --stop
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@app.command("create", epilog=EPILOG)
def create(
    ctx: typer.Context,
    vm: Name,
    name: Annotated[str, typer.Argument(metavar="[SNAPSHOT]", help="Default: by the time")] = "",
    timeout: Annotated[str, typer.Option("--timeout", help="How long the guest may stand still")] = "15s",
) -> int:
    """Take a snapshot of a VM, which may run.

    The guest's agent is asked to have its file systems in order meanwhile (FilesystemConsistent). Without
    one the disks are as after a power cut, all of the same moment (CrashConsistent).

    \b
    Example:
      vcl snapshot create web
      vcl snapshot create web before-upgrade
    """
    from vcl.manifests.cloning import warn_of_unkept

    client, path, _ = _at(connect(ctx), vm)
    warn_of_unkept(client.object(VM, _vm(vm)))
    wanted = {"name": name, "timeoutSeconds": parse_duration(timeout)}
    found = finish(client, path, client.post(path, wanted, at_least=PATIENCE))
    print(f"snapshot {_vm(vm)}/{found['name']} taken: {found['level']}")
    if found.get("reason"):
        warn(f"not FilesystemConsistent: {found['reason']}")
    return 0


@app.command("list", epilog=EPILOG)
def list_(
    ctx: typer.Context,
    vms: Annotated[list[str] | None, typer.Argument(metavar="[VM...]")] = None,
    output_format: OutputFormat = "",
    no_headers: Annotated[bool, typer.Option("--no-headers", help="Leave out the header line")] = False,
) -> int:
    """List snapshots, of all VMs or of some, the oldest first.

    \b
    Example:
      vcl snapshot list
      vcl snapshot list web -o wide
    """
    chosen = output.parse_format(output_format, ("wide", "name", "yaml", "json"))
    client, well, items = connect(ctx), True, []
    names = vm_names(vms or (), "snapshot list") or [
        str(each["metadata"]["name"]) for each in client.objects(VM).get("items") or []
    ]
    for name in names:
        try:
            found = _at(client, name)[2]
        except VclError as error:
            complain(error)
            well = False
            continue
        items += [{"vm": name, **each} for each in _items(found)]
        _say(name, found)
    _print(items, chosen, headers=not no_headers)
    return 0 if well else 1


@app.command("delete", epilog=EPILOG)
def delete(
    ctx: typer.Context, vm: Name, names: Annotated[list[str], typer.Argument(metavar="SNAPSHOT...")]
) -> int:
    """Delete snapshots; the VM's disks stay as they are.

    \b
    Example:
      vcl snapshot delete web before-upgrade
    """
    client, path, _ = _at(connect(ctx), vm)
    well = True
    for name in names:
        try:
            finish(client, path, client.delete(f"{path}/{quote(name, safe='')}"))
            print(f"snapshot {_vm(vm)}/{name} deleted", flush=True)
        except VclError as error:
            complain(error)
            well = False
    return 0 if well else 1


@app.command("rollback", epilog=EPILOG)
def rollback(
    ctx: typer.Context,
    vm: Name,
    name: Snapshot,
    stop: Annotated[
        bool, typer.Option("--stop", help="Shut the VM down first if it runs, and start it again")
    ] = False,
) -> int:
    """Make a VM's disks what they were at a snapshot.

    How they are before that is kept in a snapshot too, so that you can change your mind. Disks that came
    to the VM later stay as they are.

    \b
    Example:
      vcl snapshot rollback web before-upgrade
      vcl snapshot rollback web before-upgrade --stop
    """
    first = connect(ctx)
    client, path, found = _at(first, vm)
    _find(found, vm, name)
    ran = stop and _runs(first, _vm(vm))
    if ran:
        from vcl.guests.lifecycle import How, Which, perform
        from vcl.verbs.stop import VERB

        if perform(ctx, VERB, Which(words=[_vm(vm)]), How(wait=True, force=False, timeout="10m")):
            return 1
        client, path, _ = _at(first, vm)
    try:
        asked = client.post(f"{path}/{quote(name, safe='')}/rollback", {}, at_least=PATIENCE)
        done = finish(client, path, asked)
    except VclError:
        if ran:
            warn(f"{_vm(vm)} stays stopped; 'vcl start {_vm(vm)}' starts it")
        raise
    print(f"{VM.singular}/{_vm(vm)} is as it was at snapshot {name}")
    safety = done["safety"] or max(  # none is made of disks that were half of something
        (str(each["name"]) for each in _items(client.get(path)) if _safety(each)), default=""
    )
    print(f"how it was before is snapshot {safety}")
    if ran:
        first.verb(_vm(vm), "start", {})
        print(f"{VM.singular}/{_vm(vm)} starting")
    return 0


@app.command("clone", epilog=EPILOG)
def clone(
    ctx: typer.Context,
    vm: Name,
    name: Snapshot,
    new: Annotated[str, typer.Argument(metavar="NEW-VM", help="What the new VM is called")],
    output_format: Annotated[
        str, typer.Option("-o", "--output", help="yaml: print the new VM's manifest, and do no more")
    ] = "",
) -> int:
    """Make a new VM with the disks of a snapshot.

    Its manifest is that of the VM now, with new MAC addresses; it does not start by itself, since two VMs
    with one address disturb each other. The first one may run on.

    \b
    Example:
      vcl snapshot clone web before-upgrade web-test
      vcl snapshot clone web before-upgrade web-test -o yaml > web-test.yaml
    """
    from vcl.manifests.applying import print_report, submit
    from vcl.manifests.cloning import cloned, images
    from vcl.manifests.inputs import Input
    from vcl.printing.waiting import look

    chosen = output.parse_format(output_format, ("yaml",))
    first = connect(ctx)
    found, new = _find(_at(first, vm)[2], vm, name), checked_name(new)
    sources = {str(disk["name"]): _source(disk, name) for disk in found["disks"]}
    text = output.to_yaml(cloned(first.object(VM, _vm(vm)), sources, new, images(first, _vm(vm))))
    if chosen.name == "yaml":
        print(text, end="")
        return 0
    if look(first, VM, new):
        raise ConflictError(
            f"{VM.singular}/{new} is there already", cure="name a new one, or delete it first"
        )
    if not print_report(submit(first, [Input(name=f"{new}.yaml", data=text.encode())], dry_run=False).report):
        return 1
    print(f"'vcl start {new}' starts it")
    return 0


def _source(disk: Mapping[str, Any], snapshot: str) -> Object:
    pool, _, image = str(disk["image"]).partition("/")
    return {"clone": {"pool": pool, "image": image, "snapshot": snapshot}}


def _vm(words: str) -> str:
    return words.rpartition("/")[2]


def _at(client: Client, vm: str) -> tuple[Client, str, Object]:
    """See kept_at."""
    (name,) = vm_names([vm], "snapshot")
    return kept_at(client, name, "snapshots")


def _items(found: Mapping[str, Any]) -> list[Object]:
    return list(found.get("items") or [])


def _find(found: Mapping[str, Any], vm: str, name: str) -> Object:
    item = next((each for each in _items(found) if each["name"] == name), None)
    if item is None:
        cure = f"'vcl snapshot list {_vm(vm)}' shows them"
        raise NotFound(f"{VM.singular}/{_vm(vm)} has no snapshot '{name}'", cure=cure)
    return item


def _runs(client: Client, vm: str) -> bool:
    return (client.object(VM, vm).get("status") or {}).get("phase") != "Stopped"


def _safety(item: Mapping[str, Any]) -> bool:
    return str(item["name"]).startswith("before-rollback-")


def _say(vm: str, found: Mapping[str, Any]) -> None:
    """What is under way, or was broken off."""
    if not say_work(vm, found) and found.get("reverting"):
        half = f"its disks are half of snapshot {found['reverting']}"
        warn(f"{vm}: {half}: starting the VM finishes that, or another rollback")


def _print(items: Sequence[Object], chosen: output.Format, *, headers: bool) -> None:
    if chosen.name in ("yaml", "json"):
        output.printer(chosen)({"items": list(items)})
        return
    if chosen.name == "name":
        print("".join(f"{each['vm']}/{each['name']}\n" for each in items), end="")
        return
    wide, at = chosen.name == "wide", now()
    rows = [_row(each, age(each.get("taken"), at), wide=wide) for each in items]
    titles = ["VM", "NAME", "AGE", "LEVEL", "DISKS", "SCHEDULE", *(["SIZE", "REASON"] if wide else [])]
    if not rows:
        import sys

        print("No snapshots found", file=sys.stderr)
        return
    print(render([*([titles] if headers else []), *rows]), end="")


def _row(item: Object, old: str, *, wide: bool) -> list[str]:
    disks = item.get("disks") or []
    names = ",".join(str(disk["name"]) for disk in disks)
    gone = "".join(f",{disk} (gone)" for disk in item.get("missing") or [])
    by = item.get("schedule") or "<none>"
    row = [item["vm"], item["name"], old, item.get("level", ""), names + gone, by]
    if wide:
        size = format_bytes(sum(int(disk["size"]) for disk in disks))
        row += [size, clean(str(item.get("reason") or "<none>"))]
    return [str(cell) for cell in row]
