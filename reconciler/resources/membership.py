"""What nodes say of themselves: in the store (who belongs to the cluster), in leases and in heartbeats.

Leases and heartbeats are hints: they decide who tries, never who may write. That is decided by what a
transaction compares (SAFETY rule 1).
"""

from __future__ import annotations

from dataclasses import dataclass, field

from reconciler.resources.shutdowns import PowerWord

MESH_PORT = 7480
"""The TCP port of the mesh, unless configured."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Applicant:
    """A daemon that may not begin yet, because a node's VMs may run elsewhere
    (planning/membership/machines.py).

    `node`: the name that it would begin under; `address`, `boot_id`, `machine_id`: of its host. `tries` grows
    with each attempt: by that the others see that it is there. `answered`: the last try that the machine
    which has the name has seen: that one is up.
    """

    node: str
    address: str
    boot_id: str
    machine_id: str
    tries: int = 1
    answered: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Member:
    """One configured node (member/NODE). The majority is counted over these, whether they answer or not.

    `address` is an IP or a name that the others reach it by; `rank` 0 is first in the hierarchy.
    `schemas`: the lowest and the highest store schema that its daemon can work with, as of its last start.
    `applicant`: who waits until nothing of this node's VMs can run any more where they were.
    """

    address: str
    port: int = MESH_PORT
    rank: int = 0
    version: str = ""
    schemas: tuple[int, int] = (1, 1)
    applicant: Applicant | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeHealth:
    """A node's own finding about itself, one line each in `problems`. `load`: one minute's average by cores;
    `disk_free`: of the state directory, in bytes; `store`: its last access to the store succeeded."""

    store: bool = True
    load: float = 0.0
    disk_free: int = 0
    problems: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLease:
    """What a node writes to its lease every second; judged by the local time since it was seen to change.

    (`session`, `renewals`) only ever grows while one host is up. `mastering`: the epoch that the node holds,
    None for none; `successor`: to whom it just left it. `stopped`: the daemon ended in an orderly way, its
    guests run on. `machine_id`: of its host, empty from versions that do not tell.
    """

    node: str
    boot_id: str
    session: int
    renewals: int
    mastering: int | None = None
    successor: str | None = None
    stopped: bool = False
    machine_id: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Heartbeat:
    """What a node tells every other one twice a second.

    `eligible`: it could be master now, `reason` says why not. `epoch`, `master`: the mastership it knows of.
    `hears`: the nodes whose heartbeats it gets. `revision`: how far its copy of the store is. `empty`: it was
    fenced or cut off, and has made sure that no guest of the cluster is left on its host. `waits`: the daemon
    has not reached its store since it began, and sees to none of its guests. `machine_id`: of its host, empty
    from versions that do not tell. `pauses_after`: seconds without any answer from outside, after which the
    node pauses its guests; 0 from versions that wait for longer. `hearsay`, with `empty`: the revision that
    it hears from a master; 0 also from versions whose `empty` says nothing of work on images.
    """

    node: str
    session: int
    boot_id: str
    sequence: int
    machine_id: str = ""
    version: str = ""
    schemas: tuple[int, int] = (1, 1)
    eligible: bool = False
    reason: str = ""
    epoch: int = 0
    master: str = ""
    revision: int = 0
    hears: tuple[str, ...] = ()
    empty: bool = False
    hearsay: int = 0
    waits: bool = False
    pauses_after: float = 0.0
    power: PowerWord = field(default_factory=PowerWord)
    health: NodeHealth = field(default_factory=NodeHealth)
