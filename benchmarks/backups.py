"""Backups of an RBD image: vcl beside `rbd export` and `export-diff` with zstd, restic and borg.

    apt-get install restic borgbackup zstd
    python benchmarks/backups.py [--size MIB] [--days DAYS] [--only vcl,rbd] [DIRECTORY]

It starts a Ceph cluster of its own that keeps everything in memory, and fills 70 % of an image with the files
of this machine. Each contender saves the same snapshots: the first one, the next after 1 % has changed, and
then, for the space that they take, one a day with 2 % changed in pieces of 4 to 64 KiB. Then each restores
the last one into a new image. restic and borg are given what `rbd export` prints, since they cannot read RBD.
The disk of DIRECTORY counts as well.
"""

from __future__ import annotations

import argparse
import hashlib
import importlib.util
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import rados
import rbd

from reconciler.adapters.backups.making.engine import Subject, back_up
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import Backup, Plain, backups, restore
from reconciler.adapters.disks.rbd import Clusters
from reconciler.adapters.disks.rbd.backups import restored_image, snapshot_source
from reconciler.adapters.disks.rbd.images import Images

MIB = 1 << 20
IMAGE = "disk"
ROOT = Path(__file__).resolve().parents[1]


def files() -> Iterator[bytes]:
    """The files of this machine, each from a border of 4 KiB on, as a file system has them."""
    for path in sorted(Path("/usr/lib").rglob("*")):
        if path.is_file() and not path.is_symlink():
            data = path.read_bytes()
            yield data + bytes(-len(data) % 4096)


def fill(image: Any, size: int) -> None:
    """Write 70 % of it."""
    at, held = 0, bytearray()
    for data in files():
        held += data
        while len(held) >= 4 * MIB:
            image.write(bytes(held[: 4 * MIB]), at)
            at += 4 * MIB
            del held[: 4 * MIB]
            if at >= 0.7 * size:
                return


def change(image: Any, size: int, share: float, chance: random.Random, words: bytes) -> None:
    """Write so much of it anew, with parts of `words`."""
    used, left = int(0.7 * size), int(share * size)
    with ThreadPoolExecutor(16) as pool:
        while left > 0:
            length = min(left, 4096 << chance.randrange(5))
            source = chance.randrange(len(words) - length)
            pool.submit(
                image.write, words[source : source + length], chance.randrange(used // 4096 - 16) * 4096
            )
            left -= length


class Case:
    """One contender, with a directory of its own. Each step returns its seconds."""

    def __init__(self, place: Path, conf: str) -> None:
        self.place = place / type(self).__name__.lower()
        self.place.mkdir()
        self.conf = conf
        self.rbd = f"rbd --conf {conf} --id admin --no-progress"
        self.prepare()

    def prepare(self) -> None:
        """Before the first one."""

    def save(self, day: int) -> float:
        """The snapshot of that day."""
        raise NotImplementedError

    def load(self, image: str) -> float:
        """The last one, into a new image of that name."""
        raise NotImplementedError

    def space(self) -> float:
        """MiB that it takes."""
        told = subprocess.run(["du", "-sk", "--apparent-size", self.place], capture_output=True, check=True)
        return int(told.stdout.split()[0]) / 1024

    def shell(self, command: str) -> float:
        """Run it."""
        begun = time.perf_counter()
        environment = {
            **os.environ,
            "RESTIC_PASSWORD": "x",
            "BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK": "yes",
        }
        subprocess.run(["bash", "-o", "pipefail", "-c", command], cwd=self.place, env=environment, check=True)
        return time.perf_counter() - begun


class Rbd(Case):
    """Full export, then differences, each through zstd."""

    last = 0

    def save(self, day: int) -> float:
        since = f"--from-snap day{day - 1} " if day else ""
        self.last = day
        return self.shell(f"{self.rbd} export-diff {since}vms/{IMAGE}@day{day} - | zstd -q -T0 > {day}.zst")

    def load(self, image: str) -> float:
        """`rbd import` of a whole export, without the differences that a restore needs here as well."""
        self.shell(f"{self.rbd} export vms/{IMAGE}@day{self.last} - | zstd -q -T0 > ../whole.zst")
        return self.shell(f"zstd -dcq ../whole.zst | {self.rbd} import - vms/{image}; rm ../whole.zst")


class Restic(Case):
    """Cuts the whole image by its content."""

    def prepare(self) -> None:
        self.shell("restic -q init -r repo")

    def save(self, day: int) -> float:
        export = f"{self.rbd} export vms/{IMAGE}@day{day} -"
        return self.shell(f"{export} | restic -q backup -r repo --stdin --stdin-filename disk")

    def load(self, image: str) -> float:
        return self.shell(f"restic -q dump -r repo latest disk | {self.rbd} import - vms/{image}")


class Borg(Case):
    """The same, with its zstd."""

    def prepare(self) -> None:
        self.shell("borg init -e none repo")

    def save(self, day: int) -> float:
        export = f"{self.rbd} export vms/{IMAGE}@day{day} -"
        return self.shell(f"{export} | borg create -C zstd --stdin-name disk repo::day{day} -")

    def load(self, image: str) -> float:
        name = "$(borg list --short --last 1 repo)"
        return self.shell(f"borg extract --stdout repo::{name} disk | {self.rbd} import - vms/{image}")


class Vcl(Case):
    """In a process of its own, as `vcld` would do it. `memory`: MiB at most."""

    memory = 0.0

    def prepare(self) -> None:
        MountedTarget.make(self.place).close()

    def save(self, day: int) -> float:
        return self._child("save", f"day{day}")

    def load(self, image: str) -> float:
        return self._child("load", image)

    def _child(self, *words: str) -> float:
        command = [sys.executable, __file__, "--child", str(self.place), self.conf, *words]
        told = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
        self.memory = max(self.memory, told["memory"])
        return float(told["seconds"])


def child(place: str, conf: str, verb: str, name: str) -> None:
    """One step of vcl."""
    target = MountedTarget(Path(place))
    images = Images(cluster=Clusters().get(conf, "admin"), pool="vms")
    begun = time.perf_counter()
    if verb == "save":
        taken = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(days=int(name[3:]))
        subject = Subject(vm="web1", uid="u", manifest="", taken=taken, level="CrashConsistent")
        with snapshot_source(images, IMAGE, name) as source:
            back_up(target, subject, {"root": source})
    else:
        backup = Backup(target, f"backups/{backups(target)[-1]}.vcl", Plain())
        images.create(name, backup.size("root"))
        with restored_image(images, name, fresh=True) as output:
            restore(backup, "root", target, output)
    seconds = time.perf_counter() - begun
    status = dict(line.split(":") for line in Path("/proc/self/status").read_text().splitlines())
    memory = int(status["VmHWM"].split()[0]) / 1024
    print(json.dumps({"seconds": seconds, "memory": memory}), flush=True)
    os._exit(0)


def cluster_of_its_own(size: int) -> Any:
    """A private Ceph whose OSDs take more than a test needs."""
    spec = importlib.util.spec_from_file_location("vcl_lab_ceph", ROOT / "tests/lab/ceph.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules["vcl_lab_ceph"] = module
    spec.loader.exec_module(module)
    module._CONF = module._CONF.replace("268435456", str(128 * size))
    return module.private_ceph()


def check(context: Any, case: Case, expected: str, size: int) -> float:
    """Restore, compare, and remove the image: the seconds of the first."""
    seconds = case.load("restored")
    with rbd.Image(context, "restored", read_only=True) as image:
        assert digest(image, size) == expected, f"{type(case).__name__} has restored something else"
    rbd.RBD().remove(context, "restored")
    time.sleep(3)  # the OSDs are still at it
    return seconds


def digest(image: Any, size: int) -> str:
    """The SHA-256 of all of it."""
    found = hashlib.sha256()
    for at in range(0, size, 4 * MIB):
        found.update(image.read(at, 4 * MIB))
    return found.hexdigest()


def measure(place: Path, conf: str, size: int, days: int, only: list[str]) -> None:
    kinds: list[Callable[[Path, str], Case]] = [Vcl, Rbd, Restic, Borg]
    chance = random.Random(1)
    with rados.Rados(conffile=conf, name="client.admin") as cluster, cluster.open_ioctx("vms") as context:
        rbd.RBD().create(context, IMAGE, size)
        cases = [kind(place, conf) for kind in kinds if kind.__name__.lower() in only]
        seconds: dict[Case, list[float]] = {case: [] for case in cases}
        with rbd.Image(context, IMAGE) as image:
            fill(image, size)
            words = image.read(0, 64 * MIB)
            for day in range(days + 1):
                if day:
                    change(image, size, 0.01 if day == 1 else 0.02, chance, words)
                image.create_snap(f"day{day}")
                digest(image, size)  # or the first one who reads would wait for what Ceph does but once
                for case in cases:
                    taken = case.save(day)
                    seconds[case].append(taken)
                    if day == 0:
                        seconds[case].append(case.space())
                if day > 1:
                    image.remove_snap(f"day{day - 2}")
            expected = digest(image, size)
        check(context, cases[0], expected, size)
        words = ("first", "MiB/s", "MiB", "1 %", "2 %", "all MiB", "restore")
        print(" " * 8 + "".join(f"{word:>9}" for word in words))
        for case, (first, space, *daily) in seconds.items():
            later = sorted(daily[1:])[len(daily[1:]) // 2] if daily[1:] else 0.0
            again = check(context, case, expected, size)
            print(
                f"{type(case).__name__.lower():8}{first:8.2f}s{0.7 * size / MIB / first:9.0f}{space:9.0f}"
                f"{daily[0]:8.2f}s{later:8.2f}s{case.space():9.0f}{again:8.2f}s",
                flush=True,
            )
            if isinstance(case, Vcl):
                print(f"        at most {case.memory:.0f} MiB of memory")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--size", type=int, default=1024, metavar="MIB")
    parser.add_argument("--days", type=int, default=30)
    parser.add_argument("--only", default="vcl,rbd,restic,borg")
    parser.add_argument("directory", nargs="?")
    options = parser.parse_args()
    size = options.size * MIB
    with (
        tempfile.TemporaryDirectory(prefix="vcl-benchmark-", dir=options.directory) as place,
        cluster_of_its_own(size) as cluster,
    ):
        measure(Path(place), str(cluster.conf), size, options.days, options.only.split(","))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--child"]:
        child(*sys.argv[2:])
    else:
        main()
