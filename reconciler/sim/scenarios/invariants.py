"""What must hold after every event of a simulated cluster, whatever happens to it.

* One master per epoch, and each epoch follows the one before it.
* Nothing of a master is committed that did not compare the epoch; sessions only grow.
* A claim goes from one node to another only by being emptied, or at the end of a live migration that named
  both, and only the master changes one that names two; each write of one that is held compares its owner's
  session, an image's goes from one VM to another only by being emptied too, and no VM has two running copies.
* What the store has of a file is replaced or removed only by somebody who had seen it, never by an old copy
  that was put back, and only in a transaction that keeps the text.
* A VM that has run gets no new image in place of one that it had, unless its manifest gives that up.
* A purge takes only images that its VM had made, and that are no disk of another.
* The store's copy of a TPM is never replaced by an older one, or by another TPM.
* At most one guest writes to a file, and none to one in the trash, or on which others are built.
* With a Ceph: at most one client that nothing fences may write to an image (writer_audit.py), a fence of
  that Ceph excuses no copy that writes to anything else, and no host is let in while a guest is left on it.
* A copy that a fence excuses does not go on running while its daemon can pause it (zombie_audit.py).
* No watchdog or fence agent is taken to have ended a boot of a host that goes on.
* In a random run, no guest is ended or moved for nothing.
* No loop fails or logs an error, also not for one round or one VM, and none repeats itself without a pause.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from operator import le, lt

from reconciler.loops.manifests.reader import digest
from reconciler.planning.manifests.placing_files import keeps_conflict
from reconciler.resources import keys
from reconciler.resources.domains import PauseReason
from reconciler.resources.fencing import FenceRecord
from reconciler.resources.images import RbdName
from reconciler.resources.records import Claim, DiskClaim, Epoch, Session, load
from reconciler.resources.texts import read
from reconciler.resources.transactions import Committed, Txn, TxnResult
from reconciler.sim.guests.guests import Guest, Life
from reconciler.sim.scenarios.disk_audit import DiskAudit
from reconciler.sim.scenarios.expect import remembered
from reconciler.sim.scenarios.purge_audit import PurgeAudit
from reconciler.sim.scenarios.rest_audit import RestAudit
from reconciler.sim.scenarios.writer_audit import WriterAudit, file_trouble
from reconciler.sim.scenarios.zombie_audit import ZombieAudit
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import SimulationError

PATIENCE = 60.0
"""Seconds that a command may take."""
MASTERS = (keys.BINDINGS, keys.MASTER_STATUS)
"""What only the master writes."""
SPINS, WINDOW = 100, 10.0
"""A node that says the same so often within so many seconds does not pause between its tries."""
ERROR = re.compile(r"ERROR (?!\S+takeovers:|\S+ (this daemon waits|the watchdog stays)|.*No space left)")
"""But for what people must mend: a guest beside the record's, a daemon that is not let in, a full disk,
a watchdog that stays armed."""
FIGURES = re.compile(r"(?<=[ (])[\d.]+(?= )")


class InvariantBroken(SimulationError):
    """Something happened that must never happen."""


class Invariants:
    """Attached to a cluster from now on: the run ends with InvariantBroken at the first event that breaks
    one of them. `rest`: people do no more than those of a random run (rest_audit.py)."""

    def __init__(self, cluster: SimCluster, *, rest: bool = False) -> None:
        self.files = Ancestry(cluster)
        self.writers = WriterAudit(cluster.site, cluster.nodes) if cluster.site is not None else None
        self._cluster = cluster
        self.disks = DiskAudit(self._read)
        self.purges = PurgeAudit(self._read)
        self.rest = RestAudit(cluster, self._read) if rest else None
        self.zombies = ZombieAudit(cluster)
        self._broken: list[str] = []
        self._holders: dict[int, str] = {}
        self._epoch = 0
        self._sessions: dict[str, Session] = {}
        self._claims: dict[str, Claim] = {}
        self._images: dict[str, str] = {}
        self._tpms: dict[str, dict[str, str]] = {}
        self._shut_out: set[str] = set()
        self._zombies: set[str] = set()
        self._runs: list[tuple[str, Guest]] = []
        self._given: object = None
        """What `_runs` follows from; few events change it."""
        self._lines = 0
        self._said: Counter[tuple[str, float, str]] = Counter()
        cluster.world.storage.cluster.judges.append(self._judge)
        cluster.world.always(self.check)

    def check(self) -> None:
        """Called after every event. Raises InvariantBroken."""
        self._one_master_per_epoch()
        fenced = self._fenced()
        self._one_running_copy(fenced)
        self._let_in_empty(fenced)
        self._no_loop_failed()
        self.files.look()
        self.zombies.look()
        broken = [*self._broken, *self.files.broken, *self.disks.broken, *self.purges.broken]
        broken += self.zombies.broken
        if self.rest is not None:
            broken += self.rest.broken
        if self.writers is not None:
            self.writers.look()
            broken += self.writers.broken
        if broken:
            raise InvariantBroken(f"{'; '.join(broken)} ({self._cluster.world.reproducer})")

    def begin_anew(self) -> None:
        """Another store was put in place: what follows is compared with what that one has."""
        store = self._cluster.world.storage.cluster
        self._holders.clear()
        self._sessions.clear()
        self._claims.clear()
        self._images.clear()
        self._tpms.clear()
        self._epoch = 0
        for item in store.list("").items:
            if item.key == keys.EPOCH:
                self._epoch = load(Epoch, item.value).epoch
            elif item.key.startswith(keys.SESSIONS):
                self._sessions[item.key] = load(Session, item.value)
            elif item.key.startswith(keys.CLAIMS):
                self._claims[item.key] = load(Claim, item.value)
            elif item.key.startswith(keys.DISKS):
                self._follow_image(item.key, load(DiskClaim, item.value))
        texts = {keys.manifest_path(item.key): item.value for item in store.list(keys.MANIFESTS).items}
        self.files.begin_anew(texts)
        self.disks.begin_anew()
        if self.rest is not None:
            self.rest.begin_anew()
        if self._cluster.site is not None:
            for qemu in self._cluster.site.qemus:
                qemu.unrecorded = True

    def _read(self, prefix: str) -> dict[str, bytes]:
        return {item.key: item.value for item in self._cluster.world.storage.cluster.list(prefix).items}

    # -- what nodes believe and run --------------------------------------------------------------------

    def _one_master_per_epoch(self) -> None:
        for name, epoch in self._cluster.masters().items():
            holder = self._holders.setdefault(epoch, name)
            if holder != name:
                self._broken.append(f"{holder} and {name} are both master with epoch {epoch}")

    def _one_running_copy(self, fenced: set[str]) -> None:
        hosts = {name: self._cluster.guests(name) for name in self._cluster.hosts}
        given = (hosts, fenced, len(self._zombies))
        if given != self._given:
            self._given, self._runs = given, list(self._running(hosts, fenced))
            self.zombies.note(hosts, self._runs)
            if self.rest is not None:
                self.rest.look(hosts)
            first: dict[str, str] = {}
            for name, guest in self._runs:
                other = first.setdefault(guest.name, name)
                if other != name:
                    self._broken.append(f"vm {guest.name} runs on {other} and on {name}")
        if self._cluster.files.files:
            self._broken.extend(file_trouble(self._cluster.files, self._runs))

    def _running(self, hosts: Mapping[str, Sequence[Guest]], fenced: set[str]) -> Iterator[tuple[str, Guest]]:
        """By host, the guests that may write; not the zombies that storage has shut out, which may spin their
        processors."""
        for name, guests in hosts.items():
            for guest in guests:
                if guest.life is not Life.ALIVE or guest.pause is not PauseReason.NONE:
                    continue
                shut_out = name in fenced or guest.incarnation in self._zombies
                if not shut_out or not all(RbdName.parse(path) for path in guest.writable):
                    yield name, guest

    def _fenced(self) -> set[str]:
        site = self._cluster.site
        return site.barred & self._cluster.hosts.keys() if site is not None else set()

    def _let_in_empty(self, fenced: set[str]) -> None:
        """The whole host's entry goes only when nothing of the cluster on it could write then (rule 15): the
        entries of single clients stay when it makes room for another machine."""
        for name in sorted(self._shut_out - fenced):
            guests = self._cluster.guests(name)
            living = [guest for guest in guests if guest.life is Life.ALIVE and guest.made_by_vcl]
            left = [guest.name for guest in living if not self._is_barred(guest)]
            self._zombies |= {guest.incarnation for guest in living}
            if left:
                self._broken.append(f"{name} was let in with {', '.join(left)} left on it")
        self._shut_out = fenced

    def _is_barred(self, guest: Guest) -> bool:
        """Whether each of its own clients of Ceph is on the blocklist."""
        site = self._cluster.site
        return site is not None and all(site.barred_clients(guest))

    def _no_loop_failed(self) -> None:
        lines = self._cluster.world.log.lines
        for line in lines[self._lines :]:
            if line.caught or ERROR.match(line.text):
                self._broken.append(f"{line.node}: {line.text}")
            said = line.node, line.at // WINDOW, FIGURES.sub("", line.text)
            self._said[said] += 1
            if line.node and self._said[said] == SPINS:
                self._broken.append(f"{line.node} said {SPINS} times within {WINDOW:g} s: {line.text}")
        self._lines = len(lines)

    # -- what the store accepted -----------------------------------------------------------------------

    def _judge(self, txn: Txn, result: TxnResult) -> None:
        if not isinstance(result, Committed):
            return
        self.disks.committed(txn)
        self.purges.committed(txn)
        if self.rest is not None:
            self.rest.committed(txn)
        compared = {compare.key for compare in txn.compares}
        for key in (*(put.key for put in txn.puts), *txn.deletes):
            of_two = key in self._claims and self._claims[key].migration is not None
            if (of_two or key.startswith(MASTERS)) and keys.EPOCH not in compared:
                self._broken.append(f"{key} was written by a transaction that does not compare the epoch")
            if key.startswith(keys.MANIFESTS) and not self.files.keeps(txn, keys.manifest_path(key)):
                self._broken.append(f"{key} was replaced or removed, and its text is not kept")
        for key in txn.deletes:
            self._images.pop(key, None)
            if key.startswith(keys.MANIFESTS):
                self.files.stored(keys.manifest_path(key), None)
        for put in txn.puts:
            if put.key == keys.EPOCH:
                self._follow_epoch(load(Epoch, put.value), compared)
            elif put.key.startswith(keys.SESSIONS):
                self._follow_session(put.key, load(Session, put.value))
            elif put.key.startswith(keys.CLAIMS):
                claim = load(Claim, put.value)
                if claim.node and keys.session(claim.node) not in compared:
                    words = f"{put.key} was written for {claim.node} without comparing its session"
                    self._broken.append(words)
                self._follow_claim(put.key, claim)
            elif put.key.startswith(keys.DISKS):
                self._follow_image(put.key, load(DiskClaim, put.value))
            elif put.key.startswith(keys.FENCES):
                self._follow_fence(load(FenceRecord, put.value))
            elif put.key.startswith(keys.TPMS):
                self._follow_tpm(put.key, remembered(put.value), txn)
            elif put.key.startswith(keys.MANIFESTS):
                self.files.stored(keys.manifest_path(put.key), put.value)

    def _follow_epoch(self, epoch: Epoch, compared: set[str]) -> None:
        if keys.EPOCH not in compared or epoch.epoch != self._epoch + 1:
            self._broken.append(f"epoch {epoch.epoch} of {epoch.holder} follows epoch {self._epoch}")
        self._epoch = epoch.epoch
        holder = self._holders.setdefault(epoch.epoch, epoch.holder)
        if holder != epoch.holder:
            self._broken.append(f"{holder} acted with epoch {epoch.epoch}, which {epoch.holder} took")

    def _follow_fence(self, record: FenceRecord) -> None:
        over = {proof.boot_id for proof in record.watchdog} | {proof.boot_id for proof in record.powered_off}
        for node in self._cluster.world.nodes:
            if node.on and node.boot_id in over:
                self._broken.append(f"{node.name} is up, and taken to be reset or switched off")

    def _follow_tpm(self, key: str, now: dict[str, str], txn: Txn) -> None:
        claims = (load(Claim, put.value) for put in txn.puts if put.key.startswith(keys.CLAIMS))
        if any(not claim.node for claim in claims) and key not in self._tpms:
            return  # a run that an older store takes for the last one
        before, self._tpms[key] = self._tpms.get(key, now), now
        if now["made"] != before["made"] or int(now["starts"]) < int(before["starts"]):
            self._broken.append(f"{key} goes back from {before} to {now}")

    def _follow_session(self, key: str, now: Session) -> None:
        """A higher number, or the same with more clients; a host with a watchdog also writes for that."""
        before, host = self._sessions.get(key), self._cluster.nodes.get(key.removeprefix(keys.SESSIONS))
        grows = le if host is not None and self._cluster.hosts[host].watchdog else lt
        if before is not None and not grows(
            (before.session, {*before.clients}), (now.session, {*now.clients})
        ):
            self._broken.append(f"{key} went from {before.session} to {now.session}")
        self._sessions[key] = now

    def _follow_claim(self, key: str, claim: Claim) -> None:
        before = self._claims.get(key, Claim())
        passed = before.migration is not None and claim.node == before.migration.target
        if before.node and claim.node and before.node != claim.node and not passed:
            self._broken.append(f"{key} went from {before.node} to {claim.node} without being emptied")
        self._claims[key] = claim

    def _follow_image(self, key: str, claim: DiskClaim) -> None:
        holder = claim.operation or claim.vm
        before = self._images.setdefault(key, holder)
        if before != holder:
            self._broken.append(f"{key} went from {before} to {holder} without being emptied")
        self._images[key] = holder


class Ancestry:
    """Where each version of a manifest file came from: the version that its author had before him.

    Contents are told apart by their bytes, so authors must not write the same twice.
    """

    def __init__(self, cluster: SimCluster) -> None:
        self.broken: list[str] = []
        self.history: dict[str, list[bytes | None]] = {}
        """By path, what the store has had."""
        self.stores = 0
        """How often an older store was put back, or accepted once more."""
        self._cluster = cluster
        self._seen: dict[str, dict[str, bytes]] = {name: {} for name in cluster.hosts}
        self._parents: dict[tuple[str, bytes], set[bytes | None]] = {}
        """Several, of an old copy that was put back more than once."""
        self._gone: dict[tuple[str, str], bytes] = {}
        self._removed: dict[str, set[bytes]] = {}
        self._overwritten: set[tuple[str, str, bytes]] = set()
        self._authored: list[tuple[str, str, bytes]] = []
        self._old: set[tuple[str, bytes]] = set()
        self._older_store: set[tuple[str, bytes]] = set()
        self._deleted: dict[tuple[str, str], float] = {}
        cluster.watchers.append(self._written)

    def look(self) -> None:
        """Note what is new in the directories: whoever has a content first wrote it over what was there."""
        for name, host in self._cluster.hosts.items():
            files = host.directory.files
            if host.directory.before_write is None:
                host.directory.before_write = self.look  # or two writes of one moment would look like one
            seen = self._seen.setdefault(name, {})
            if files == seen:
                continue
            for path, data in files.items():
                if not keeps_conflict(path) and (path, data) not in self._parents:
                    self._parents[path, data] = {seen.get(path, self._gone.get((name, path)))}
                    if self._counts_by_time(name):
                        self._older_store.add((path, data))
            for path in seen.keys() - files.keys():
                self._gone[name, path] = seen[path]
                if self._deleting(name, path):
                    self._removed.setdefault(path, set()).add(seen[path])
            self._seen[name] = dict(files)

    def _written(self, node: str, path: str, data: bytes | None) -> None:
        """A user is about to save (None: remove) a file."""
        self.look()
        before = self._cluster.hosts[node].directory.files.get(path)
        if before is not None:
            self._overwritten.add((node, path, before))
            if data is None:
                self._removed.setdefault(path, set()).add(before)
        if data is not None:
            self._authored.append((node, path, data))

    def _counts_by_time(self, node: str) -> bool:
        """Whether what is written there now is yet to be compared with a store that was put back."""
        loops = self._cluster.loops(node)
        compared = loops is not None and not loops.frozen() and loops.manifests.compared
        return bool(self._older_store) and not compared

    def deleted(self, node: str, path: str) -> None:
        """A user deletes by name what the file defines, whatever the cluster has of it by now. The file that
        the command removes counts as removed by him, however late the store hears of it."""
        self._deleted[node, path] = self._cluster.world.now

    def _deleting(self, node: str, path: str) -> bool:
        return self._cluster.world.now - self._deleted.get((node, path), -PATIENCE) < PATIENCE

    def _had(self, path: str, data: bytes) -> bool:
        """Whether the store has had the text, as far as it knows itself: an older one may have been put back
        since."""
        texts = self._cluster.world.storage.cluster.list(keys.texts(path)).items
        digests = {kept.said.digest for kept in read(texts)}
        return data == self.history[path][-1] or digest(data) in digests

    def put_back(self, node: str, backup: Mapping[str, bytes], there: Mapping[str, bytes]) -> None:
        """Old copies take the place of what is there, or was until it was removed; who edits one from now on
        has had both."""
        self.look()
        for path, data in backup.items():
            gone = self._gone.get((node, path))
            if path not in there and gone not in (None, data):
                self._parents.setdefault((path, data), set()).add(gone)
        for path, before in there.items():
            if path not in backup:
                self._removed.setdefault(path, set()).add(before)
            elif backup[path] != before:
                if self._had(path, backup[path]):
                    self._old.add((path, backup[path]))
                else:  # it may have left the history since it was put back last
                    self._old.discard((path, backup[path]))
                self._parents.setdefault((path, backup[path]), set()).add(before)

    def begin_anew(self, texts: Mapping[str, bytes]) -> None:
        """The store has these, whatever it had. What the directories have may be newer, also what was an old
        copy before; which text is the newest is told by times, and clocks may be wrong."""
        self.look()
        self.stores += 1
        self._old.clear()
        self._older_store = {text for seen in (texts, *self._seen.values()) for text in seen.items()}
        for path in {*self.history, *texts}:
            self.history.setdefault(path, []).append(texts.get(path))

    def follows(self, texts: Mapping[str, bytes], there: Mapping[str, bytes]) -> None:
        """Git writes these over what is there, which may have become the store's text meanwhile. They are
        saved anew, whatever backup has brought them as old copies."""
        self._old.difference_update(texts.items())
        for path in texts.keys() & there.keys():
            self._parents.setdefault((path, texts[path]), set()).add(there[path])

    def returned(self, texts: Mapping[str, bytes]) -> None:
        """These count by their times: git lays them back, and has kept them since before an acceptance."""
        self._older_store.update(texts.items())

    def accepted(self, texts: Mapping[str, bytes]) -> None:
        """The store is accepted once more, on a host that has these."""
        self.stores += 1
        self.returned(texts)

    def keeps(self, txn: Txn, path: str) -> bool:
        """Whether a transaction that writes the file leaves what the store has in the history."""
        before = self.history.get(path, [None])[-1]
        same = any(put.key == keys.manifest(path) and put.value == before for put in txn.puts)
        return before is None or same or any(put.key.startswith(keys.texts(path)) for put in txn.puts)

    def stored(self, path: str, data: bytes | None) -> None:
        """The store has this now (None: no such file)."""
        self.look()
        history = self.history.setdefault(path, [])
        before = history[-1] if history else None
        history.append(data)
        if before is None or before == data or (data is not None and (path, data) in self._older_store):
            return
        if data is not None and (path, data) in self._old:
            self.broken.append(f"{path}: {_short(before)} was replaced by the old copy {_short(data)}")
        if data is None:
            if any(self._deleting(node, path) for node in self._seen):
                return
            if before not in self._removed.get(path, ()) and not self._is_ancestor_of_removed(path, before):
                self.broken.append(f"{path}: {_short(before)} was deleted, and nobody who had it removed it")
        elif not self._descends(path, data, before):
            self.broken.append(
                f"{path}: {_short(before)} was replaced by {_short(data)}, whose author had not seen it"
            )

    def lost(self) -> tuple[str, ...]:
        """What users saved and did not overwrite themselves, and that is neither in the history of the store
        nor in a file on the node where it was saved."""
        found = []
        written_over = {(path, before) for (path, _), some in self._parents.items() for before in some}
        for node, path, data in self._authored:
            kept = data in self._cluster.hosts[node].directory.files.values()
            stored = data in self.history.get(path, ())
            replaced = (node, path, data) in self._overwritten or (path, data) in written_over
            if not kept and not stored and not replaced:
                found.append(f"{path} as saved on {node} ({_short(data)}) is nowhere")
        return tuple(found)

    def _descends(self, path: str, data: bytes, ancestor: bytes) -> bool:
        met, last = set[bytes](), {data}
        while last and ancestor not in met:
            last = {
                each for text in last for each in self._parents.get((path, text), ()) if each is not None
            } - met
            met |= last
        return ancestor in met

    def _is_ancestor_of_removed(self, path: str, data: bytes) -> bool:
        return any(self._descends(path, gone, data) for gone in sorted(self._removed.get(path, ())))


def _short(data: bytes) -> str:
    return repr(data.splitlines()[0].decode(errors="replace")) if data else "''"
