"""The one door for other programs: every call has a deadline, and no program outlives its call.

Invariant: when `run` returns, the program has ended; when it raises, the program and its children were sent
SIGKILL. They are a process group of their own, ended by number. When this daemon is killed, the program is
too, by the kernel (where util-linux's setpriv is installed): a qemu-img that goes on alone would write to an
image that the next daemon makes anew. Messages are English.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import shutil
import signal
from asyncio.subprocess import Process
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from reconciler.adapters.host.event_loop import to_the_end

KEPT = 1 << 20
"""How many bytes of each output are kept; the rest is read and dropped."""

LAST_WORDS_SECONDS = 5.0
"""How long a killed program may take to disappear (it may be stuck in the kernel)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Finished:
    """How a program ended. A negative `status` is a signal."""

    status: int
    output: str
    errors: str


async def run(
    command: Sequence[str],
    *,
    timeout: float | None,
    on_output: Callable[[bytes], None] | None = None,
    input: bytes | None = None,
    may_detach: bool = False,
) -> Finished:
    """Run a program to its end, for `timeout` seconds at most (None: until this task is cancelled).

    `input` is what it reads, nothing by default; `on_output` sees each piece of standard output. Raises
    TimeoutError, or OSError when the program cannot be started.

    A child that holds the outputs is waited for too, since it could die of writing to them once they are
    closed. With `may_detach` it is left alone when the time is up, if the program itself has ended.
    """
    output, errors = bytearray(), bytearray()
    process = await _start(command, fed=input is not None)
    try:
        if process.stdin is not None and input is not None:
            process.stdin.write(input)
            process.stdin.close()
        async with asyncio.timeout(timeout):
            *_, status = await asyncio.gather(
                _drain(process.stdout, output, on_output), _drain(process.stderr, errors), process.wait()
            )
    except BaseException as error:
        if not (may_detach and isinstance(error, TimeoutError)) or process.returncode is None:
            await _kill(process)
            raise
        status = process.returncode
    await _close(process)
    return Finished(
        status=status, output=output.decode(errors="replace"), errors=errors.decode(errors="replace")
    )


async def _start(command: Sequence[str], *, fed: bool) -> Process:
    """A cancellation waits the few turns until the pipes are connected. asyncio, cancelled before that, kills
    the program without its children and leaves pipes open."""
    start = asyncio.create_subprocess_exec(
        *bound(command),
        stdin=asyncio.subprocess.PIPE if fed else asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        start_new_session=True,
        env={**os.environ, "LC_ALL": "C", "LANGUAGE": "C"},
    )
    starting = asyncio.create_task(start, eager_start=True)
    try:
        return await to_the_end(starting)
    except asyncio.CancelledError:
        if starting.exception() is None:
            await _kill(starting.result())
        raise


def bound(command: Sequence[str]) -> list[str]:
    """The command such that the kernel kills it with the thread that starts it, which has to live as long as
    the process: that of the event loop, or one that waits for it. Raises FileNotFoundError when there is no
    such program."""
    program = shutil.which(command[0])
    if program is None:
        raise FileNotFoundError(f"there is no program {command[0]}")
    setpriv = _setpriv()
    return [*((setpriv, "--pdeathsig", "KILL", "--") if setpriv else ()), program, *command[1:]]


@functools.cache
def _setpriv() -> str | None:
    return shutil.which("setpriv")


async def _drain(
    stream: asyncio.StreamReader | None, kept: bytearray, on_output: Callable[[bytes], None] | None = None
) -> None:
    while stream is not None and (piece := await stream.read(65536)):
        if on_output is not None:
            on_output(piece)
        kept += piece[: KEPT - len(kept)]


async def _kill(process: Process) -> None:
    """Kill the whole group; then collect its leader."""
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)
    try:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LAST_WORDS_SECONDS):
                await process.wait()
    finally:
        await _close(process)


async def _close(process: Process) -> None:
    """asyncio leaves the pipes open for as long as another process holds them or something in them is unread,
    and has no public way to close them all."""
    if process.stdin is not None and process.stdin.transport.get_write_buffer_size():
        process.stdin.transport.abort()
    process._transport.close()  # type: ignore[attr-defined]
    await asyncio.sleep(0)  # the loop does the closing
