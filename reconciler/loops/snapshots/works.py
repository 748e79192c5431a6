"""Long work for VMs: one piece at a time for each, which goes on when nobody waits for it any more."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any

from reconciler.resources.errors import ConflictError, VclError

Progress = Callable[[float], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class Work:
    """What is done for a VM, or was last: `verb` `thing`; `done`: the share of it; `left`: seconds, if that
    is known; `rate`: bytes a second, for some; `error`: why it came to nothing; `result`: what came of it."""

    verb: str
    thing: str
    done: float = 0.0
    left: float | None = None
    rate: float = 0.0
    ended: bool = False
    error: str = ""
    result: Any = None


@dataclass(slots=True)
class _Busy:
    work: Work
    task: asyncio.Task[object] = field(init=False)
    given_up: bool = False


class Works:
    """`cure`: how people see what is under way, with the VM's name for {vm}."""

    def __init__(self, cure: str) -> None:
        self._cure = cure
        self._busy: dict[str, _Busy] = {}

    def of(self, vm: str) -> Work | None:
        """The last one."""
        busy = self._busy.get(vm)
        return busy.work if busy is not None else None

    async def do[T](
        self,
        vm: str,
        verb: str,
        thing: str,
        work: Callable[[Callable[..., None]], Awaitable[T]],
        failed: Callable[[str], None] = lambda words: None,
        *,
        in_turn: bool = False,
    ) -> T:
        """What it gives. `work` is given whom to tell of its progress: the done share, and `left`. Raises
        what it raises, and ConflictError while there is other work for the VM, or after `cancel`. `failed` is
        told why it came to nothing, if it was not refused: whoever waits for that may have gone.
        `in_turn`: it waits for other work instead."""
        while in_turn and (other := self._busy.get(vm)) is not None and not other.task.done():
            await asyncio.wait({other.task})
        before = self.of(vm)
        if before is not None and not before.ended:
            raise ConflictError(
                f"virtualmachine '{vm}' is busy: {before.verb} {before.thing}", cure=self._cure.format(vm=vm)
            )
        busy = self._busy[vm] = _Busy(Work(verb=verb, thing=thing))

        def progress(done: float, left: float | None = None, rate: float = 0.0) -> None:
            busy.work = replace(busy.work, done=done, left=left, rate=rate)

        async def finish() -> T:
            try:
                value = await work(progress)
                busy.work = replace(busy.work, result=value)
                return value
            except VclError as error:
                busy.work = replace(busy.work, error=str(error))
                if not isinstance(error, ConflictError):
                    failed(str(error))
                raise
            except asyncio.CancelledError:
                if not busy.given_up:
                    raise
                words = f"{verb} {thing} was given up, as somebody asked"
                busy.work = replace(busy.work, error=words)
                raise ConflictError(words) from None
            finally:
                busy.work = replace(busy.work, ended=True)

        task = busy.task = asyncio.create_task(finish(), name=f"{verb} {thing} of {vm}")
        busy.task.add_done_callback(lambda task: task.cancelled() or task.exception())
        await asyncio.wait({task})  # `shield` logs what fails after its caller has left
        return task.result()

    def cancel(self, vm: str) -> Work | None:
        """End what is under way; what that was."""
        busy = self._busy.get(vm)
        if busy is None or busy.work.ended:
            return None
        busy.given_up = True
        busy.task.cancel()
        return busy.work
