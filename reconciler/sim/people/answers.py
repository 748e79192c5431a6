"""What people answer when vcl asks them something about a VM: they do what its status says."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from pathlib import PurePath
from random import Random

from reconciler.loops.reports.cluster import view_of
from reconciler.planning.guests.intents import Verb
from reconciler.resources import keys
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.places import DiskPlace
from reconciler.resources.records import Claim, Event, SpecRecord, load
from reconciler.resources.status import MasterStatus, VmNodeStatus
from reconciler.sim.guests.guests import Arrival, Life
from reconciler.sim.people import by_hand
from reconciler.sim.scenarios.expect import running, stored, wanted
from reconciler.sim.scenarios.rest_audit import BY_ITSELF
from reconciler.sim.scenarios.verbs import ask_of_vm, ask_to_unlock
from reconciler.sim.site.cluster import SimCluster

DISK = re.compile(r"disk '(\S+)'")
OLD = re.compile(r"`pool: (\S+), image: (\S+)`")
OLD_POOL = re.compile(r"write `pool: (\S+)`")
NEW = re.compile(r"`replaces: (\S+?)`")
NEW_POOL = re.compile(r"(?:new image|has it in|an image) (\S+)/")
"""What planning/disks/questions.py says."""
GONE = re.compile(r"image '(\S+)' was there before")
END = re.compile(r"`virsh (destroy|shutdown) \S+`|until a person ends it")
EARLIER = re.compile(r"an earlier VM of this name \((?P<uid>\S+)\) still runs on node (?P<node>\S+),")
IN_ITS_PLACE = re.compile(r"the domain on (?P<node>\S+) belongs to another VM of this name \((?P<uid>\S+)\)")
ARRIVED = re.compile(r"that has arrived: `virsh destroy (\S+)`")
CUT_OFF = re.compile(r"has to start anew: `virsh destroy (\S+)`")
HOLDER = re.compile(r"by VM (\S+) on \S+; stop the other one")
WRITER = re.compile(r"`vcl stop (\S+)`, or give this VM an image of its own")
LEFT_BY = re.compile(r"of an earlier run of VM ([^\s;]+)")
LOCKED = re.compile(r"`rbd lock rm -- (\S+)/(\S+) .* client\.(\d+)`")
PATIENT = 10.0
"""Seconds until a question that still stands is answered again."""

Save = Callable[[str, Mapping[str, str]], object]
"""Write the VM's manifest with these words about its disk."""


class Answers:
    """`choose`: they also go on with an old image, and do not only ask for new ones."""

    def __init__(self, cluster: SimCluster, random: Random, save: Save, *, choose: bool) -> None:
        self._cluster = cluster
        self._random = random
        self._save = save
        self._choose = choose
        self._answered: dict[tuple[str, str], float] = {}

    def give(self, vm: str) -> None:
        """If something is asked; and again when another edit took the answer away."""
        cluster, first = self._cluster, min(self._cluster.hosts)
        value = stored(cluster, keys.node_status(Kind.VIRTUAL_MACHINE, vm))
        status = load(VmNodeStatus, value) if value is not None else None
        now = cluster.world.now
        if status is None or now < self._answered.get((vm, status.message), 0.0):
            return
        self._answered[vm, status.message] = now + PATIENT
        if NEW.search(status.failures.message) and wanted(self._cluster, vm):
            self._save(vm, self._disk(status.failures.message))
        elif gone := GONE.search(status.failures.message):
            self._bring_back(gone[1])
        elif locked := LOCKED.search(status.message):
            by_hand.remove_lock(cluster, RbdName(pool=locked[1], image=locked[2]), locked[3])
        elif "not started by vcl" in status.message:
            by_hand.destroy(cluster, vm)
            ask_to_unlock(cluster, first, vm)
        elif "not a client that vcl knows" in status.message or set(LEFT_BY.findall(status.message)) - {vm}:
            ask_to_unlock(cluster, first, vm)  # its own dead clients vcl has to cut off
        elif END.search(status.message) or self._outlives(vm):
            by_hand.destroy(cluster, vm)
        elif running(cluster, vm):
            return
        elif status.failures.reason == "ImageInUse" and self._shares_an_image(vm):
            self._save(vm, {})
        elif holder := self._forgotten_holder(vm, status):
            ask_of_vm(cluster, first, Verb.RESTART, holder)
        elif f"`vcl retry {vm}`" in status.message:
            ask_of_vm(cluster, first, Verb.RETRY, vm)
        elif BY_ITSELF in status.message:
            ask_of_vm(cluster, first, Verb.START, vm)
        elif f"`virsh resume {vm}`" in status.message:
            by_hand.resume(cluster, vm)

    def see_to_deletions(self) -> None:
        """Of whatever VM: a purge can wait for a person as a start can."""
        for item in self._cluster.world.storage.cluster.list(keys.spec(Kind.VIRTUAL_MACHINE, "")).items:
            if (meta := load(SpecRecord, item.value).metadata).deletion_timestamp:
                self.give(meta.name)

    def end_earlier(self, *said: str) -> None:
        """Of whatever VM, also of one that is not theirs: its wait can keep a node from being deleted.
        `said`: only as these messages ask."""
        cluster = self._cluster
        for message in said or self._all_said():
            if asked := EARLIER.search(message) or IN_ITS_PLACE.search(message):
                host = cluster.host_of(asked["node"])
                for guest in cluster.guests(host):
                    if guest.uid == asked["uid"]:
                        by_hand.destroy(cluster, guest.name, host)

    def end_namesakes(self) -> None:
        """As the event RunsTwice asks, and only another VM of the name: two copies of one are vcl's fault."""
        cluster = self._cluster
        events = (load(Event, item.value) for item in cluster.world.storage.cluster.list(keys.EVENTS).items)
        for name in sorted({event.name for event in events if event.reason == "RunsTwice"}):
            claim = load(Claim, stored(cluster, keys.claim(name)) or b"{}")
            for host in cluster.hosts if claim.node else ():
                if any(guest.name == name and guest.uid != claim.uid for guest in cluster.guests(host)):
                    by_hand.destroy(cluster, name, host)

    def end_arrivals(self) -> None:
        """Of a migration that has broken off, and of which an older store knows nothing."""
        cluster = self._cluster
        for message in self._all_said():
            if asked := ARRIVED.search(message):
                for host in cluster.hosts:
                    if (asked[1], Arrival.COMPLETE) in ((it.name, it.arrival) for it in cluster.guests(host)):
                        by_hand.destroy(cluster, asked[1], host)

    def end_what_is_cut_off(self) -> None:
        """Of whatever VM: a guest that an older store did not know when its host was fenced."""
        for message in self._all_said():
            if asked := CUT_OFF.search(message):
                self.give(asked[1])

    def unlock_what_is_taken_over(self) -> None:
        """Of whatever VM: a guest that stands still does not take the lock from a program that has died."""
        site = self._cluster.site
        asked = " ".join(message for message in self._all_said() if "`rbd lock rm` removes" in message)
        for name, image in site.images.images.items() if site is not None and asked else ():
            if image.lock and image.lock not in image.watchers and f"{image.lock}," in asked:
                by_hand.remove_lock(self._cluster, name, image.lock.rpartition("/")[2])

    def end_what_keeps_a_host_out(self) -> None:
        """As `vcl get nodes` asks, and only a guest with another node's mark, or of which its node has read
        no record: any other the node has to end."""
        cluster = self._cluster
        for loops in filter(None, map(cluster.loops, sorted(cluster.hosts))):
            for line in view_of(loops).nodes:
                for name in re.findall(r"virsh destroy ([^\s;`]+)", line.reason):
                    host = cluster.host_of(line.name)
                    daemon = cluster.loops(host)
                    known = (daemon.views.claim(name) or Claim()).uid if daemon else None
                    found = (it for it in cluster.guests(host) if it.name == name)
                    if any(it.node != line.name or known not in (None, it.uid) for it in found):
                        by_hand.destroy(cluster, name, host)

    def _all_said(self) -> list[str]:
        listed, kind = self._cluster.world.storage.cluster.list, Kind.VIRTUAL_MACHINE
        said = [load(VmNodeStatus, it.value).message for it in listed(keys.node_status(kind, "")).items]
        said += [load(MasterStatus, it.value).message for it in listed(keys.master_status(kind, "")).items]
        return said

    def _shares_an_image(self, vm: str) -> bool:
        """Whether a disk of this manifest is an image that is in another, or that vcl has chosen for another
        VM."""
        listed = self._cluster.world.storage.cluster.list
        records = [load(SpecRecord, item.value) for item in listed(keys.spec(Kind.VIRTUAL_MACHINE, "")).items]
        mine, theirs = set[str](), set[str]()
        for record in records:
            name, uid = record.metadata.name, record.metadata.uid
            places = (load(DiskPlace, item.value) for item in listed(keys.places(uid)).items)
            chosen = {place.disk: place.image for place in places}
            images = {
                disk.get("image") or chosen.get(disk["name"], f"{name}.{disk['name']}")
                for disk in record.spec.get("disks", ())
            }
            if name == vm:
                mine = images
            else:
                theirs |= {*images, *chosen.values()}
        return wanted(self._cluster, vm) and bool(mine & theirs)

    def _forgotten_holder(self, vm: str, status: VmNodeStatus) -> str:
        """The VM that runs on its image, if an older store can have forgotten that this is its disk: else
        a purge has to spare the image, and for a start vcl has to unplug it."""
        cluster = self._cluster
        held = (WRITER if wanted(cluster, vm) else HOLDER).search(status.failures.message)
        if held is None or not cluster.world.storage.times_put_back:
            return ""
        return held[1] if running(cluster, held[1]) else ""

    def _outlives(self, vm: str) -> bool:
        """Whether an earlier VM runs under the name of one that they have removed: vcl never ends that, and
        has nothing to start for which it would ask them to."""
        value = stored(self._cluster, keys.spec(Kind.VIRTUAL_MACHINE, vm))
        if value is None or wanted(self._cluster, vm):
            return False
        guests = (guest for host in running(self._cluster, vm) for guest in self._cluster.guests(host))
        uids = {guest.uid for guest in guests if guest.name == vm and guest.life is Life.ALIVE}
        return bool(uids) and load(SpecRecord, value).metadata.uid not in uids

    def _bring_back(self, image: str) -> None:
        """From a trash: an older store knows the image, and not that it was purged."""
        site, files = self._cluster.site, self._cluster.files.files
        for aside in reversed(self._cluster.files.trashed):
            path = aside.replace("/.trash/", "/").rpartition(".")[0]
            if aside in files and PurePath(path).stem == image and path not in files:
                self._cluster.world.say(f"mv -n {aside} {path}")
                files[path] = files.pop(aside)
        if site is None:
            return
        for name, found in list(site.images.trash):
            if name.image == image and name not in site.images.images:
                self._cluster.world.say(f"rbd trash restore {name.spec}")
                site.images.trash.remove((name, found))
                site.images.images[name] = found

    def _disk(self, question: str) -> dict[str, str]:
        """Which image is meant."""
        called = DISK.search(question)
        answer = {"called": called[1]} if called else {}
        old, old_pool, pool = OLD.search(question), OLD_POOL.search(question), NEW_POOL.search(question)
        if self._choose and old is not None and self._random.random() < 0.5:
            return answer | {"pool": old[1], "image": old[2]}
        if self._choose and old is None and old_pool is not None and self._random.random() < 0.5:
            return answer | {"pool": old_pool[1]}
        gives_up = NEW.findall(question)[-1]
        return answer | {"replaces": gives_up, "pool": pool[1] if pool else gives_up.partition("/")[0]}
