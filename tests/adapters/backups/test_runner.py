"""Backups by a process beside the daemon, and what they are restored to."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import subprocess
from dataclasses import replace
from pathlib import Path
from threading import Event

import pytest

from reconciler.adapters.backups.opening.to_file import to_file
from reconciler.adapters.backups.reader import MountedReader
from reconciler.adapters.backups.readme import README
from reconciler.adapters.backups.runner import ProcessRunner
from reconciler.adapters.backups.target import MountedTarget
from reconciler.adapters.backups.vcl_restore import Backup, RestoreError, raw_file
from reconciler.resources.backups import BackupJob, BackupTargetSpec
from reconciler.resources.errors import BackupError, BackupStopped, TargetUnavailable
from reconciler.resources.images import Restored
from reconciler.resources.virtualmachine import DiskFormat
from reconciler.testing.backup_runner_contract import BackupRunnerContract, quietly
from tests.adapters.processes import all_end

pytestmark = pytest.mark.slow


MIB = 1 << 20


@pytest.mark.usefixtures("without_ceph")
class TestProcessRunner(BackupRunnerContract):
    @pytest.fixture
    def runner(self, tmp_path: Path) -> ProcessRunner:
        self.place = tmp_path / "target"
        self.place.mkdir()
        MountedTarget.make(self.place).close()
        self.image = tmp_path / "web.raw"
        self.image.write_bytes(os.urandom(MIB) + bytes(7 * MIB) + os.urandom(MIB))
        return ProcessRunner(tmp_path / "boot")

    def target(self) -> BackupTargetSpec:
        return BackupTargetSpec(directory=str(self.place))

    def take_away(self) -> None:
        shutil.rmtree(self.place)
        self.place.mkdir()

    def lose_disk(self) -> None:
        self.image.unlink()

    def disk(self) -> str:
        return str(self.image)

    def job_of_qcow2(self) -> BackupJob:
        job, qcow2 = self.job(1), self.image.with_suffix(".qcow2")
        subprocess.run(["qemu-img", "convert", "-O", "qcow2", self.image, qcow2], check=True)
        return replace(job, disks=(replace(job.disks[0], path=str(qcow2), format=DiskFormat.QCOW2),))

    async def test_what_a_process_says_as_it_crashes_is_in_the_log(
        self, runner: ProcessRunner, caplog: pytest.LogCaptureFixture
    ) -> None:
        with pytest.raises(BackupError, match=r"ValueError.*vcld's log has more"):
            await runner.back_up(replace(self.job(1), taken="never"), quietly)
        assert "Traceback" in caplog.text

    async def test_its_process_runs_nothing_of_the_current_directory(
        self, runner, tmp_path, monkeypatch
    ) -> None:
        (tmp_path / "signal.py").write_text("raise SystemExit('a stranger')")
        monkeypatch.chdir(tmp_path)
        made = await runner.back_up(self.job(1), quietly)
        assert [each.id for each in await self.listed(runner)] == [made.id]

    @pytest.mark.parametrize("left", [b"", bytes(4096)], ids=["empty", "zeros"])
    async def test_a_damaged_list_keeps_no_backup_from_being_made(
        self, runner: ProcessRunner, left: bytes
    ) -> None:
        first = await runner.back_up(self.job(1), quietly)
        (self.place / f"backups/{first.id}.vcl").write_bytes(left)
        second = await runner.back_up(job := self.job(2), quietly)
        listed = [(each.id, each.taken) for each in await self.listed(runner)]
        assert listed == [(first.id, ""), (second.id, job.taken)]

    async def test_a_host_with_another_key_is_told_so(self, runner: ProcessRunner, tmp_path: Path) -> None:
        key = tmp_path / "key"
        key.write_bytes(b"k" * 32)
        target = replace(self.target(), key_file=str(key))
        await runner.back_up(replace(self.job(1), target=target), quietly)
        key.write_bytes(b"k" * 32 + b"\n")
        with pytest.raises(BackupError, match=r"is encrypted with the key \w+; give its key file"):
            await runner.listed(target, "web")

    async def test_the_target_is_not_kept_open_so_it_can_be_unmounted(self, runner: ProcessRunner) -> None:
        made = await runner.back_up(self.job(1), quietly)
        await self.listed(runner)
        await runner.prune(self.target(), [made.id])
        (self.place / README).unlink()
        with pytest.raises(TargetUnavailable):
            await self.listed(runner)
        assert [
            each for each in Path("/proc/self/fd").iterdir() if each.resolve() == self.place.resolve()
        ] == []

    async def test_a_qcow2_image_comes_back_as_a_raw_file_and_as_a_qcow2_one(
        self, runner: ProcessRunner, tmp_path: Path
    ) -> None:
        made = await runner.back_up(self.job_of_qcow2(), quietly)
        assert made.read <= 3 * MIB, "the hole is not read"
        place = MountedTarget(self.place)
        backup = Backup(place, f"backups/{made.id}.vcl", None)
        for name in ("back.raw", "back.qcow2"):
            await asyncio.to_thread(to_file, backup, "root", place, tmp_path / name, lambda done: None)
            same = ["qemu-img", "compare", "-f", "raw", self.image, "-F", name[5:], tmp_path / name]
            subprocess.run(same, check=True)
        with pytest.raises(RestoreError, match="is there already"):
            to_file(backup, "root", place, tmp_path / "back.qcow2", lambda done: None)
        assert sorted(path.name for path in tmp_path.iterdir() if path.name.startswith(".")) == []

    async def test_a_new_image_is_made_of_a_backup_unless_that_is_given_up(
        self, runner: ProcessRunner, tmp_path: Path
    ) -> None:
        made = await runner.back_up(self.job(1), quietly)
        reader, disk = MountedReader(), Restored(directory=str(self.place), id=made.id, disk="root")
        assert reader.size(disk) == 9 * MIB
        with raw_file(str(tmp_path / "new"), 9 * MIB) as output:
            reader.write(disk, output, lambda share: None, Event())
        assert (tmp_path / "new").read_bytes() == self.image.read_bytes()
        stop = Event()
        stop.set()
        with pytest.raises(BackupStopped), raw_file(str(tmp_path / "other"), 9 * MIB) as output:
            reader.write(disk, output, lambda share: None, stop)
        with pytest.raises(BackupError, match="there is no backup web/nothing"):
            reader.size(replace(disk, id="web/nothing"))

    async def test_one_that_is_given_up_is_not_there_and_its_process_has_ended(
        self, runner: ProcessRunner
    ) -> None:
        job = replace(self.job(1), target=replace(self.target(), bandwidth=MIB // 4))
        began = asyncio.Event()
        task = asyncio.ensure_future(runner.back_up(job, lambda done, left, rate: began.set()))
        async with asyncio.timeout(30):
            await began.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert await runner.listed(self.target(), "web") == ()
        made = await runner.back_up(self.job(2), quietly)
        assert [each.id for each in await runner.listed(self.target(), "web")] == [made.id]

    async def test_one_whose_process_is_killed_fails_and_leaves_nobody_at_its_qcow2_image(
        self, runner: ProcessRunner
    ) -> None:
        job = replace(self.job_of_qcow2(), target=replace(self.target(), bandwidth=MIB // 64))
        began = asyncio.Event()
        async with asyncio.timeout(60):
            task = asyncio.ensure_future(runner.back_up(job, lambda done, left, rate: began.set()))
            await began.wait()
            server, worker, socket = _server_of(job.disks[0].path)
            os.kill(worker, signal.SIGKILL)
            shutil.rmtree(socket.parent)
            with pytest.raises(BackupError, match="its process ended with status -9"):
                await task
        await all_end([server])


def _server_of(image: str) -> tuple[str, int, Path]:
    """The process of its qemu-nbd, the parent of that, and its socket."""
    table = subprocess.check_output(["ps", "-ww", "-C", "qemu-nbd", "-o", "pid,ppid,args"], text=True)
    ((server, parent, *_, socket, _),) = [line.split() for line in table.splitlines() if line.endswith(image)]
    return server, int(parent), Path(socket.removeprefix("--socket="))
