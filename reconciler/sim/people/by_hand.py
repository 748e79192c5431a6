"""What people do to simulated guests without vcl."""

from __future__ import annotations

from dataclasses import replace

from reconciler.resources.domains import ExitReason, PauseReason
from reconciler.sim.guests.guests import Guest, Life, end
from reconciler.sim.guests.shelf import MemoryShelf
from reconciler.sim.site.cluster import SimCluster

STEP = 0.05
"""Seconds between looks whether what a guest has sent has arrived."""


def migrate(cluster: SimCluster, name: str, target: str, *, said: ExitReason = ExitReason.MIGRATED) -> Guest:
    """`virsh migrate --live`, or virt-manager's "Migrate...": the running guest goes on at the target whole,
    with vcl's metadata, as soon as its last write has arrived. `target`: one outside of the cluster when it
    is empty; `said`: what the source's hypervisor tells of its end there. Raises ValueError when nobody runs
    it, or the target cannot."""
    found = _alive(cluster, name)
    if len(found) != 1 or found[0][0] == target:
        raise ValueError(f"{name} runs on {[host for host, _ in found]}")
    source, guest = found[0]
    if guest.pause is not PauseReason.NONE or cluster.wire.job(cluster.hosts[source].node, name) is not None:
        raise ValueError(f"{name} stands still, or is being migrated")
    # Another try to get it there, also one of vcl's, had a process of its own.
    copy = replace(guest, incarnation=f"{guest.incarnation}>{target}@{cluster.world.now:g}")
    held, arriving = replace(guest, pause=PauseReason.MIGRATION), replace(copy, pause=PauseReason.STARTING)
    put(cluster, source, held)
    if target:
        put(cluster, target, arriving)

    def complete() -> None:
        """Unless a host has died, or somebody has let it go on, or ended what arrives."""
        if held not in cluster.guests(source):
            give_up()
            return
        if target and arriving not in cluster.guests(target):
            put(cluster, source, guest)
            return
        if cluster.site is not None and cluster.site.sent(source, guest):
            cluster.world.schedule.call_later(STEP, complete)
            return
        if cluster.site is not None and target:
            if cluster.site.opens(target, copy):
                put(cluster, source, guest)
                give_up()
                return
            cluster.site.moved(guest, copy)
            for qemu in cluster.site.qemus:
                qemu.unrecorded |= qemu.incarnation == copy.incarnation
        if target:
            put(cluster, target, copy)
        put(cluster, source, end(guest, said))

    def give_up() -> None:
        if target and arriving in cluster.guests(target):
            put(cluster, target, end(arriving, ExitReason.DESTROYED))

    cluster.world.schedule.call_later(STEP, complete)
    return copy


def resume(cluster: SimCluster, name: str) -> None:
    """`virsh resume` of a guest that stands still, unless another host has it too: it is on its way there."""
    match _alive(cluster, name):
        case [(host, guest)]:
            cluster.world.say(f"virsh resume {name} on {host}")
            put(cluster, host, replace(guest, pause=PauseReason.NONE))


def destroy(cluster: SimCluster, name: str, on: str = "") -> None:
    """`virsh destroy` on that host, or on every one that has the guest."""
    for host, guest in _alive(cluster, name):
        if on in ("", host):
            cluster.ended_by_hand.add(guest.incarnation)
            put(cluster, host, end(guest, ExitReason.DESTROYED))


def _alive(cluster: SimCluster, name: str) -> list[tuple[str, Guest]]:
    """By host, the copies of the guest."""
    found = ((host, guest) for host in cluster.hosts for guest in cluster.guests(host))
    return [(host, guest) for host, guest in found if guest.name == name and guest.life is Life.ALIVE]


def put(cluster: SimCluster, host: str, guest: Guest) -> None:
    """It is so there, and the host's hypervisor tells the daemon that listens."""
    cluster.world.node(host).memory.setdefault("guests", MemoryShelf()).change(guest)
    loops = cluster.loops(host)
    if loops is None:
        return
    dummy = loops.ports.controllers["dummy"]

    async def look(_: object) -> None:
        dummy.hypervisor.get(guest.name)  # type: ignore[attr-defined]

    cluster.world.node(host).spawn(look)
