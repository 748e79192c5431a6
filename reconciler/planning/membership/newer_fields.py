"""What a VM's manifest may say only when every node knows it.

A node reads a stored spec without the fields that it does not know, and starts the VM all the same: on a
blank disk in place of a backup, without its TPM. So the node that does know them must not store them before.
`replaces` is not among them: an older node does what it says without being told.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from reconciler.planning.membership.schema import UPGRADE_ALL
from reconciler.resources.codec import decode
from reconciler.resources.kinds import Kind
from reconciler.resources.manifest import ParsedFile
from reconciler.resources.problems import Finding, Path, in_order
from reconciler.resources.records import STORE_SCHEMA
from reconciler.resources.virtualmachine import VirtualMachineSpec

TOO_NEW = f"a node runs an older vcld, which would not heed this; {UPGRADE_ALL}"


def for_schema(parsed: ParsedFile, schema: int) -> ParsedFile:
    """The file, with an error for all that a daemon need not know in a store of this schema."""
    if schema >= STORE_SCHEMA:
        return parsed
    found = [
        document.problem(Finding(path=("spec", *path), message=TOO_NEW, at_key=True))
        for document in parsed.documents
        if document.valid and document.kind is Kind.VIRTUAL_MACHINE
        for since, path, used in _newer(decode(VirtualMachineSpec, document.spec))
        if used and schema < since
    ]
    return replace(parsed, problems=in_order([*parsed.problems, *found]))


def _newer(vm: VirtualMachineSpec) -> Iterator[tuple[int, Path, object]]:
    """The schema that a field takes, where it stands, and whether the VM makes use of it."""
    yield 3, ("tpm",), vm.tpm
    yield 3, ("os",), vm.os == "windows"
    yield 3, ("firmware",), vm.firmware == "uefi-secure"
    yield 3, ("hostDevices",), vm.host_devices
    for index, disk in enumerate(vm.disks):
        if source := disk.source:
            yield 3, ("disks", index, "source", "backup"), source.backup
            yield 3, ("disks", index, "source", "clone", "snapshot"), source.clone and source.clone.snapshot
