"""Takes over a running domain of vcl's that the store's records do not give to anybody, or of which they know
an earlier run: in a store that was made anew or put back, and after a migration that vcl did not make.

Invariants: its images are claimed with it, in one transaction, and by nobody else; what could start a second
copy is gone before; nobody but this very guest has its images in Ceph open. The guest goes on.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from reconciler.loops.disks.access.clients import NetworkClients
from reconciler.loops.disks.identities import identity_of, with_former
from reconciler.loops.disks.preparing import DiskWork, Look
from reconciler.loops.guests.steps.claims import Job, commit_claim, disk_claims, held_by
from reconciler.loops.host.context import NodeContext
from reconciler.loops.store.whereabouts import of_older_store
from reconciler.planning.guests.adopting import as_it_runs
from reconciler.planning.guests.intents import Verb, VerbRequest, going_on, honoured, overtaken
from reconciler.planning.guests.whereabouts import asks
from reconciler.ports.controller import Adopter
from reconciler.resources import keys
from reconciler.resources.devices import device_key, images_in
from reconciler.resources.domains import Definition, Observed
from reconciler.resources.errors import ConflictError
from reconciler.resources.images import is_network_client
from reconciler.resources.inventories import Inventory
from reconciler.resources.kinds import Kind
from reconciler.resources.records import Claim, ClaimPhase, EventType, Intent, Pin, Session, SpecRecord, dump
from reconciler.resources.virtualmachine import RunStrategy


async def take_over(context: NodeContext, disks: DiskWork, clients: NetworkClients, job: Job) -> None:
    """Become its owner where it runs. Raises DiskError, ControllerError, ConflictError, StoreError."""
    domain, record = job.view.seen.observed, job.record
    assert isinstance(domain, Observed)
    assert record is not None
    # What has become of its disks in the manifest since is asked about before its next start.
    vm = context.views.started_with(job.name, job.view.wanted.uid) or job.vm
    assert vm is not None
    settled = [disk for disk in vm.disks if await disks.is_settled(record, disk)]
    vm = replace(vm, host_devices=(), disks=tuple(settled))
    # Its mark keeps the generation that it was started with: what has changed since is still to come to it.
    started = replace(record, metadata=replace(record.metadata, generation=domain.generation))
    look = await disks.look(started, vm, runs=True)
    assert look.definition is not None
    has = await holdings(context, job, look)
    writers = await clients.sole(job.name, images_in(has), _addresses(context))
    await _mark(context, job, look.definition)
    asked = keys.intent(Kind.VIRTUAL_MACHINE, job.name)
    intent, dropped = _asked(context, job.name, domain)
    said = {asked: dump(intent)} if intent != context.views.intent(job.name) else {}
    claim = _claim(context, job, intent, has, (*domain.clients, *writers))
    held = held_by(context, job)
    binding, cache = keys.binding(job.name), context.views.cache
    await commit_claim(
        context,
        job,
        claim,
        compares={
            **{key: cache.revision_of(key) for key in (binding, *said)},
            keys.fence(context.node): 0,
            **{keys.disk(identity): held.get(keys.disk(identity), 0) for identity in claim.disks},
        },
        puts={
            **disk_claims(context, job, claim.disks),
            **await disks.record_volumes(record, vm, has),
            **_pin(context, job, record, domain),
            **_recorded(context, job.name),
            **said,
        },
        deletes=tuple(sorted(held.keys() - {keys.disk(identity) for identity in claim.disks})),
    )
    job.state.memory = replace(job.state.memory, adopted=domain.incarnation)
    context.event(
        EventType.NORMAL, Kind.VIRTUAL_MACHINE, job.name, "Adopted", "found it running and took it over"
    )
    for verb in dropped:
        words = f"`vcl {verb} {job.name}` is dropped: the guest may have had a later word. Ask again"
        context.event(EventType.WARNING, Kind.VIRTUAL_MACHINE, job.name, "RequestDropped", words)


async def holdings(context: NodeContext, job: Job, look: Look) -> tuple[str, ...]:
    """The images that it may write to and the host's devices that it has, as a claim holds them, whatever its
    manifest says by now; with their names in pools. What only its manifest names may be another guest's.
    Where the controller does not tell, the manifest counts, without the images that are not made."""
    wanted = look.prepared.identities
    if not isinstance(job.controller, Adopter):
        return tuple(key for key in wanted if look.images.get(key) != "")
    found = await job.controller.stranger(job.name, timeout=context.deadlines.observe)
    if found is None:
        raise ConflictError(f"the domain {job.name} has ended meanwhile")
    live = {await identity_of(context, path) for path in found.writable}
    named = {image for image in wanted if image.startswith("name/")}
    named -= {name for name, identity in look.images.items() if identity not in live}
    devices = {device_key(context.node, address) for address in found.devices}
    return tuple(sorted(await with_former(context, live) | named | devices))


def _asked(context: NodeContext, name: str, domain: Observed) -> tuple[Intent, tuple[Verb, ...]]:
    """The intent with which the guest goes on, and the requests that are dropped for that."""
    views = context.views
    intent, vm = views.intent(name), views.vm(name)
    if vm is None:
        return intent, ()
    dropped = overtaken(intent, domain, older=of_older_store(views, keys.intent(Kind.VIRTUAL_MACHINE, name)))
    start = VerbRequest(verb=Verb.START, id=context.ids.uuid(), now=context.clock.wall())
    return going_on(intent, dropped, RunStrategy(vm.run_strategy), start), dropped


def _claim(
    context: NodeContext, job: Job, asked: Intent, disks: tuple[str, ...], clients: Iterable[str]
) -> Claim:
    domain, former = job.view.seen.observed, job.view.claim
    assert isinstance(domain, Observed)
    assert job.vm is not None
    own = former if former is not None and former.uid == domain.uid else None
    intent = honoured(asked, own)
    now = tuple(dict.fromkeys(clients))
    before = (*former.former_clients, *former.clients) if former is not None else ()
    return Claim(
        node=context.node,
        machine=context.machine_id,
        uid=job.view.wanted.uid,
        boot_id=context.boot_id,
        session=context.session,
        binding_revision=context.views.cache.revision_of(keys.binding(job.name)),
        phase=ClaimPhase.RUNNING,
        disks=disks,
        clients=now,
        former_clients=tuple(c for c in dict.fromkeys(before) if is_network_client(c) and c not in now),
        generation=domain.generation,
        start=intent.start,
        restart=intent.restart,
        reset=intent.reset,
        resume=intent.resume,
        cut_short=own is not None and own.cut_short,
        stilled=bool(domain.agent_connected) and not asks(former),  # the record that said so may be lost
        controller=job.vm.controller,
        claimed=context.clock.wall(),
    )


def _addresses(context: NodeContext) -> tuple[str, ...]:
    """By which this host reaches Ceph; none known: any client may be its own."""
    session = context.views.record(keys.session(context.node), Session)
    return session.addresses if session is not None else ()


async def _mark(context: NodeContext, job: Job, definition: Definition) -> None:
    """The domain says from now on that it is this cluster's, on this node."""
    domain = job.view.seen.observed
    assert isinstance(domain, Observed)
    marked = domain.is_marked(context.cluster_uid, context.node)
    if marked and not (domain.persistent or domain.autostart):
        return
    if isinstance(job.controller, Adopter):
        await job.controller.take_over(definition, timeout=context.deadlines.act)


def _recorded(context: NodeContext, name: str) -> Mapping[str, bytes]:
    """The node's inventory without the VM: should the host die now, it would keep the VM from starting."""
    key = keys.inventory(context.node)
    said = context.views.record(key, Inventory)
    if said is None:
        return {}
    return {key: dump(replace(said, strays=tuple(stray for stray in said.strays if stray.name != name)))}


def _pin(context: NodeContext, job: Job, record: SpecRecord, domain: Observed) -> Mapping[str, bytes]:
    """What it was started with; a record of this very VM knows it better. It is written anew in either case:
    from now on this store knows where the VM ran last."""
    key = keys.pin(job.name)
    known = context.views.record(key, Pin)
    if known is not None and known.uid == job.view.wanted.uid:
        return {key: dump(known)}
    if job.vm is None:
        return {}
    spec = as_it_runs(record, job.vm, domain)
    uid = job.view.wanted.uid
    pin = Pin(uid=uid, machine=domain.machine, domain_uuid=domain.uid, spec=spec, cpu=domain.processor)
    return {key: dump(pin)}
