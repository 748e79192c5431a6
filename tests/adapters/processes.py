"""Whether the programs that an adapter has started are still there."""

import asyncio
import os
from pathlib import Path


async def all_end(pids: list[str]) -> None:
    """SIGKILL ends a process when the kernel gets to it, on a busy machine later than the sender goes on."""
    async with asyncio.timeout(30.0):
        while any(lives(int(pid)) for pid in pids):
            await asyncio.sleep(0.02)


def lives(pid: int) -> bool:
    """Whether it runs; one that was killed and not yet collected by its parent does not."""
    try:
        state = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()[0]
    except FileNotFoundError, ProcessLookupError:
        return False
    return state not in "ZX" and pid != os.getpid()
