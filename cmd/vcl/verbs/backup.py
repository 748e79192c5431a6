"""vcl backup: copies of VMs' disks in a directory that survives the storage, and getting them back."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from reconciler.adapters.host.files import is_there
from reconciler.planning.telling.ages import age
from reconciler.planning.telling.lines import clean, render
from reconciler.resources.errors import BackupError, NotFound, VclError
from reconciler.resources.kinds import Kind, info_for
from reconciler.resources.quantity import format_bytes, human_bytes
from vcl.api.client import Client, is_not_found
from vcl.api.session import UsageError, complain, connect, warn
from vcl.api.targets import checked_name, vm_names
from vcl.backups.care import check, remove
from vcl.backups.files import into_file, serve_disk, show_files
from vcl.backups.targets import backup_named, backup_of, guarded, id_of, opened, target_spec
from vcl.backups.under_way import finish, kept_at, say_work
from vcl.printing import output
from vcl.printing.durations import now
from vcl.verbs.registry import EPILOG

app = typer.Typer(add_completion=False, rich_markup_mode=None, invoke_without_command=True)

VM = info_for(Kind.VIRTUAL_MACHINE)
PATIENCE = 60.0
"""Seconds that the daemon may take for a request; a backup that takes longer goes on, and is asked about."""
BY_THE_WAY = 5.0
"""Seconds for an answer that a list can do without."""

Object = dict[str, Any]
Target = Annotated[str, typer.Option("--target", help="The BackupTarget; default: the only one")]
Directory = Annotated[str, typer.Option("--dir", help="A directory of backups instead, without a cluster")]
KeyFile = Annotated[str, typer.Option("--key", help="With --dir: the key file of encrypted backups")]


@app.callback(epilog=EPILOG)
def backup(ctx: typer.Context) -> None:
    """Back virtual machines up, and restore them.

    Backups lie in a directory of another storage, which a BackupTarget names. Each one is whole by itself,
    and takes only the room of what has changed. All but create and cancel read the directory on this host.

    \b
    Example:
      vcl backup create web
      vcl backup list
      vcl backup restore web --to web.qcow2
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


@app.command("init", epilog=EPILOG)
def init(ctx: typer.Context, target: Target = "", directory: Directory = "") -> int:
    """Prepare the directory of a target, once.

    It must be mounted, and empty: vcl writes nowhere else, so nothing lands below a mount that is missing.

    \b
    Example:
      vcl backup init
      vcl backup init --dir /mnt/backup/vcl
    """
    from reconciler.adapters.backups.target import MountedTarget

    path = Path(directory or target_spec(ctx, target)["directory"])
    if not path.parent.is_dir():
        raise VclError(f"{path.parent} is not there", cure="create it, or mount it first")
    path.mkdir(exist_ok=True)
    MountedTarget.make(path).close()
    print(f"{path} takes backups")
    return 0


@app.command("create", epilog=EPILOG)
def create(
    ctx: typer.Context,
    vms: Annotated[list[str], typer.Argument(metavar="VM...")],
    target: Target = "",
    full: Annotated[bool, typer.Option("--full", help="Read everything, whatever has changed")] = False,
) -> int:
    """Back VMs up; they may run.

    Of each a snapshot is taken (see 'vcl snapshot create --help'), of which only what has changed since the
    last backup is read. Ctrl-C leaves it going on; 'vcl backup cancel' ends it.

    \b
    Example:
      vcl backup create web db
      vcl backup create web --target nas --full
    """
    from vcl.manifests.cloning import warn_of_unkept

    well = True
    for name in vm_names(vms, "backup"):
        try:
            client, path, _ = kept_at(connect(ctx), name, "backups")
            warn_of_unkept(client.object(VM, name))
            wanted = {"target": target, "full": full}
            made = finish(client, path, client.post(path, wanted, at_least=PATIENCE))
            sizes = f"{human_bytes(made['read'])} read, {human_bytes(made['stored'])} stored"
            print(f"backed up {made['id']}: {sizes}", flush=True)
            if made.get("remark"):
                warn(f"{name}: everything was read: {made['remark']}")
        except VclError as error:
            complain(error)
            well = False
    return 0 if well else 1


@app.command("cancel", epilog=EPILOG)
def cancel(ctx: typer.Context, vm: Annotated[str, typer.Argument(metavar="VM")]) -> int:
    """Give up the backup of a VM that is under way.

    \b
    Example:
      vcl backup cancel web
    """
    (name,) = vm_names([vm], "backup cancel")
    client, path, _ = kept_at(connect(ctx), name, "backups")
    client.post(f"{path}/cancel", {})
    print(f"the backup of {name} is given up; earlier ones are untouched")
    return 0


@app.command("list", epilog=EPILOG)
def list_(
    ctx: typer.Context,
    vms: Annotated[list[str] | None, typer.Argument(metavar="[VM...]")] = None,
    target: Target = "",
    directory: Directory = "",
    key: KeyFile = "",
    output_format: Annotated[str, typer.Option("-o", "--output", help="One of wide, name, yaml, json")] = "",
    no_headers: Annotated[bool, typer.Option("--no-headers", help="Leave out the header line")] = False,
) -> int:
    """List backups, the oldest first.

    \b
    Example:
      vcl backup list
      vcl backup list web -o wide
      vcl backup list --dir /mnt/usb/vcl
    """
    from reconciler.adapters.backups.vcl_restore import backups

    chosen = output.parse_format(output_format, ("wide", "name", "yaml", "json"))
    place, secret = opened(ctx, target, directory, key)
    names, items, well = set(vm_names(vms or (), "backup list")), [], True
    ids = guarded(lambda: backups(place))
    for id in ids:
        if not names or id.partition("/")[0] in names:
            try:
                head = backup_of(place, id, secret).head
            except FileNotFoundError:  # pruned just now
                continue
            except BackupError as error:  # the others are needed all the more
                complain(error)
                well = False
                continue
            items.append({"id": id, **{key: value for key, value in head.items() if key != "manifest"}})
    if not directory:
        there = {id.partition("/")[0] for id in ids}
        for name in sorted(names):
            _say_under_way(connect(ctx), name, has_backups=name in there)
    if items or well:
        _print(items, chosen, headers=not no_headers)
    return 0 if well else 1


@app.command("verify", epilog=EPILOG)
def verify(
    ctx: typer.Context,
    deep: Annotated[bool, typer.Option("--deep", help="Read every block, and compare its hash")] = False,
    boot: Annotated[str, typer.Option("--boot", metavar="VM", help="Start its newest backup as a test")] = "",
    target: Target = "",
    directory: Directory = "",
    key: KeyFile = "",
) -> int:
    """Look whether all backups are whole.

    Each list is read, and each block must be there with its size; with --deep every byte is checked. It works
    on any copy of the directory.

    With --boot a VM is started from its newest backup instead, on no network and beside the real one, until
    its guest agent answers or its console says 'login:'. Nothing of that stays.

    \b
    Example:
      vcl backup verify
      vcl backup verify --deep --dir /mnt/usb/vcl
      vcl backup verify --boot web
    """
    if boot:
        if deep or directory:
            raise UsageError(
                "--boot goes with --target only", cure="verify the files in a command of its own"
            )
        return _boot(connect(ctx), checked_name(boot), target)
    place, secret = opened(ctx, target, directory, key)
    return 0 if check(place, secret, deep=deep, mend=not directory) else 1


@app.command("restore", epilog=EPILOG)
def restore(
    ctx: typer.Context,
    id: Annotated[str, typer.Argument(metavar="BACKUP", help="Its id, or a VM: the newest one")],
    to: Annotated[
        str, typer.Option("--to", metavar="FILE", help="A new .qcow2 or raw file, or a device")
    ] = "",
    vm: Annotated[str, typer.Option("--vm", metavar="NAME", help="A new VM; or one that is stopped")] = "",
    disk: Annotated[str, typer.Option("--disk", help="Which disk, if there are several")] = "",
    target: Target = "",
    directory: Directory = "",
    key: KeyFile = "",
) -> int:
    """Restore a backup: as a VM, or a disk of it into a file of this host.

    A new VM gets the manifest that is in the backup, and under another name new MAC addresses. One that is
    there gets new disks in place of those that it has, which stay in their pool: its manifest says so. Either
    is yours to start.

    The directory has a program that restores without vcl: 'vcl-restore' in there.

    \b
    Example:
      vcl backup restore web --vm web-restored
      vcl backup restore web/20261224T020000Z-1f0c2a3b --vm web
      vcl backup restore web --to /srv/web.qcow2
    """
    if bool(to) == bool(vm):
        raise UsageError("say where to", cure="--vm NAME, or --to FILE")
    found, place = backup_named(ctx, id, target, directory, key)
    if vm:
        from vcl.manifests.restoring import to_vm

        if directory:
            raise UsageError("a VM is restored from a BackupTarget", cure="use --target instead of --dir")
        return to_vm(connect(ctx), found.head, id_of(found), target, checked_name(vm), only=disk)
    into_file(found, place, Path(to), disk)
    return 0


@app.command("mount", epilog=EPILOG)
def mount(
    ctx: typer.Context,
    id: Annotated[str, typer.Argument(metavar="BACKUP", help="Its id, or a VM: the newest one")],
    place: Annotated[str, typer.Argument(metavar="DIRECTORY", help="Where; it must be there, and empty")],
    disk: Annotated[str, typer.Option("--disk", help="Which disk, if there are several")] = "",
    target: Target = "",
    directory: Directory = "",
    key: KeyFile = "",
) -> int:
    """Show the files that are in a backup, until Ctrl-C.

    They can only be read, and nothing is restored before. Of a disk with partitions, each has its own
    directory. It takes root's rights, and a QEMU that was built with FUSE.

    \b
    Example:
      vcl backup mount web /mnt
      cp /mnt/p2/etc/hosts .
    """
    path = Path(place)
    if not path.is_dir() or any(path.iterdir()):
        raise UsageError(f"{place} is no empty directory", cure="make one with mkdir")
    show_files(*backup_named(ctx, id, target, directory, key), path, disk)
    return 0


@app.command("serve", epilog=EPILOG)
def serve(
    ctx: typer.Context,
    id: Annotated[str, typer.Argument(metavar="BACKUP", help="Its id, or a VM: the newest one")],
    socket: Annotated[str, typer.Argument(metavar="SOCKET", help="A new UNIX socket")],
    disk: Annotated[str, typer.Option("--disk", help="Which disk, if there are several")] = "",
    target: Target = "",
    directory: Directory = "",
    key: KeyFile = "",
) -> int:
    """Show a disk of a backup as a block device that can only be read, until Ctrl-C.

    It is an NBD server: QEMU's programs, guestfish and the kernel's nbd read from it, and nothing is restored
    before. It takes no special rights.

    \b
    Example:
      vcl backup serve web /tmp/web.nbd
      nbd-client -unix /tmp/web.nbd /dev/nbd0
      mount -o ro,norecovery /dev/nbd0p2 /mnt
    """
    path = Path(socket)
    if is_there(path):
        raise UsageError(f"{socket} is there already", cure="name a new file, or remove it")
    if not path.absolute().parent.is_dir():
        raise UsageError(f"{path.parent} is no directory", cure="create it first")
    serve_disk(*backup_named(ctx, id, target, directory, key), path, disk)
    return 0


@app.command("prune", epilog=EPILOG)
def prune(
    ctx: typer.Context,
    ids: Annotated[list[str] | None, typer.Argument(metavar="[BACKUP...]")] = None,
    target: Target = "",
    directory: Directory = "",
    key: KeyFile = "",
) -> int:
    """Delete backups, and free the room that no other one needs.

    Without any it only frees room, such as that of backups which were given up. Schedules delete their own.
    Blocks that are less than two days old stay until a later prune: a backup under way may need them.

    \b
    Example:
      vcl backup prune web/20261224T020000Z-1f0c2a3b
    """
    from reconciler.adapters.backups.vcl_restore import backups
    from vcl.manifests.restoring import refuse_awaited

    place, secret = opened(ctx, target, directory, key)
    there = set(guarded(lambda: backups(place)))
    if unknown := [id for id in ids or () if id not in there]:
        raise NotFound(f"there is no backup {unknown[0]}", cure="'vcl backup list' shows them")
    if ids and not directory:
        refuse_awaited(connect(ctx), ids)
    remove(place, ids or (), secret)
    return 0


def _say_under_way(client: Client, name: str, *, has_backups: bool) -> None:
    """Its backups are needed most when the VM or its host is gone, so neither has to answer."""
    try:
        say_work(name, kept_at(client.within(BY_THE_WAY), name, "backups")[2])
    except VclError as error:
        if not is_not_found(error):
            warn(f"{name}: whether a backup is under way is not known: {error.message}")
        elif not has_backups:  # the name may be mistyped
            raise


def _boot(client: Client, name: str, target: str) -> int:
    client, path, _ = kept_at(client, name, "backups")
    done = finish(client, path, client.post(f"{path}/boot", {"target": target}, at_least=PATIENCE))
    print(f"the newest backup of {name} comes up, after {done['seconds']:.0f} s: {done['sign']}")
    return 0


def _print(items: Sequence[Object], chosen: output.Format, *, headers: bool) -> None:
    if chosen.name in ("yaml", "json"):
        output.printer(chosen)({"items": list(items)})
        return
    if chosen.name == "name":
        print("".join(f"{each['id']}\n" for each in items), end="")
        return
    wide, at = chosen.name == "wide", now()
    titles = ["BACKUP", "AGE", "LEVEL", "SIZE", "STORED", "SCHEDULE", *(["DISKS", "REASON"] if wide else [])]
    rows = [_row(each, age(each["taken"], at), wide=wide) for each in items]
    if rows:
        print(render([*([titles] if headers else []), *rows]), end="")
    else:
        warn("there are no backups yet")


def _row(item: Object, old: str, *, wide: bool) -> list[str]:
    size = format_bytes(sum(int(disk["size"]) for disk in item["disks"]))
    by = item.get("schedule") or "<none>"
    row = [item["id"], old, item["level"], size, human_bytes(item["stored"]), by]
    if wide:
        row += [
            ",".join(str(disk["name"]) for disk in item["disks"]),
            clean(str(item.get("reason") or "<none>")),
        ]
    return [str(cell) for cell in row]
