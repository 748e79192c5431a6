"""What a master knows of each node when it judges and fences: from its copy of the store and the mesh."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from reconciler.loops.membership.presence import Membership
from reconciler.loops.store.views import Views
from reconciler.planning.disks.working import working
from reconciler.planning.fencing.failover import silence_of
from reconciler.planning.fencing.judging import Judge, Suspect, Verdict, judge_node
from reconciler.planning.fencing.proofs import vouched
from reconciler.planning.fencing.steps import FenceFacts, FencerInfo, order_of
from reconciler.planning.guests.known_nodes import known_from_before
from reconciler.planning.membership.liveness import Sight, heard, renews, stands_still
from reconciler.planning.membership.machines import Machine, accused, booted_as, called, claimant, machine_of
from reconciler.planning.migration.steps import hosts_of, share_of
from reconciler.planning.timers import Timers
from reconciler.ports.fencer import Fencer
from reconciler.resources import keys
from reconciler.resources.fencing import (
    ConfirmRecord,
    FenceCause,
    FenceMethod,
    FenceOrder,
    FenceRecord,
    FencingPolicy,
    ReturnRecord,
    Silence,
)
from reconciler.resources.infrastructure import NodeSpec
from reconciler.resources.inventories import LEARNT, Learning
from reconciler.resources.kinds import Kind
from reconciler.resources.membership import Heartbeat
from reconciler.resources.migrations import MigrationSide
from reconciler.resources.records import Binding, Claim, DiskClaim, Session

WHOSE = "another machine waits to take the name, and its power may be what the agent switches"
RENAMED = "its host has booted since and is node {}, which the agent would switch off"
DISARMED = "{} is not heard since the store was put back, and may have no armed watchdog"


@dataclass(frozen=True, slots=True, kw_only=True)
class FencingInput:
    """`fencers()`: all there are now. `policy()`: the cluster's present setting. `pools()`: the Ceph
    cluster's fsid by the name of each pool that is on one. `switched_off()`: boot ids of hosts
    that this node has switched off in a stall of Ceph, and seen to be off."""

    node: str
    views: Views
    membership: Membership
    timers: Timers
    fencers: Callable[[], Sequence[Fencer]]
    policy: Callable[[], FencingPolicy]
    pools: Callable[[], Mapping[str, str]]
    switched_off: Callable[[], Collection[str]] = frozenset


class FactReader:
    """Reads everything anew at each call; `resting` is what the caller knows of its own attempts."""

    def __init__(self, given: FencingInput) -> None:
        self._given = given
        self._work: tuple[int, Mapping[str, Claim]] = (-1, {})

    def nodes(self) -> set[str]:
        """Every node that there is something to decide about: those that are being fenced, and those that are
        missed on a channel. The facts of each cost a look at all nodes and all VMs."""
        given = self._given
        records = {item.key.removeprefix(keys.FENCES) for item in given.views.cache.prefix(keys.FENCES)}
        others = given.membership.others()
        return records | {s.name for s in others if not (heard(s, given.timers) and renews(s, given.timers))}

    def facts(self, node: str, resting: frozenset[str]) -> FenceFacts | None:
        """Those of one node; None when its fencing's record cannot be read: then nothing is done."""
        views, timers = self._given.views, self._given.timers
        record = self.record(node)
        if record is None and views.exists(keys.fence(node)):
            return None
        sights, session = self._given.membership.sights(), views.record(keys.session(node), Session)
        sight = next((each for each in sights if each.name == node), None)
        held = self._held(node, record, session)
        host = machine_of(record) if record is not None else accused(node, session, held)
        claims = {vm: self._share(claim, node) for vm, claim in held.items()}
        at_work = {name: claim for name, claim in self._working().items() if claim.node == node}
        bindings = self._bindings(node, claims)
        empty = self._says_empty(sight)
        names = called(host, sight.name if sight is not None else "", sights, timers)
        bare = FenceFacts(
            node=node,
            record=record,
            claims={**claims, **at_work},
            shared=frozenset(d for claim in held.values() if len(hosts_of(claim)) > 1 for d in claim.disks),
            bindings=bindings,
            pools=self._given.pools(),
            resting=resting,
            others=self._others(node),
            settings=self._settings(node),
            session=session,
            host=host,
            back=views.record(keys.returned(node), ReturnRecord),
            word=self._word(node, record, session),
            alive=self._alive(sight, host) | ({host.boot_id} if names else set()),
            empty=empty is not None,
            vouched=vouched(empty, host, machine_of(session), claims, self._written(claims, at_work)),
            silence=self._silence(sight, record),
            unrenewed=sight is not None and heard(sight, timers) and stands_still(sight, timers),
            dated=self._is_dated(node),
        )
        order = order_of(bare, record) if record is not None else None
        there = {name for at, name in bare.others.items() if order is not None and at in order.addresses}
        return replace(
            bare,
            verdict=self._verdict(sight, bare, sights, next(iter(names), "")),
            fencers=self._fencers(order, sight, booted_as(host, there, sights, timers)),
        )

    def record(self, node: str) -> FenceRecord | None:
        """fence/NODE."""
        return self._given.views.record(keys.fence(node), FenceRecord)

    def _working(self) -> Mapping[str, Claim]:
        """What nodes do to images that no VM runs on; read once for all nodes."""
        views = self._given.views
        if self._work[0] != views.cache.revision:
            self._work = (views.cache.revision, working(views.records(keys.DISKS, DiskClaim)))
        return self._work[1]

    def _verdict(
        self, sight: Sight | None, facts: FenceFacts, sights: Sequence[Sight], name: str
    ) -> Verdict | None:
        """`name`: another one under which its host is heard."""
        if sight is None or facts.record is not None or not self._given.policy().methods:
            return None
        membership = self._given.membership
        judge = Judge(
            me=self._given.node,
            sights=sights,
            ran_for=membership.ran_for(),
            power_on=self._given.views.power_on(),
        )
        suspect = Suspect(
            sight=sight,
            renewals=membership.renewals_since_change(sight.name),
            # A host that went down in order has let go of its VMs: those that are to start there again wait.
            owns=bool(facts.claims) or (bool(facts.bindings) and not self._went_down(sight.name)),
            empty=facts.empty,
            off=self._off(sight),
            said_by=facts.word.by if facts.word is not None else "",
            called=name,
        )
        return judge_node(judge, suspect, self._given.timers)

    def _held(self, node: str, record: FenceRecord | None, session: Session | None) -> dict[str, Claim]:
        """The claims that this node must be proven gone for. What another machine of the name has claimed is
        none of a fencing's that is about this one."""
        found = {}
        for vm, claim in self._given.views.records(keys.CLAIMS, Claim).items():
            if node not in hosts_of(claim):
                continue
            if record is None or not claimant(claim, node, session).differs(machine_of(record)):
                found[vm] = claim
        return found

    def _word(self, node: str, record: FenceRecord | None, session: Session | None) -> ConfirmRecord | None:
        """What a person says of the host: in this incident, or, while there is none, since its last start."""
        said = self._given.views.record(keys.confirm(node), ConfirmRecord)
        if said is None:
            return None
        if record is not None:
            return said if (said.incident, said.boot_id) == (record.incident, record.boot_id) else None
        new = not said.incident and session is not None and said.session == session.session
        return said if new else None

    def _share(self, claim: Claim, node: str) -> Claim:
        """The claim, of an open migration with this host's own clients."""
        moving = claim.migration
        key = keys.migrating(moving.id, node) if moving is not None else ""
        said = self._given.views.record(key, MigrationSide) if key else None
        share = share_of(claim, node, said)
        if share.node == claim.node:
            return share
        # The claim notes the machine that the guest comes from, and its session.
        if said is None:
            return replace(share, machine="", boot_id="", session=0)
        return replace(share, machine=said.machine, boot_id="", session=said.session)

    def _bindings(self, node: str, claims: Mapping[str, Claim]) -> tuple[str, ...]:
        """VMs that are bound to the node and held by nobody. One whose claim cannot be read is left alone."""
        views, found = self._given.views, []
        for item in views.cache.prefix(keys.BINDINGS):
            vm = item.key.removeprefix(keys.BINDINGS)
            binding, claim = views.record(item.key, Binding), views.claim(vm)
            unread = claim is None and views.exists(keys.claim(vm))
            held = claim is not None and bool(claim.node)
            if binding is not None and binding.node == node and not (unread or held):
                found.append(vm)
        return tuple(sorted(found))

    def _others(self, node: str) -> dict[str, str]:
        """Whose the storage addresses of the other members are. The session of a node that was deleted
        stays, and its address may be another's by now."""
        views = self._given.views
        return {
            address: other
            for other, session in views.records(keys.SESSIONS, Session).items()
            if other != node and views.exists(keys.member(other))
            for address in session.addresses
        }

    def _went_down(self, node: str) -> bool:
        return self._given.views.node_in_force(node).stops

    def _settings(self, node: str) -> Mapping[str, str]:
        spec = self._given.views.spec(Kind.NODE, node, NodeSpec)
        return spec.fencing if spec is not None else {}

    def _alive(self, sight: Sight | None, host: Machine) -> frozenset[str]:
        """Boots that are seen to be up under the node's name, unless it is another machine by now."""
        found = set()
        if sight is not None and sight.heartbeat is not None and heard(sight, self._given.timers):
            found.add(machine_of(sight.heartbeat))
        if sight is not None and sight.lease is not None and renews(sight, self._given.timers):
            found.add(machine_of(sight.lease))
        return frozenset(speaker.boot_id for speaker in found if not speaker.differs(host))

    def _is_dated(self, node: str) -> bool:
        learning, cache = self._given.views.record(LEARNT, Learning), self._given.views.cache
        return learning is not None and 0 < cache.revision_of(keys.fence(node)) <= learning.since

    def _says_empty(self, sight: Sight | None) -> Heartbeat | None:
        """The heartbeat that says so, if it is one of now."""
        said = sight.heartbeat if sight is not None and heard(sight, self._given.timers) else None
        return said if said is not None and said.empty else None

    def _written(self, claims: Iterable[str], at_work: Mapping[str, Claim]) -> dict[str, int]:
        """At which revision each VM's claim was written, and the keys of each work on images."""
        at = self._given.views.cache.revision_of
        work = {name: max(at(keys.disk(image)) for image in held.disks) for name, held in at_work.items()}
        return {vm: at(keys.claim(vm)) for vm in claims} | work

    def _off(self, sight: Sight) -> bool:
        return sight.heartbeat is not None and sight.heartbeat.boot_id in self._given.switched_off()

    def _silence(self, sight: Sight | None, record: FenceRecord | None) -> Silence | None:
        timers = self._given.timers
        if sight is None:
            return None
        audible = heard(sight, timers)
        if self._off(sight) and sight.heard is not None and not audible:
            # Its lease was not watched in the stall: only the mesh tells since when it is silent.
            return Silence(heard=sight.heard, lease=sight.lease_age, since=sight.heard)
        if renews(sight, timers):
            return None
        if audible and record is not None and record.cause is not FenceCause.STORAGE_LOST:
            return None
        return silence_of(
            sight.heard,
            sight.lease_age + sight.unwatched,
            audible=audible,
            ran_for=self._given.membership.ran_for(),
            cause=record.cause if record is not None else None,
        )

    def _fencers(self, order: FenceOrder | None, sight: Sight | None, renamed: str) -> tuple[FencerInfo, ...]:
        """In the order of the policy's methods. Those of Ceph that the policy does not name any more still
        lift what they once entered. With another machine of the name there, nobody knows whose power an agent
        would switch off."""
        successor = sight is not None and sight.applicant is not None and sight.applicant.node == sight.name
        methods = self._given.policy().methods
        known = self._given.fencers()
        chosen = [f for method in methods for f in known if f.method is method]
        retired = [f for f in known if f.fsid and f.method not in methods]
        void = {FenceMethod.AGENT: WHOSE} if successor else {}
        if renamed:
            void[FenceMethod.AGENT] = RENAMED.format(renamed)
        if order is not None and known_from_before(self._given.views, order.node):
            void[FenceMethod.WATCHDOG] = DISARMED.format(order.node)
        infos = [self._info(f, void.get(f.method) or (f.unready(order) if order else "")) for f in chosen]
        infos += [self._info(fencer, "it is not among the cluster's `fencing.methods`") for fencer in retired]
        return tuple(infos)

    @staticmethod
    def _info(fencer: Fencer, unready: str) -> FencerInfo:
        return FencerInfo(id=fencer.id, method=fencer.method, fsid=fencer.fsid, unready=unready)
