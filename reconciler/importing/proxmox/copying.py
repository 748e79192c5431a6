"""The commands that bring an image into a pool of vcl's: run on a node, they read from the Proxmox host.

Invariant: they write to no image that exists, and the new one gets its name only when it is whole.
`rbd import` takes a broken connection for the end of the disk, and the VM would start from what had come.
"""

from __future__ import annotations

import posixpath
import shlex

from reconciler.domainxml.adopting.adopt import Places
from reconciler.importing.proxmox.config import FORMATS
from reconciler.importing.proxmox.draft import Draft
from reconciler.resources.images import RbdName

_VARIABLES = {"4m": 540672, "2m": 131072}
"""Bytes of UEFI variables, by the size of the firmware. An RBD image has whole MiB, at whose end the firmware
would not find them."""


def target(places: Places, image: str, home: str | None = None) -> RbdName | str:
    """Where a copied image is to be: in the pool `home`, else the cluster's default pool, else the first."""
    name = next((name for name in (home, places.default) if name and name in places.pools), min(places.pools))
    pool = places.pools[name]
    if pool.rbd is not None:
        return RbdName(pool=pool.rbd.pool, namespace=pool.rbd.namespace, image=image)
    assert pool.directory is not None
    return posixpath.join(pool.directory.path, f"{image}.raw")


def copy_command(draft: Draft, volume: str, to: RbdName | str) -> str:
    """For a disk that is on no Ceph pool."""
    return _copy(_read(draft, volume), to)


def variables_command(draft: Draft, volume: str, kind: str, to: RbdName | str) -> str:
    """For the UEFI variables, of which the guest knows what to boot."""
    size = _VARIABLES.get(kind, _VARIABLES["2m"])
    return _copy(f"{_read(draft, volume)} | {{ head -c {size}; cat > /dev/null; }}", to)


def _read(draft: Draft, volume: str) -> str:
    """Prints what the guest sees of a volume."""
    if image := draft.image(volume):
        return f"rbd export {shlex.quote(image.spec)} -"
    if volume.rpartition(".")[2] in FORMATS:
        read = 't=$(mktemp "$f.XXXXXX"); trap "rm \\"$t\\"" EXIT; qemu-img convert -O raw "$f" "$t"; cat "$t"'
    elif draft.around.storages[volume.partition(":")[0]].type in ("lvm", "lvmthin"):
        read = 'lvchange -ay "$f" >&2; cat "$f"'
    else:
        read = 'cat "$f"'
    there = f"set -e; f=$(pvesm path {shlex.quote(volume)}); {read}"
    return f"ssh {shlex.quote(f'root@{draft.around.host}')} {shlex.quote(there)}"


def _copy(read: str, to: RbdName | str) -> str:
    path = to if isinstance(to, str) else to.spec
    whole, part = shlex.quote(path), shlex.quote(f"{path}.part")
    if isinstance(to, str):
        write, drop = f"cat > {part} && ln {part} {whole} && rm {part}", "rm"
    else:
        write, drop = f"rbd import - {part} && rbd rename {part} {whole}", "rbd rm"
    return f"(set -o pipefail; {read} | {write} || {{ {drop} {part}; false; }})"
