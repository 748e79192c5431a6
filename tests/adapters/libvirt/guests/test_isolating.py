"""How a domain is suspended when its node has lost contact, on a domain that is as strict as libvirt's."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field

import libvirt
import pytest

from reconciler.adapters.libvirt.connection.workers import Ticket
from reconciler.adapters.libvirt.guests.isolating import Pauses


@dataclass
class Domain:
    """`operation`: of the job that libvirt has for it, None without any."""

    operation: int | None = None
    runs: bool = True
    done: list[str] = field(default_factory=list)

    def name(self) -> str:
        return "web"

    UUIDString = name

    def state(self) -> tuple[int, int]:
        return (libvirt.VIR_DOMAIN_RUNNING if self.runs else libvirt.VIR_DOMAIN_PAUSED, 0)

    def jobStats(self) -> dict[str, int]:
        if self.operation is None:
            return {"type": libvirt.VIR_DOMAIN_JOB_NONE}
        return {"type": libvirt.VIR_DOMAIN_JOB_UNBOUNDED, "operation": self.operation}

    def setMetadata(self, *_: object) -> None:
        if self.operation == libvirt.VIR_DOMAIN_JOB_OPERATION_MIGRATION_OUT:
            raise libvirt.libvirtError("cannot acquire state change lock")
        self.done.append("marked")

    def suspend(self) -> None:
        self.done.append("suspended")


@pytest.mark.parametrize(
    ("domain", "expected"),
    [
        (Domain(), ["marked", "read anew", "suspended"]),
        (Domain(operation=libvirt.VIR_DOMAIN_JOB_OPERATION_MIGRATION_OUT), ["suspended"]),
        (
            Domain(operation=libvirt.VIR_DOMAIN_JOB_OPERATION_BACKUP),
            ["marked", "read anew", "suspended"],
        ),
        (Domain(runs=False), []),
    ],
)
async def test_a_pause_is_marked_but_never_waits_for_a_migration(domain: Domain, expected: list[str]) -> None:
    loop = asyncio.get_running_loop()
    ticket = Ticket(work=lambda _: None, loop=loop, future=loop.create_future(), ended=lambda: None)
    Pauses(lambda _: domain.done.append("read anew")).isolate(domain, ticket)
    assert domain.done == expected
