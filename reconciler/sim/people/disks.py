"""What people do to pools and images: another default pool, a template that is started or loses its manifest,
a VM that is renamed, or deleted with its disks, two that name one image, a file that is half there."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random

from reconciler.resources import keys
from reconciler.resources.images import RbdName
from reconciler.resources.kinds import Kind
from reconciler.resources.virtualmachine import DiskFormat
from reconciler.sim.ceph import SimImage
from reconciler.sim.people import by_hand
from reconciler.sim.people.answers import Answers
from reconciler.sim.people.users import OTHER_NAME, OTHER_POOL, TEMPLATE, VMS
from reconciler.sim.scenarios.expect import stored, wanted
from reconciler.sim.scenarios.invariants import Ancestry
from reconciler.sim.scenarios.verbs import ask_to_delete
from reconciler.sim.scenarios.writing import CLUSTER, cluster_text, document, virtual_machine, vm_file
from reconciler.sim.site.ceph import POOL
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.site.ports import POOL_NAME
from reconciler.sim.world import Agenda

FILES = "files"
"""A directory that all hosts see."""
BASE = "base"
"""An Image in it, and the VM that writes to that."""
IMAGE_FILE = f"{BASE}-image.yaml"
"""The node on which it is removed has no such file until no VM needs the Image; the others do."""
CLONES = ("g", "h")
"""VMs whose disks are built on it."""
RENAMED = ("i", "j")
"""The names of one VM, in the file of the first."""
HEIRS = ("k", "l")
"""VMs that name the same image."""
PAIR = ("m", "n")
"""VMs in one file, which is called as the first."""
THEIR_VMS = (BASE, *CLONES, *RENAMED, *HEIRS, *PAIR)


class DiskPeople:
    """With a pool under two names, another pool, a shared directory, and templates in both."""

    def __init__(self, cluster: SimCluster, files: Ancestry, seed: int) -> None:
        self._cluster = cluster
        self._files = files
        self._random = Random(f"{seed}/disks")
        self._serial = 0
        self._given_up = [BASE]
        self._said: dict[str, Mapping[str, str]] = {}
        self._answers = Answers(cluster, self._random, self._say_disk, choose=True)

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Furnish the site, and act now and then."""
        self._furnish()
        acts = (
            self._default,
            self._image,
            self._no_image,
            self._start_template,
            self._stop_template,
            self._clone,
            self._purge,
            self._rename,
            self._inherit,
            self._purge_heir,
            self._copy_half,
        )
        agenda.now_and_then(self._random, 2 * pace, lambda: self._act(self._random.choice(acts)))

    def put_in_order(self) -> None:
        """They take back what cannot be, and from then on do what vcl asks of them."""
        if all(wanted(self._cluster, vm) for vm in HEIRS):
            self._given_up.append(self._random.choice(HEIRS))
        self._image(min(self._cluster.hosts))
        self._answer()

    def _answer(self) -> None:
        for vm in self._given_up:  # soon after a backup was put back, a file that goes is written again
            self._save(min(self._cluster.hosts), vm_file(vm), None)
        for vm in THEIR_VMS:
            self._answers.give(vm)
            unknown = stored(self._cluster, keys.spec(Kind.VIRTUAL_MACHINE, vm)) is None
            if unknown and self._cluster.world.storage.times_put_back:  # else vcl has to end it
                by_hand.destroy(self._cluster, vm)
        self._cluster.world.schedule.call_later(2.0, self._answer)

    def _say_disk(self, vm: str, disk: Mapping[str, str]) -> None:
        first, self._said[vm] = min(self._cluster.hosts), disk
        if vm in PAIR:
            self._save(first, vm_file(PAIR[0]), self._pair())
        elif vm not in self._given_up:
            self._save(first, vm_file(RENAMED[0] if vm in RENAMED else vm), self._small(vm, **disk))

    def _furnish(self) -> None:
        cluster, first = self._cluster, min(self._cluster.hosts)
        assert cluster.site is not None
        cluster.site.images.images[RbdName(pool=POOL, image=TEMPLATE)] = SimImage(id="601d", size=1 << 30)
        cluster.files.add(f"/{FILES}/{BASE}.qcow2", size=1 << 30, format=DiskFormat.QCOW2)
        directory = f"{{type: directory, directory: {{path: /{FILES}, format: qcow2, shared: true}}}}"
        for kind, name, spec in (
            ("StoragePool", OTHER_NAME, f"{{type: rbd, rbd: {{pool: {POOL}}}}}"),
            ("StoragePool", OTHER_POOL, f"{{type: rbd, rbd: {{pool: {OTHER_POOL}}}}}"),
            ("StoragePool", FILES, directory),
            ("Image", TEMPLATE, f"{{pool: {POOL_NAME}, image: {TEMPLATE}}}"),
        ):
            cluster.save(first, f"{name}.yaml", document(kind, name, spec))
        self._image(first)

    def _act(self, act: Callable[[str], None]) -> None:
        node = self._random.choice(sorted(self._cluster.hosts))
        if self._cluster.world.node(node).on:
            act(node)

    def _note(self) -> str:
        self._serial += 1
        return f"disks {self._serial}"

    def _save(self, node: str, path: str, data: bytes | None) -> None:
        if data is not None or path in self._cluster.hosts[node].directory.files:
            self._cluster.world.say(f"{'removed' if data is None else 'saved'} on {node}: {path}")
            self._cluster.save(node, path, data)

    def _default(self, node: str) -> None:
        """It is for disks to come."""
        pool = self._random.choice((POOL_NAME, OTHER_POOL))
        self._save(node, CLUSTER, cluster_text(pool, self._note()))

    def _image(self, node: str) -> None:
        """The template's manifest comes."""
        text = document("Image", BASE, f"{{pool: {FILES}, image: {BASE}}}", self._note())
        self._save(node, IMAGE_FILE, text)

    def _no_image(self, node: str) -> None:
        """It goes; not for vcl, while VMs need it."""
        self._save(node, IMAGE_FILE, None)

    def _start_template(self, node: str) -> None:
        """A VM that writes to it."""
        text = virtual_machine(BASE, note=self._note(), disk="1Gi", pool=FILES, image=BASE)
        self._save(node, vm_file(BASE), text)

    def _stop_template(self, node: str) -> None:
        self._save(node, vm_file(BASE), None)

    def _clone(self, node: str) -> None:
        vm = self._random.choice(CLONES)
        text = virtual_machine(vm, note=self._note(), disk="1Gi", pool=FILES, source=BASE)
        self._save(node, vm_file(vm), text)

    def _purge(self, node: str, vms: tuple[str, ...] = (*VMS, *CLONES, BASE, BASE)) -> None:
        vm = self._random.choice(vms)
        self._files.deleted(node, vm_file(vm))
        ask_to_delete(self._cluster, node, Kind.VIRTUAL_MACHINE, vm)

    def _small(self, vm: str, **fields: str) -> bytes:
        return virtual_machine(vm, note=self._note(), memory="64Mi", disk="1Gi", **fields)

    def _rename(self, node: str) -> None:
        """Now and then they say what is to become of the other name's image."""
        name, before = self._random.sample(RENAMED, 2)
        said = self._random.choice(
            ({}, {}, {"image": f"{before}.root"}, {"replaces": f"{POOL_NAME}/{before}.root"})
        )
        self._save(node, vm_file(RENAMED[0]), self._small(name, **said))

    def _inherit(self, node: str) -> None:
        """By either name of its pool, or by none; or a file, of which no storage tells who has it open."""
        vm, pool = self._random.choice(HEIRS), self._random.choice((POOL_NAME, OTHER_NAME, "", FILES, FILES))
        said = self._random.choice(({}, {"replaces": f"{pool or POOL_NAME}/data"}))
        self._save(node, vm_file(vm), self._small(vm, pool=pool, image="data", **said))

    def _purge_heir(self, node: str) -> None:
        self._purge(node, HEIRS)

    def _copy_half(self, node: str) -> None:
        """A copy ends after the first document, or anywhere, and is made again later."""
        text = self._pair()
        anywhere = self._random.randrange(text.index(b"apiVersion"), len(text))
        self._save(node, vm_file(PAIR[0]), text[: self._random.choice((text.index(b"---"), anywhere))])
        wait = self._random.uniform(1.0, 20.0)
        self._cluster.world.schedule.call_later(
            wait, lambda: self._save(node, vm_file(PAIR[0]), self._pair())
        )

    def _pair(self) -> bytes:
        texts = (self._small(vm, deletionPolicy="Delete", **self._said.get(vm, {})) for vm in PAIR)
        return b"---\n".join(texts)
