"""What simulated users write: manifests in a few words.

vm web memory=2Gi       node r2 rank=0       broken web       text what you like
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType

from reconciler.sim.world import BadScript

CLUSTER = "cluster.yaml"
FIELDS = (
    "runStrategy",
    "priority",
    "deletionPolicy",
    "liveness",
    "tpm",
    "startAfter",
    "maxMemory",
    "firmware",
)
DISK = ("called", "pool", "image", "replaces", "source", "backup", "clone")
"""Of a VM's only disk, which it has when `disk` gives its size; `called`: its name; `pool`: empty for the
default one; `source`: the Image that it is cloned from; `backup`: the one that it is restored from; `clone`:
IMAGE@SNAPSHOT in its pool."""


def manifest(words: Sequence[str]) -> bytes:
    """The bytes of a file. Raises BadScript."""
    if not words or words[0] not in _TEMPLATES:
        raise BadScript(f"write one of {', '.join(_TEMPLATES)} after the path")
    return _TEMPLATES[words[0]](list(words[1:])).encode()


def virtual_machine(name: str, *, note: str = "", **fields: str) -> bytes:
    """A guest of the dummy controller; `note` makes the bytes unique and nothing else."""
    return _vm(
        [name, *(f"{key}={value}" for key, value in fields.items()), *([f"note={note}"] * bool(note))]
    ).encode()


def vm_file(name: str) -> str:
    """The path of a VM's manifest."""
    return f"virtualmachine-{name}.yaml"


def document(kind: str, name: str, spec: str, note: str = "") -> bytes:
    """An object of any kind."""
    return f"# {note}\napiVersion: vcl/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n".encode()


def cluster_text(pool: str = "", note: str = "", more: str = "") -> bytes:
    """The Cluster, with `more` fields. A short grace: many VMs are to be stopped because their files are
    missing, and to come back."""
    fields = ("deletion: {graceSeconds: 5}", pool and f"defaultPool: {pool}", more)
    return document("Cluster", "cluster", f"{{{', '.join(filter(None, fields))}}}", note)


def _options(words: Sequence[str], allowed: Sequence[str]) -> Mapping[str, str]:
    found = {}
    for word in words:
        key, equals, value = word.partition("=")
        if not equals or key not in allowed:
            raise BadScript(f"{word!r}: write one of {', '.join(f'{name}=VALUE' for name in allowed)}")
        found[key] = value
    return found


def _named(words: list[str], what: str) -> tuple[str, list[str]]:
    if not words:
        raise BadScript(f"name the {what}")
    return words[0], words[1:]


def _vm(words: list[str]) -> str:
    name, rest = _named(words, "VM")
    given = _options(rest, (*FIELDS, *DISK, "cores", "memory", "note", "disk", "device"))
    lines = [f"# {given['note']}"] if "note" in given else []
    lines += [
        "apiVersion: vcl/v1",
        "kind: VirtualMachine",
        f"metadata: {{name: {name}}}",
        "spec:",
        "  controller: dummy",
        f"  cpu: {{cores: {given.get('cores', '1')}}}",
        f"  memory: {given.get('memory', '1Gi')}",
    ]
    lines += [f"  {key}: {given[key]}" for key in FIELDS if key in given]
    if "device" in given:
        lines.append(f"  hostDevices: [{{class: {given['device']}}}]")
    if "disk" in given:
        disk = {"name": given.get("called", "root"), "pool": "ceph", "size": given["disk"]}
        disk |= {key: given[key] for key in DISK[1:] if key in given}
        if "source" in disk:
            disk["source"] = f"{{image: {disk['source']}}}"
        if "backup" in disk:
            disk["source"] = f"{{backup: {{id: {disk.pop('backup')}}}}}"
        if "clone" in disk:
            image, _, snapshot = disk.pop("clone").partition("@")
            disk["source"] = f"{{clone: {{pool: {disk['pool']}, image: {image}, snapshot: '{snapshot}'}}}}"
        disk = {key: value for key, value in disk.items() if value}
        lines += [f"  disks: [{{{', '.join(f'{key}: {value}' for key, value in disk.items())}}}]"]
    return "\n".join(lines) + "\n"


def _node(words: list[str]) -> str:
    name, rest = _named(words, "node")
    spec = [f"  {key}: {value}" for key, value in _options(rest, ("rank", "unschedulable")).items()]
    return (
        "\n".join(
            (
                "apiVersion: vcl/v1",
                "kind: Node",
                f"metadata: {{name: {name}}}",
                "spec:" + " {}" * (not spec),
                *spec,
            )
        )
        + "\n"
    )


def _broken(words: list[str]) -> str:
    name, _ = _named(words, "VM")
    return f"apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {{name: {name}}}\nspec: {{cpu: [\n"


def _text(words: list[str]) -> str:
    return " ".join(words) + "\n"


_TEMPLATES: Mapping[str, Callable[[list[str]], str]] = MappingProxyType(
    {"vm": _vm, "node": _node, "broken": _broken, "text": _text}
)
