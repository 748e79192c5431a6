"""People at their keyboards, on any host that is on: they save, apply and remove manifests, and answer when
vcl asks them something."""

from __future__ import annotations

from collections.abc import Mapping
from random import Random

from reconciler.resources import keys
from reconciler.resources.kinds import Kind
from reconciler.sim.people.answers import Answers
from reconciler.sim.scenarios.expect import running, stored
from reconciler.sim.scenarios.invariants import Ancestry
from reconciler.sim.scenarios.verbs import apply
from reconciler.sim.scenarios.writing import manifest, virtual_machine, vm_file
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.site.ports import POOL_NAME
from reconciler.sim.world import Agenda

VMS = ("a", "b", "c", "d", "e", "f")
OTHER_NAME = "vms"
"""Of the same pool."""
OTHER_POOL = "fast"
TEMPLATE = "golden"
"""An Image in the Ceph, and its image."""
GEAR = (
    ("tpm", "true", "abdf"),
    ("firmware", "uefi", "ace"),
    ("device", "gpu", "df"),
    ("maxMemory", "4Gi", "bce"),
    ("startAfter", "[b]", "cd"),
    ("startAfter", "[a, d]", "ef"),
)
"""Field, value, and the VMs that mostly have it. With a GPU in each host, one of three may fail."""


class Users:
    """`disks`: they call disks and pools otherwise now and then; `watchful`: they have guests restarted
    that hang, and leave some off that power themselves off; `gear`: they ask for GEAR."""

    def __init__(
        self,
        cluster: SimCluster,
        files: Ancestry,
        seed: int,
        *,
        disks: bool,
        watchful: bool = False,
        gear: bool = False,
    ) -> None:
        self.saves = 0
        self.acknowledged = 0
        self._cluster = cluster
        self._files = files
        self._renames = disks
        self._watchful = watchful
        self._gear = gear
        self._random = Random(f"{seed}/users")
        self._serial = 0
        self._emptied: list[tuple[str, bytes, bytes]] = []
        self._answers = Answers(cluster, self._random, self._say_disk, choose=disks)

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then. Afterwards they only confirm what they did, and say what they meant."""
        agenda.now_and_then(self._random, pace, self._act)
        self._cluster.world.schedule.call_later(agenda.ends, self._confirm)

    def _act(self) -> None:
        node, vm = self._random.choice(sorted(self._cluster.hosts)), self._random.choice(VMS)
        dice = self._random.random()
        if not self._cluster.world.node(node).on:
            return
        path = vm_file(vm)
        if dice < 0.03:
            self._git(node, "git is in the middle of a merge")
        elif dice < 0.06:
            self._empty(node, path)
        elif dice < 0.15:
            self._remove(node, path)
        elif dice < 0.22:
            self._save(node, path, self._content(["broken", vm]))
        elif dice < 0.6:
            self._save(node, path, self._vm(vm))
        elif dice < 0.95:
            self._apply(node, path, self._vm(vm))
        else:
            self._confirm_on(node)
            self._answers.give(vm)

    def _vm(self, vm: str) -> bytes:
        self._serial += 1
        memory = self._random.choice(("1Gi", "2Gi", "4Gi"))
        disk = {"disk": "1Gi"} if self._cluster.site is not None else {}
        if self._renames:
            disk["called"] = self._random.choice(("root", "root", "root", "system"))
            disk["pool"] = self._random.choice((POOL_NAME, POOL_NAME, OTHER_NAME, OTHER_POOL, ""))
            disk |= {"source": TEMPLATE} if self._random.random() < 0.2 else {}
        more = {"liveness": "{periodSeconds: 2, timeoutSeconds: 1}"} if self._watchful else {}
        if self._gear:
            more |= {key: value for key, value, vms in GEAR if vm in vms and self._random.random() < 0.8}
        text = virtual_machine(vm, note=f"number {self._serial}", memory=memory, **more, **disk)
        if self._watchful and vm in VMS[::2]:  # in the line that stewards replace
            return text.replace(b"spec:\n", b"spec:\n  runStrategy: RerunOnFailure\n")
        return text

    def _say_disk(self, vm: str, disk: Mapping[str, str]) -> None:
        """They answer which image is meant."""
        self._serial += 1
        text = virtual_machine(vm, note=f"asked {self._serial}", disk="1Gi", **disk)
        self._save(min(self._cluster.hosts), vm_file(vm), text)

    def _content(self, words: list[str]) -> bytes:
        return self._note() + manifest(words)

    def _note(self) -> bytes:
        """No two texts are the same."""
        self._serial += 1
        return f"# number {self._serial}\n".encode()

    def _save(self, node: str, path: str, data: bytes) -> None:
        self.saves += 1
        self._cluster.world.say(f"saved on {node}: {path}, {_title(data)}")
        self._cluster.save(node, path, data)

    def _remove(self, node: str, path: str) -> None:
        if path in self._cluster.hosts[node].directory.files:
            self._cluster.world.say(f"removed on {node}: {path}")
            self._cluster.save(node, path, None)

    def _git(self, node: str, busy: str) -> None:
        """It is at work in a directory for a while."""
        self._cluster.world.say(f"{busy} on {node}" if busy else f"git has ended on {node}")
        self._cluster.hosts[node].directory.faults.busy = busy
        self._cluster.hosts[node].directory.hint()
        if busy:
            self._cluster.world.schedule.call_later(self._random.uniform(1.0, 10.0), self._git, node, "")

    def _empty(self, node: str, path: str) -> None:
        """An editor leaves all but nothing of a file, until its person sees that."""
        text = self._cluster.hosts[node].directory.files.get(path)
        if text and b"\napiVersion" in text:
            self._save(node, path, left := self._note())
            self._emptied.append((path, left, text))
            wait = self._random.uniform(1.0, 10.0)
            self._cluster.world.schedule.call_later(wait, self._fill, node, path, left, text)

    def _fill(self, node: str, path: str, left: bytes, text: bytes) -> None:
        if self._cluster.hosts[node].directory.files.get(path) == left:
            self._save(node, path, self._note() + text)

    def _apply(self, node: str, path: str, data: bytes) -> None:
        world = self._cluster.world
        world.say(f"vcl apply on {node}: {path}, {_title(data)}")

        def done(error: str) -> None:
            world.say(f"vcl apply on {node}: {_title(data)}: {error or 'applied'}")
            if error:
                return
            self.acknowledged += 1
            if data not in self._files.history.get(path, ()):
                self._files.broken.append(f"{path}, {_title(data)}, was acknowledged and not stored")

        apply(self._cluster, node, path, data, done)

    def _confirm(self) -> None:
        """Whatever is held back is meant: the users did remove it."""
        for node in sorted(self._cluster.hosts):
            self._confirm_on(node)
            for path, left, text in self._emptied:  # a backup of a directory may have brought one back
                if stored(self._cluster, keys.manifest(path)) not in (None, left):
                    self._fill(node, path, left, text)
        self._answers.end_earlier()
        self._answers.end_namesakes()
        self._answers.end_arrivals()
        self._answers.end_what_is_cut_off()
        self._answers.unlock_what_is_taken_over()
        self._answers.end_what_keeps_a_host_out()
        self._answers.see_to_deletions()
        for vm in VMS:
            self._answers.give(vm)
            if (
                running(self._cluster, vm)
                and stored(self._cluster, keys.spec(Kind.VIRTUAL_MACHINE, vm)) is None
            ):
                self._save(min(self._cluster.hosts), vm_file(vm), self._vm(vm))
        self._cluster.world.schedule.call_later(2.0, self._confirm)

    def _confirm_on(self, node: str) -> None:
        loops = self._cluster.loops(node)
        if loops is not None and loops.manifests.held is not None:
            loops.manifests.confirm(loops.manifests.held.id)


def _title(data: bytes) -> str:
    return data.split(b"\n", 1)[0].decode().removeprefix("# ")
