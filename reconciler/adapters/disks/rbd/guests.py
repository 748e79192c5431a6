"""What guests' QEMU processes need to reach a pool: their user's key, and a Ceph configuration file.

QEMU is told of no Ceph option but through that file. vcl's own has what Ceph's defaults lack: a client whose
monitor died looks for another one within seconds, and when QEMU breaks a dead client's lock, the entry of the
blocklist that it makes lasts for years (SAFETY rule 11).

It is in two places. AppArmor and SELinux let QEMU read /etc/ceph, so a guest's XML names the one there,
beside the host's own. The one in vcl's directory is for hosts where that cannot be, for guests that come from
such a host, and for releases that had no other.
"""

from __future__ import annotations

import contextlib
import re
import stat
from pathlib import Path

import rados

from reconciler.adapters.ceph.connecting import FENCE_SECONDS, IMPATIENCE
from reconciler.adapters.disks.rbd.cluster import Cluster
from reconciler.adapters.host.files import is_there, write_durably
from reconciler.resources.errors import PoolUnavailable
from reconciler.resources.images import SHOWN_CONF

_KEY = re.compile(r"^\s*key\s*=\s*([A-Za-z0-9+/=]+)\s*$", re.MULTILINE)
_HEAD = "# Made by vcld from the host's Ceph configuration at each start; changes here are lost.\n"
_SECTION = re.compile(r"^\s*\[([^\]]+)\]\s*$", re.MULTILINE)


def find_key(cluster: Cluster, user: str, keyring: str | None) -> str:
    """The key of client.USER: from the keyring file given, from the one that Ceph's configuration names for
    that user, or from the monitors. Blocks. Raises PoolUnavailable."""
    for path in [keyring] if keyring else _keyrings(cluster, user):
        try:
            key = key_in(Path(path).read_text("utf-8", "replace"), user)
        except OSError as error:
            if keyring:
                raise PoolUnavailable(
                    f"the keyring {path} cannot be read: {error.strerror}", cure="correct rbd.qemuKeyring"
                ) from error
            continue
        if key:
            return key
    if keyring:
        raise PoolUnavailable(f"{keyring} has no key of client.{user}", cure="correct rbd.qemuKeyring")
    return _asked(cluster, user)


def key_in(text: str, user: str) -> str:
    """The key of client.USER in a keyring's text; '' when it has none."""
    parts = _SECTION.split(text)
    for name, body in zip(parts[1::2], parts[2::2], strict=True):
        found = _KEY.search(body)
        if name.strip() == f"client.{user}" and found:
            return found.group(1)
    return ""


def _keyrings(cluster: Cluster, user: str) -> list[str]:
    """Where Ceph itself would look."""
    handle = rados.Rados(conffile=cluster.conf, name=f"client.{user}")
    try:
        return [path.strip() for path in str(handle.conf_get("keyring") or "").split(",") if path.strip()]
    finally:
        handle.shutdown()


def _asked(cluster: Cluster, user: str) -> str:
    try:
        return str(cluster.command(prefix="auth get-key", entity=f"client.{user}")[0]["key"])
    except rados.Error as error:
        raise PoolUnavailable(
            f"the key of the guests' Ceph user client.{user} is not to be had: no keyring of it is on this "
            f"host, and the monitors refuse it to client.{cluster.user} ({error})",
            cure=f"put /etc/ceph/ceph.client.{user}.keyring here, name it as rbd.qemuKeyring, or let "
            f'client.{cluster.user} `allow command "auth get-key" with entity=client.{user}`',
        ) from error


def guest_conf(text: str, user: str) -> str:
    """A Ceph configuration for QEMU: the host's own, with vcl's options for this user on top."""
    options = {"rbd_blocklist_expire_seconds": FENCE_SECONDS, **IMPATIENCE}
    lines = [f"{name.replace('_', ' ')} = {value}" for name, value in options.items()]
    head = _HEAD if _SECTION.search(text) else f"{_HEAD}[global]\n"  # Ceph takes one option alone without
    return f"{head}{text.rstrip()}\n\n[client.{user}]\n" + "\n".join(lines) + "\n"


def place_conf(source: str, state: Path, name: str, user: str) -> str:
    """Make the guests' configuration from the file `source`: as `name` in `state`, and beside `source`.
    Returns the path that a guest's XML is to name. Raises PoolUnavailable."""
    kept, shown = state / name, Path(source).with_name(f"{SHOWN_CONF}{name}")
    write_conf(source, kept, user)
    with contextlib.suppress(OSError):
        if _show(kept.read_bytes(), shown):
            return str(shown)
    return str(kept)


def _show(text: bytes, target: Path) -> bool:
    """Whether the file is there for QEMU's own user to read. One that vcld has not made is left alone."""
    directory = target.parent.resolve()
    if not all(each.stat().st_mode & stat.S_IXOTH for each in (directory, *directory.parents)):
        return False
    if target.is_symlink() or (is_there(target) and not target.read_bytes().startswith(_HEAD.encode())):
        return False
    _put(target, text)
    return True


def write_conf(source: str, target: Path, user: str) -> None:
    """Make `target` from the configuration file `source`, unless it says so already. Raises
    PoolUnavailable."""
    try:
        text = guest_conf(Path(source).read_text("utf-8", "replace"), user).encode()
        target.parent.mkdir(mode=0o711, parents=True, exist_ok=True)
        _put(target, text)
    except OSError as error:
        raise PoolUnavailable(
            f"the Ceph configuration for guests, {target}, cannot be made from {source}: {error.strerror}",
            cure="look at the file, or name one as rbd.qemuConf",
        ) from error


def _put(target: Path, text: bytes) -> None:
    """Have the file say this, and QEMU's own user read it, whatever the umask: it holds no key."""
    if not is_there(target) or target.read_bytes() != text:
        write_durably(target, text, mode=0o644)
    if not target.stat().st_mode & stat.S_IROTH:
        target.chmod(0o644)
