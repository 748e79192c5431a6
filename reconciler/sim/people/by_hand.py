"""What people do to simulated guests without vcl."""

from __future__ import annotations

from dataclasses import replace

from reconciler.resources.domains import ExitReason, PauseReason
from reconciler.resources.images import RbdName
from reconciler.sim.guests.guests import Arrival, Guest, Life, end
from reconciler.sim.site.cluster import SimCluster

STEP = 0.05
"""Seconds between looks whether what a guest has sent has arrived."""


def migrate(
    cluster: SimCluster, name: str, target: str, *, said: ExitReason = ExitReason.MIGRATED, takes: float = 0.0
) -> Guest:
    """`virsh migrate --live`, or virt-manager's "Migrate...": the running guest goes on at the target whole,
    with vcl's metadata, as soon as its last write has arrived. `target`: one outside of the cluster when it
    is empty; `said`: what the source's hypervisor tells of its end there; `takes`: seconds of copying, for
    which it stands still on both hosts. Raises ValueError when nobody runs it, or the target cannot."""
    found = [it for it in _alive(cluster, name) if it[1].pause is PauseReason.NONE] or _alive(cluster, name)
    if len(found) != 1 or target in dict(_alive(cluster, name)):
        raise ValueError(f"{name} runs on {[host for host, _ in found]}")
    source, guest = found[0]
    if guest.pause is not PauseReason.NONE or cluster.wire.job(cluster.hosts[source].node, name) is not None:
        raise ValueError(f"{name} stands still, or is being migrated")
    if guest.devices:
        raise ValueError(f"{name} has a device of its host")
    # Another try to get it there, also one of vcl's, had a process of its own.
    copy = replace(guest, incarnation=f"{guest.incarnation}>{target}@{cluster.world.now:g}")
    held = replace(guest, pause=PauseReason.MIGRATION, tries=guest.tries + 1)
    arriving = replace(copy, pause=PauseReason.STARTING)
    later = cluster.world.schedule.call_later
    cluster.put(source, held)
    if target:
        cluster.put(target, arriving)

    def connect() -> None:
        """Its process is up there, and has the images open: libvirt calls the pause a migration's."""
        nonlocal arriving
        if target and arriving in cluster.guests(target):
            if cluster.site is not None and cluster.site.opens(target, copy):
                give_up()
            else:
                cluster.put(target, arriving := replace(copy, pause=PauseReason.MIGRATION))
        later(takes, complete)

    def complete() -> None:
        """Unless a host has died, or somebody has let it go on, or ended what arrives."""
        if not _is_there(cluster, source, held):
            give_up()
            return
        if target and not _is_there(cluster, target, arriving):
            _let_run(cluster, source, held)
            return
        if cluster.site is not None and cluster.site.sent(source, guest):
            later(STEP, complete)
            return
        if cluster.site is not None and target:
            cluster.site.moved(guest, copy)
            _past_vcl(cluster, copy)
        if target:
            _let_run(cluster, target, arriving)
        cluster.put(source, end(held, said))

    def give_up() -> None:
        if target and _is_there(cluster, target, arriving):
            cluster.put(target, end(arriving, ExitReason.DESTROYED))

    later(STEP, connect)
    return copy


def _is_there(cluster: SimCluster, host: str, guest: Guest) -> bool:
    """Whether that run still stands as it stood, whatever mark it has got."""
    same = (it for it in cluster.guests(host) if it.incarnation == guest.incarnation)
    return any(it.life is Life.ALIVE and it.pause is guest.pause for it in same)


def _past_vcl(cluster: SimCluster, guest: Guest) -> None:
    """It writes before any claim names it, and that is not vcl's doing."""
    for qemu in cluster.site.qemus if cluster.site is not None else ():
        qemu.unrecorded |= qemu.incarnation == guest.incarnation


def _let_run(cluster: SimCluster, host: str, guest: Guest) -> None:
    now = next(it for it in cluster.guests(host) if it.incarnation == guest.incarnation)
    cluster.put(host, replace(now, pause=PauseReason.NONE))


def resume(cluster: SimCluster, name: str, on: str = "") -> None:
    """`virsh resume` on that host; without one of a guest that stands still, unless another host has it too:
    it is on its way there."""
    match [it for it in _alive(cluster, name) if it[0] == on] if on else _original(cluster, name):
        case [(host, guest)]:
            cluster.world.say(f"virsh resume {name} on {host}")
            if guest.arrival is Arrival.COMPLETE:
                _past_vcl(cluster, guest)
            cluster.put(host, replace(guest, pause=PauseReason.NONE, arrival=Arrival.HERE))


def destroy(cluster: SimCluster, name: str, on: str = "") -> None:
    """`virsh destroy` on that host, or on every one that has the guest."""
    for host, guest in _alive(cluster, name):
        if on in ("", host):
            cluster.excused.add(guest.incarnation)
            cluster.put(host, end(guest, ExitReason.DESTROYED))


def _alive(cluster: SimCluster, name: str) -> list[tuple[str, Guest]]:
    """By host, the copies of the guest."""
    found = ((host, guest) for host in cluster.hosts for guest in cluster.guests(host))
    return [(host, guest) for host, guest in found if guest.name == name and guest.life is Life.ALIVE]


def _original(cluster: SimCluster, name: str) -> list[tuple[str, Guest]]:
    """The same without a whole copy that a migration has left behind beside another one: that never ran."""
    found = _alive(cluster, name)
    if any(cluster.wire.job(cluster.hosts[host].node, name) for host, _ in found):
        return found
    return [(host, guest) for host, guest in found if guest.arrival is not Arrival.COMPLETE] or found


def remove_lock(cluster: SimCluster, name: RbdName, client: str) -> None:
    """`rbd lock rm`, of the client with that number; it is blocklisted with it."""
    assert cluster.site is not None
    image = cluster.site.images.images.get(name)
    if image is not None and image.lock is not None and image.lock.endswith(f"/{client}"):
        cluster.world.say(f"rbd lock rm {name.spec}")
        cluster.site.images.block(image.lock)
        image.lock = None
