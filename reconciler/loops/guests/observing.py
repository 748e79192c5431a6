"""What this node's hypervisor and storage say of a VM."""

from __future__ import annotations

from dataclasses import dataclass, replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.host.context import NodeContext, VmState
from reconciler.resources.domains import Gone, Observed
from reconciler.resources.errors import ControllerUnavailable, DiskError
from reconciler.resources.records import Claim


@dataclass(frozen=True, slots=True, kw_only=True)
class Domain:
    """`observed` None: unknown, and `unknown` says why."""

    observed: Observed | Gone | None
    unknown: str = ""


async def domain_of(context: NodeContext, name: str, uid: str, host: str | None) -> Domain:
    """As the controller called `host` sees it."""
    controller = context.controllers.get(host or "")
    if controller is None:
        return Domain(observed=None, unknown=f"there is no controller '{host}'")
    try:
        timeout = context.deadlines.observe
        return Domain(observed=await controller.lifecycle.observe(name, uid=uid, timeout=timeout))
    except ControllerUnavailable as error:
        return Domain(observed=None, unknown=str(error))


async def with_clients(
    clients: NetworkClients, domain: Domain, claim: Claim | None, state: VmState
) -> Domain:
    """It with the VM's clients on a network; unknown while the storage does not answer. `claim`: this node's,
    if it has the VM."""
    state.lingering, state.intruder = (), ""
    if claim is None:
        return domain
    try:
        if isinstance(domain.observed, Observed):
            return replace(domain, observed=await clients.seen(domain.observed, claim.disks, claim, state))
        if isinstance(domain.observed, Gone):
            state.lingering = await clients.lingering(claim)
    except (DiskError, ControllerUnavailable) as error:
        return Domain(observed=None, unknown=str(error))
    return domain
