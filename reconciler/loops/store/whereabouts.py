"""Where VMs run beside the records, as this node's copy of the store shows it: for agents and the master."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from reconciler.loops.store.views import Views
from reconciler.planning.guests.known_nodes import NODE_KEYS, known_nodes
from reconciler.planning.guests.whereabouts import (
    Found,
    Missed,
    Nodes,
    Running,
    asks,
    elsewhere,
    find,
    is_sought,
    unheard,
    unlearnt,
    unseen,
)
from reconciler.resources import keys
from reconciler.resources.inventories import Inventory
from reconciler.resources.kinds import Kind


class Whereabouts:
    """`heard()`: the members that answer on the mesh, this node included. `opening()`: why nothing may be
    done before this node's question is in the store; empty when it has none. `shared()`: the pools that every
    node sees."""

    def __init__(
        self,
        views: Views,
        node: str,
        heard: Callable[[], frozenset[str]] = frozenset,
        opening: Callable[[], str] = str,
        shared: Callable[[], frozenset[str]] = frozenset,
    ) -> None:
        self._views = views
        self._node = node
        self._heard = heard
        self.opening = opening
        self._shared = shared
        self._nodes: Nodes | None = None
        views.cache.subscribe(self._note)

    def _note(self, changed: frozenset[str]) -> None:
        if any(key.startswith(NODE_KEYS) for key in changed):
            self._nodes = None

    def nodes(self) -> Nodes:
        """What is known of all nodes now."""
        heard = self._heard()
        if self._nodes is None or self._nodes.heard != heard:
            members = (item.key for item in self._views.cache.prefix(keys.MEMBERS))
            self._nodes = known_nodes(self._views, members, heard)
        return self._nodes

    def _names(self, prefix: str) -> list[str]:
        return [item.key.removeprefix(prefix) for item in self._views.cache.prefix(prefix)]

    def waits(self) -> str:
        """Why nothing may be started or ended on any node yet; empty when it may."""
        return self.opening() or unlearnt(self.nodes())

    def elsewhere(self, name: str, *, here: bool = False) -> str:
        """Why this node must not start the VM: it runs on another one, or may. `here`: why it must not take
        over what runs on it."""
        missed = self._missed(name, here=here)
        return elsewhere(missed, self.nodes(), self._node) if missed is not None else ""

    def is_sought(self, name: str) -> bool:
        """Whether the VM must not be forgotten yet: its guest may have moved to another node."""
        missed = self._missed(name)
        return missed is not None and asks(missed.claim) and is_sought(missed, self.nodes())

    def _missed(self, name: str, *, here: bool = False) -> Missed | None:
        views = self._views
        record = views.spec_record(Kind.VIRTUAL_MACHINE, name)
        if record is None:
            return None
        return Missed(
            name=name,
            uid=record.metadata.uid,
            claim=views.claim(name),
            revision=views.cache.revision_of(keys.claim(name)),
            word=views.intent(name).reset_failures or "",
            here=here,
        )

    def unseen(self, name: str, identities: Sequence[str]) -> str:
        """Why a VM with these images may run on a node that was never heard of it."""
        nodes = self.nodes()
        if not unheard(nodes):
            return ""
        revision = self._views.cache.revision_of(keys.pin(name))
        claim, record = self._views.claim(name), self._views.spec_record(Kind.VIRTUAL_MACHINE, name)
        begun = bool((claim and claim.node) or (record and record.metadata.deletion_timestamp))
        return unseen(name, identities, revision, nodes, self._shared(), begun=begun)

    def never_heard(self, name: str) -> tuple[str, ...]:
        """Who may have had that VM before the store was accepted, and has said nothing since; a deleted node
        counts until the VM has run. Who is waited for (`unseen`) is left out only while the VM is not
        claimed: images are made under a claim, and that wait may be over by then, or never have been."""
        nodes, claim = self.nodes(), self._views.claim(name)
        if nodes.learning is None or name not in nodes.learning.vms:
            return ()
        asked = nodes.members.union(nodes.learning.unheard if outdated(self._views, name) else ())
        silent = unheard(replace(nodes, members=asked, down=frozenset()))
        waited = () if claim is not None and claim.node else unheard(nodes)
        return tuple(node for node in silent if node not in waited)

    def anywhere(self, name: str, identities: Sequence[str]) -> str:
        """Why a VM that no record gives to anybody may run all the same, on whatever node; empty when it is
        off for sure."""
        held = self.find([name]).held.get(name, "")
        return self.waits() or held or self.elsewhere(name) or self.unseen(name, identities)

    def find(self, names: Iterable[str]) -> Found:
        """What runs without a record, of these VMs."""
        nodes, views = self.nodes(), self._views
        listed = {stray.name for said in nodes.inventories.values() for stray in said.strays}
        running = []
        for name in sorted(listed & set(names)):
            record = views.spec_record(Kind.VIRTUAL_MACHINE, name)
            if record is not None:
                claim, binding = views.claim(name), views.binding(name)
                running.append(Running(name=name, uid=record.metadata.uid, claim=claim, binding=binding))
        return find(running, nodes)

    def concerned(self, key: str) -> frozenset[str]:
        """The VMs to be looked at again when this inventory has changed: those that it names, and those that
        wait for an answer."""
        views = self._views
        said = views.record(key, Inventory)
        named = said.names if said is not None else frozenset[str]()
        return frozenset(named | {name for name in self._names(keys.CLAIMS) if asks(views.claim(name))})


def outdated(views: Views, name: str) -> bool:
    """Whether what the store says of the VM's last start is from before a person accepted the store: anything
    may have become of it."""
    return of_older_store(views, keys.pin(name))


def of_older_store(views: Views, key: str) -> bool:
    """Whether a person has accepted the store, and the record was not written since."""
    learning = views.learning()
    return bool(learning.by) and views.cache.revision_of(key) <= learning.since


def known_vms(views: Views, *more: str) -> tuple[str, ...]:
    """The names of all VMs, of those that there were before the store was accepted, and these."""
    return tuple(sorted({*views.names(Kind.VIRTUAL_MACHINE), *views.learning().vms, *more}))
