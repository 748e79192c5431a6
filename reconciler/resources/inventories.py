"""What nodes say of domains that the store's records do not give them (inventory/NODE), and whether the
cluster has learnt what runs where since its store was made, lost or put back (LEARNT).

Reality wins over records: a store that is new or old says nothing about guests that run.
"""

from __future__ import annotations

from dataclasses import dataclass

LEARNT = "learnt"
"""The key of the Learning: one value, written by the master, and by a node whose store was accepted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stray:
    """A domain with vcl's mark that is on a node without a claim of that node, or with one that lacks some
    of its files. `uid`, `cluster_uid`, `node`: as marked; `images`: the paths that it may write to; `since`:
    when the node first saw it so. `runs`: its CPUs do; one that is arriving stands still. `paused`: it
    stands still, and not for a migration."""

    name: str
    uid: str
    cluster_uid: str
    node: str
    clients: tuple[str, ...] = ()
    images: tuple[str, ...] = ()
    since: str = ""
    runs: bool = True
    paused: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Departed:
    """A VM whose run a migration took away that vcl did not make. `word`: its Intent.reset_failures by then.
    From then on only `vcl retry` changes that, and means that it runs nowhere.

    `revision`: of the emptied claim; 0 from a release that did not note it. Of a stray: one at which it had
    left, so that all nodes are asked to look from then on; 0 until that is known. `images`: of a stray only.
    """

    name: str
    uid: str
    word: str = ""
    images: tuple[str, ...] = ()
    revision: int = 0

    def is_of(self, name: str, uid: str, revision: int) -> bool:
        """Whether it is about that emptied claim: a node that is off keeps its note of an earlier one."""
        return (self.name, self.uid) == (name, uid) and self.revision in (0, revision)


@dataclass(frozen=True, slots=True, kw_only=True)
class Inventory:
    """inventory/NODE. `revision`: of the store, as the node knew it before it looked at its hypervisors: it
    answers every question that was written before. 0: it has not looked yet. `left`: the strays that it has
    lost to another host, or may have, and that no node has shown since.
    """

    machine: str
    session: int
    revision: int = 0
    strays: tuple[Stray, ...] = ()
    departed: tuple[Departed, ...] = ()
    left: tuple[Departed, ...] = ()
    at: str = ""

    @property
    def names(self) -> frozenset[str]:
        """The VMs that it is about."""
        return frozenset(each.name for said in (self.strays, self.departed, self.left) for each in said)


@dataclass(frozen=True, slots=True, kw_only=True)
class Learning:
    """That every node is to say what runs on it. `since`: the revision from which on answers count, and up to
    which claims prove nothing; `why`, `by`: what made it necessary, and who wrote it.

    `done`: when a majority had answered; nothing is started or ended before. `unheard`: who had not by then,
    deleted nodes of earlier rounds too; `vms`: what there was then, or before by the nodes' memory, if a
    person had accepted the store; emptied when all have answered in time. `said_off`: hosts that the accepted
    store had as off, by a proof or a person's word, and that nobody has confirmed since. `clusters`: ids of
    lost stores, as the nodes remember them: a guest with such a mark may be on a host that never knew one.
    """

    since: int = 0
    why: str = ""
    by: str = ""
    done: str = ""
    unheard: tuple[str, ...] = ()
    vms: tuple[str, ...] = ()
    said_off: tuple[str, ...] = ()
    clusters: tuple[str, ...] = ()
