"""Every program has a deadline, and nothing that was started outlives a call that failed."""

import asyncio
import contextlib
import gc
import os
import signal
import sys
import time
from pathlib import Path

import pytest

from reconciler.adapters.host.subprocesses import KEPT, run
from tests.adapters.processes import all_end, lives


async def test_output_errors_and_status_come_back() -> None:
    done = await run(["/bin/sh", "-c", "echo out; echo err >&2; exit 3"], timeout=30.0)
    assert (done.status, done.output, done.errors) == (3, "out\n", "err\n")


async def test_messages_are_english_and_input_is_empty() -> None:
    done = await run(["/bin/sh", "-c", "echo $LC_ALL; cat"], timeout=30.0)
    assert done.output == "C\n"


async def test_more_input_than_a_pipe_holds_is_read_to_its_end() -> None:
    assert (await run(["wc", "-c"], timeout=30.0, input=bytes(KEPT))).output == f"{KEPT}\n"


@pytest.mark.parametrize(("command", "timeout"), [(["true"], 30.0), (["sleep", "600"], 0.05)])
async def test_input_that_is_not_read_leaves_no_error_in_the_log(command, timeout, caplog) -> None:
    with contextlib.suppress(TimeoutError):
        await run(command, timeout=timeout, input=bytes(KEPT))
    await asyncio.sleep(0.05)
    gc.collect()
    assert [record.message for record in caplog.records if record.levelname == "ERROR"] == []


async def test_a_program_that_has_ended_is_not_waited_for_since_another_holds_its_unread_input() -> None:
    before, script = _pipes(), "exec 3<&0; sleep 600 > /dev/null 2>&1 & echo $!"
    done = await run(["/bin/sh", "-c", script], timeout=30.0, input=bytes(KEPT))
    os.kill(int(done.output), signal.SIGKILL)
    assert _pipes() <= before


@pytest.mark.parametrize(("then", "may_detach"), [("wait", False), ("wait", True), ("exit", False)])
async def test_a_deadline_ends_the_program_and_its_children(tmp_path: Path, then, may_detach) -> None:
    pids = tmp_path / "pids"
    script = f"sleep 600 & echo $! $$ > {pids}; {then}"
    with pytest.raises(TimeoutError):
        await run(["/bin/sh", "-c", script], timeout=2.0, may_detach=may_detach)
    await all_end(pids.read_text().split())


async def test_a_program_that_may_detach_is_taken_at_its_word_while_its_child_holds_the_outputs() -> None:
    before, script = _pipes(), "sleep 600 & echo $!; echo err >&2; exit 3"
    done = await run(["/bin/sh", "-c", script], timeout=2.0, may_detach=True)
    os.kill(int(done.output), signal.SIGKILL)
    assert (done.status, done.errors) == (3, "err\n")
    assert _pipes() <= before


async def test_a_call_that_failed_leaves_no_pipe_open_even_if_another_process_holds_it() -> None:
    holder = []

    def refuse(piece: bytes) -> None:
        holder.append(int(piece))
        raise ValueError("not wanted")

    before = _pipes()
    script = "exec 3<&0; setsid sh -c 'echo $$; exec sleep 600' & wait"
    try:
        with pytest.raises(ValueError, match="not wanted"):
            await run(["/bin/sh", "-c", script], timeout=30.0, on_output=refuse, input=bytes(KEPT))
        assert _pipes() <= before
    finally:
        os.kill(holder[0], signal.SIGKILL)


async def test_a_cancelled_call_ends_the_program(tmp_path: Path) -> None:
    started, pid = asyncio.Event(), []

    def heard(piece: bytes) -> None:
        pid.append(int(piece))
        started.set()

    task = asyncio.create_task(
        run(["/bin/sh", "-c", "echo $$; exec sleep 600"], timeout=None, on_output=heard)
    )
    async with asyncio.timeout(30.0):
        await started.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert not lives(pid[0])


@pytest.mark.parametrize("again", [False, True], ids=["once", "in each turn"])
@pytest.mark.parametrize("turns", range(1, 14))
async def test_a_call_that_is_cancelled_at_its_start_leaves_no_child_and_no_pipe(tmp_path, turns, again):
    before, pids = _pipes(), tmp_path / "pids"
    script = f"exec 3<&0; sleep 600 & echo $! $$ > {pids}; wait"
    task = asyncio.create_task(run(["/bin/sh", "-c", script], timeout=None, input=bytes(KEPT)))
    for _ in range(turns):
        await asyncio.sleep(0)
    child, program = _holding_up_the_loop(pids).split()
    try:
        task.cancel()
        while not task.done():
            await asyncio.sleep(0)
            if again:
                task.cancel()
        assert task.cancelled()
        assert _pipes() <= before
        await all_end([child])
    finally:
        if lives(int(child)):
            os.kill(int(child), signal.SIGKILL)
        await _is_collected(program)


async def test_a_program_is_killed_with_the_process_that_started_it(tmp_path: Path) -> None:
    pid, words = (
        tmp_path / "pid",
        "from reconciler.adapters.host.subprocesses import run; import asyncio, sys; ",
    )
    words += "asyncio.run(run(['/bin/sh', '-c', f'echo $$ > {sys.argv[1]}; exec sleep 600'], timeout=None))"
    daemon = await asyncio.create_subprocess_exec(sys.executable, "-c", words, str(pid))
    async with asyncio.timeout(30.0):
        while not (pid.exists() and pid.read_text().strip()):
            await asyncio.sleep(0.02)
        daemon.kill()
        await daemon.wait()
    await all_end([pid.read_text()])


async def test_a_flood_of_output_is_cut_and_does_not_block() -> None:
    done = await run(["/bin/sh", "-c", f"head -c {3 * KEPT} /dev/zero | tr '\\0' x"], timeout=30.0)
    assert len(done.output) == KEPT


async def test_a_missing_program_is_an_os_error() -> None:
    with pytest.raises(FileNotFoundError):
        await run(["/nowhere/program"], timeout=1.0)


async def _is_collected(pid: str) -> None:
    """A call that is cancelled twice leaves that to the loop, which has to outlive it."""
    async with asyncio.timeout(30.0):
        while Path("/proc", pid).exists():
            await asyncio.sleep(0.02)
    await asyncio.sleep(0.02)


def _holding_up_the_loop(file: Path) -> str:
    """The line that a program writes there; the loop makes no turn meanwhile, as on a busy machine."""
    ends = time.monotonic() + 30.0
    while not (file.exists() and file.read_text()):
        assert time.monotonic() < ends
        time.sleep(0.005)
    return file.read_text()


def _pipes() -> set[str]:
    """The numbers of this process's descriptors that are pipes."""
    return {each.name for each in Path("/proc/self/fd").iterdir() if each.is_fifo()}
