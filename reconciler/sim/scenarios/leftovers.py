"""What must be gone once a cluster has healed: whatever was broken off is finished or undone."""

from __future__ import annotations

from collections.abc import Iterator

from reconciler.loops.mastership.mastership import absence
from reconciler.loops.store.views import Views
from reconciler.planning.placement.desired import runs
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.kinds import Kind
from reconciler.resources.migrations import ENDED, MigrationRecord
from reconciler.resources.rebalancing import RebalancePhase, RebalanceRecord
from reconciler.resources.records import Claim, DiskClaim
from reconciler.sim.guests.guests import Life
from reconciler.sim.scenarios.expect import remembered, stored
from reconciler.sim.site.cluster import SimCluster


def leftovers(cluster: SimCluster, views: Views) -> Iterator[str]:
    """Each in words. `views`: of a node that has the store as it is."""
    for name, host in sorted(cluster.hosts.items()):
        if views.exists(keys.fence(host.node)):
            yield f"{name} is still fenced"
        if (loops := cluster.loops(name)) is not None:
            for other in cluster.hosts.values():
                if why := absence(loops.ports, loops.membership, other.node):
                    yield f"for {name}, {other.node} {why}"
        for guest in cluster.guests(name):
            if guest.life is Life.ALIVE and guest.frozen:
                yield f"the file systems of {guest.name} on {name} stand still"
            if guest.life is Life.ALIVE and guest.pause is PauseReason.ISOLATED:
                yield f"vm {guest.name} on {name} is still held by vcl's own pause"
            record, claim = views.spec_record(Kind.VIRTUAL_MACHINE, guest.name), views.claim(guest.name)
            if guest.life is Life.ALIVE and record is not None and (claim is None or claim.node != host.node):
                yield f"vm {guest.name} is on {name}, which has not taken it over"
            if (
                guest.life is Life.ALIVE
                and record is not None  # else it is left alone
                and guest.tpm
                and guest.tpm != remembered(stored(cluster, keys.tpm(guest.uid)))
            ):
                yield f"the store does not have what the TPM of {guest.name} remembers"
    claims = views.records(keys.CLAIMS, Claim)
    for vm, claim in claims.items():
        if claim.migration is not None or claim.plugging is not None:
            yield f"vm {vm} is still being migrated, or given a disk"
        intent = views.intent(vm)
        done = intent.restart in (None, claim.restart) and intent.reset in (None, claim.reset)
        if runs(claim) and not done:
            yield f"vm {vm} is still to be restarted, or reset"
    for move in views.records(keys.MIGRATIONS, MigrationRecord).values():
        if move.phase not in ENDED:
            yield f"the migration of vm {move.vm} has not ended: {move.message}"
    if (run := views.record(keys.REBALANCE, RebalanceRecord)) and run.phase is RebalancePhase.RUNNING:
        yield f"the rebalancing has not ended: {run.message}"
    for image, holder in views.records(keys.DISKS, DiskClaim).items():
        if image not in claims.get(holder.vm, Claim()).disks or holder.operation:
            yield f"{image} is held for {holder.operation or holder.vm}, and no claim has it"
