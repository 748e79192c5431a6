"""Whether the store is the one this node knew (SAFETY rule 3): a store that shows another cluster, less than
was seen before, or another past, was lost or restored, and then nothing is killed and nothing is started.
Once a person has accepted it, all nodes say first what runs on them (whereabouts.py).

Numbers alone do not tell: in a store that was set back they grow again with all that is written to it, also
by nodes that have noticed. So the transaction that made the last revision seen is remembered by its id.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from reconciler.resources.domains import Observed
from reconciler.resources.membership import Member

ACCEPT = (
    "nothing is started or stopped; put the right store back or, if this one is right, start vcld once with "
    "--accept-store: VMs that run are taken over where they run, and nothing is started or ended before a "
    "majority of the nodes has said what runs on them"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """The most that this node has seen of its store.

    `txn`: the id of the transaction that made `revision`; empty in files of versions that did not note it.
    `session`: the highest number that a session of this node has had, in whatever store.
    `doubted`: the store that came after this was found to be another one, and nobody has accepted it.
    `clusters`: those to which the node belonged before this one, or which it has begun to join.
    `vms`: the names of those that the cluster had: they may run, whatever an older store and the files say.
    `members`: its nodes: those that an older store lacks may run them.
    `forgot`: the node began without a memory, and may still have guests of a cluster that it does not know.
    """

    cluster_uid: str
    revision: int
    epoch: int
    txn: str = ""
    session: int = 0
    doubted: bool = False
    clusters: tuple[str, ...] = ()
    forgot: bool = False
    vms: tuple[str, ...] = ()
    members: Mapping[str, Member] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class StorePast:
    """What this node remembers of its store, for its loops. `clusters`: to which it has belonged; `forgot`:
    these may not be all, and a domain that names the node is its own. `doubt`: why the store was not the
    expected one, when a person has accepted it; `known`: it is the one that this node knew. `vms`, `members`:
    as in Seen; the latter not of another cluster."""

    clusters: tuple[str, ...] = ()
    forgot: bool = True
    doubt: str = ""
    known: bool = False
    vms: tuple[str, ...] = ()
    members: Mapping[str, Member] = field(default_factory=dict)

    def knowing(self, clusters: Iterable[str]) -> StorePast:
        """With the earlier clusters of other nodes: people move guests to hosts that have missed one."""
        return replace(self, clusters=tuple(sorted({*self.clusters, *clusters})))

    def owns(self, domain: Observed, node: str, cluster_uid: str) -> bool:
        """Whether vcl made the domain for this node's cluster, or for one that the node belonged to."""
        named = domain.node == node and bool(domain.uid and domain.cluster_uid)
        return self.surely_owns(domain, cluster_uid) or (self.forgot and named)

    def surely_owns(self, domain: Observed, cluster_uid: str) -> bool:
        """By its cluster's id: a domain that only names the node could be another cluster's on this host."""
        return bool(domain.uid) and domain.cluster_uid in (cluster_uid, *self.clusters)


def doubt(before: Seen | None, now: Seen, then: str | None = None) -> str:
    """Why the store is not to be trusted; empty when it is.

    `then`: the transaction by which the store, as it is now, reached `before.revision`; None when its log
    does not say.
    """
    if before is None:
        return ""
    if before.cluster_uid != now.cluster_uid:
        return f"the store belongs to cluster {now.cluster_uid}, and this node to {before.cluster_uid}"
    if now.revision < before.revision or now.epoch < before.epoch:
        return (
            f"the store is older (revision {now.revision}, epoch {now.epoch}) than what this node has seen "
            f"(revision {before.revision}, epoch {before.epoch})"
        )
    if then and before.txn:
        if then == before.txn:
            return ""
        return (
            f"the store was older than what this node has seen, and was written to since: its revision "
            f"{before.revision} is another one"
        )
    if before.doubted:
        return (
            f"the store was found to be older than what this node has seen (revision {before.revision}), and "
            f"its log no longer says whether it is the right one by now"
        )
    return ""


def joining(before: Seen, now: Seen) -> Seen:
    """What to remember before a guest gets the mark of an accepted store's cluster. The daemon may end before
    the acceptance is complete, and a guest with a mark that its node does not know is started once more."""
    return replace(before, clusters=tuple(sorted({*before.clusters, now.cluster_uid} - {before.cluster_uid})))


def accepted(before: Seen, now: Seen) -> Seen:
    """What to remember of a store that a person has accepted in place of the known one."""
    clusters = {*before.clusters, before.cluster_uid} - {now.cluster_uid}
    return replace(now, session=max(before.session, now.session), clusters=tuple(sorted(clusters)))


def most(before: Seen | None, now: Seen) -> Seen:
    """What to remember from here on, of a store that is trusted."""
    if before is None:
        return now
    if before.cluster_uid != now.cluster_uid:
        return accepted(before, now)
    newer = now if now.revision >= before.revision else before
    return Seen(
        cluster_uid=now.cluster_uid,
        revision=newer.revision,
        epoch=max(before.epoch, now.epoch),
        txn=newer.txn,
        session=max(before.session, now.session),
        clusters=before.clusters,
        vms=newer.vms,
        members=newer.members,
    )
