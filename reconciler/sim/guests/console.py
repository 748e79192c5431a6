"""Looking into the dummy controller's guests: addresses and a serial console that echoes.

Invariant: a console has one reader at a time, as libvirt has it.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace

from reconciler.ports.controller import ConsoleStream
from reconciler.resources.domains import AgentPing, GuestInfo, PauseReason
from reconciler.resources.errors import AlreadyExists, ControllerUnavailable, NotFound
from reconciler.sim.guests.guests import Guest, Life, address, console_text, press_power
from reconciler.sim.guests.hypervisor import DummyHypervisor


class DummyGuest:
    """Addresses of the documentation ranges, once the guest has booted."""

    def __init__(self, hypervisor: DummyHypervisor) -> None:
        self._hypervisor = hypervisor
        self.clocks: list[str] = []
        """Whose clock was set, in order."""

    async def set_clock(self, name: str, *, timeout: float) -> None:
        await self._hypervisor.gate("set_clock", timeout)
        self.clocks.append(name)

    async def info(self, name: str, *, timeout: float) -> GuestInfo:
        await self._hypervisor.gate("info", timeout)
        guest = self._hypervisor.get(name)
        if guest is None or guest.life is not Life.ALIVE:
            return GuestInfo()
        seen = guest.observed(self._hypervisor.now())
        addresses = (address(guest),) if seen.agent_connected else ()
        vnc = f"127.0.0.1:{5900 + guest.number}"
        return GuestInfo(ip_addresses=addresses, agent_connected=seen.agent_connected, vnc=vnc)

    async def freeze(self, name: str, *, timeout: float) -> int:
        """See GuestFreezer: one file system for each disk."""
        guest = await self._answers("freeze", name, timeout)
        self._hypervisor.put(replace(guest, frozen=True), "frozen")
        return len(guest.disks)

    async def thaw(self, name: str, *, timeout: float) -> None:
        """See GuestFreezer. It hears the power button again. Of one that did not stand still nothing is
        told: whoever thaws it at each event would never rest."""
        guest = await self._answers("thaw", name, timeout)
        if not guest.frozen:
            return
        guest = replace(guest, frozen=False)
        now, faults = self._hypervisor.now(), self._hypervisor.faults.of(name)
        self._hypervisor.put(press_power(guest, now, faults) if guest.pressed else guest, "thawed")

    async def _answers(self, what: str, name: str, timeout: float) -> Guest:
        """The guest, if its agent answers."""
        await self._hypervisor.gate(what, timeout)
        if not (await self.ping(name, timeout=timeout)).answered:
            raise ControllerUnavailable(f"the agent of '{name}' did not answer within {timeout:g} s")
        guest = self._hypervisor.get(name)
        assert guest is not None
        return guest

    async def ping(self, name: str, *, timeout: float) -> AgentPing:
        """See GuestPinger."""
        await self._hypervisor.gate("ping", timeout)
        guest = self._with_agent(name)
        alive = bool(guest.observed(self._hypervisor.now()).agent_connected)
        hangs = self._hypervisor.faults.of(name).hangs_after
        if hangs is not None and guest.booted is not None:
            alive = alive and self._hypervisor.now() < guest.booted + hangs
        if not alive:
            await asyncio.sleep(timeout)
            if _boot(self._with_agent(name)) != _boot(guest):
                raise ControllerUnavailable(f"'{name}' was rebooted while its agent was asked")
        return AgentPing(answered=alive, boot=_boot(guest))

    def _with_agent(self, name: str) -> Guest:
        guest = self._hypervisor.get(name)
        if guest is None or guest.life is not Life.ALIVE:
            raise NotFound(f"there is no domain '{name}'")
        if not guest.agent or guest.pause is not PauseReason.NONE:
            raise ControllerUnavailable(f"'{name}' is paused, or has no channel for an agent")
        return guest


def _boot(guest: Guest) -> str:
    return f"{guest.incarnation} {guest.booted}"


class DummyConsoleStream:
    """Prints what the guest printed, then echoes what is typed."""

    def __init__(self, console: DummyConsole, name: str, printed: bytes) -> None:
        self._console = console
        self._name = name
        self._bytes: asyncio.Queue[bytes] = asyncio.Queue()
        self._open = True
        if printed:
            self._bytes.put_nowait(printed)

    async def read(self) -> bytes:
        if not self._open and self._bytes.empty():
            return b""
        return await self._bytes.get()

    async def write(self, data: bytes) -> None:
        self._console.typed(self._name, data)
        self._bytes.put_nowait(data)

    async def close(self) -> None:
        self._open = False
        self._console.closed(self._name)
        self._bytes.put_nowait(b"")


class DummyConsole:
    """One reader at a time, as libvirt has it."""

    def __init__(self, hypervisor: DummyHypervisor) -> None:
        self._hypervisor = hypervisor
        self._connected: set[str] = set()
        self._typed: dict[str, bytes] = {}

    async def open(self, name: str, *, timeout: float) -> ConsoleStream:
        await self._hypervisor.gate("console", timeout)
        guest = self._hypervisor.get(name)
        if guest is None or guest.life is not Life.ALIVE:
            raise NotFound(f"there is no domain '{name}'")
        if name in self._connected:
            raise AlreadyExists(f"somebody is connected to the console of '{name}'", cure="close that first")
        self._connected.add(name)
        return DummyConsoleStream(self, name, console_text(guest, self._hypervisor.now()).encode())

    async def tail(self, name: str, limit: int, *, timeout: float) -> bytes:
        await self._hypervisor.gate("console", timeout)
        guest = self._hypervisor.get(name)
        printed = console_text(guest, self._hypervisor.now()).encode() if guest else b""
        return (printed + self._typed.get(name, b""))[-limit:] if limit > 0 else b""

    def typed(self, name: str, data: bytes) -> None:
        """Remember the echo, for `tail`."""
        self._typed[name] = (self._typed.get(name, b"") + data)[-65536:]

    def closed(self, name: str) -> None:
        """Its reader has gone."""
        self._connected.discard(name)
