"""The node as libvirt sees it: its size, and the profile that definitions are made for.

The profile is read once per connection, with the choice between KVM and QEMU's own emulation: that is proven
(see `prove`) or pinned by configuration.
"""

from __future__ import annotations

import asyncio
import logging
import platform
import xml.etree.ElementTree as ET
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

import libvirt

from reconciler.adapters.libvirt import prove
from reconciler.adapters.libvirt.bridges import bridges
from reconciler.adapters.libvirt.connection import failures
from reconciler.adapters.libvirt.connection.link import Link
from reconciler.adapters.libvirt.connection.options import Options, Virtualization
from reconciler.adapters.libvirt.connection.sentences import Sentence, says
from reconciler.adapters.libvirt.firmware import find_secure_uefi, find_uefi
from reconciler.adapters.libvirt.processors import best, choose, lacks
from reconciler.domainxml.host import HostProfile, UefiFirmware
from reconciler.resources.domains import HostFacts, HostNetworks, StartRequest, host_networks
from reconciler.resources.errors import ControllerUnavailable

log = logging.getLogger(__name__)

_VERSION_STEP = 1000


class LibvirtHost:
    """The Host port, and the source of profiles."""

    def __init__(
        self,
        link: Link,
        options: Options,
        state_dir: Path,
        prover: Callable[[str, Path], prove.Proof] = prove.kvm,
    ) -> None:
        self._link = link
        self._options = options
        self._cache = state_dir / "kvm-proof.json"
        self._prover = prover
        self._kind: asyncio.Task[Literal["kvm", "qemu"]] | None = None
        self._warming: asyncio.Task[None] | None = None
        self._profile: tuple[int, HostProfile] | None = None
        self._chosen: dict[tuple[str, ...], str] = {}

    async def facts(self, *, timeout: float) -> HostFacts:
        """See Host."""
        profile = await self.profile(timeout)
        return await self._link.run(
            lambda connection, _: _facts(connection, profile, self._link.renew),
            timeout=timeout,
            what="ask for the host",
        )

    async def profile(self, timeout: float) -> HostProfile:
        """What definitions are made for. ControllerUnavailable while libvirtd does not answer, or the proof
        of KVM takes longer than `timeout`."""
        session = await self._link.session(timeout=timeout)
        if self._profile is not None and self._profile[0] == session.epoch.number:
            return self._profile[1]
        text = await self._link.run(
            lambda connection, _: connection.getCapabilities(),
            timeout=timeout,
            what="ask for the host's abilities",
            session=session,
        )
        architecture, emulator, machines = machine_types(text)
        kind = await self._virtualization(emulator, timeout)
        profile = HostProfile(
            virtualization=kind,
            architecture=architecture,
            machine_types=machines,
            emulator=emulator,
            uefi=await asyncio.to_thread(find_uefi),
            secure_uefi=await asyncio.to_thread(find_secure_uefi, architecture),
        )
        processor = await self._link.run(
            lambda connection, _: best(connection, profile),
            timeout=timeout,
            what="ask for the CPU of guests",
            session=session,
        )
        self._profile, self._chosen = (session.epoch.number, replace(profile, processor=processor)), {}
        self._kind = None
        return self._profile[1]

    async def processor(self, request: StartRequest, timeout: float) -> str:
        """The CPU that was chosen for the VM, as far as this host has it, or is chosen now; empty when the
        spec says one, or nothing has to be chosen."""
        profile, spec = await self.profile(timeout), request.spec
        wanted = (request.processor,) if request.processor else request.processors
        if not profile.processor or not wanted or spec.cpu.model is not None or spec.domain_xml is not None:
            return ""
        if wanted not in self._chosen:
            self._chosen[wanted] = await self._link.run(
                lambda connection, _: choose(connection, profile, wanted),
                timeout=timeout,
                what="compare CPUs",
            )
        return self._chosen[wanted]

    async def lacks(self, processors: Collection[str], timeout: float) -> tuple[str, ...]:
        """See CpuJudge."""
        profile = await self.profile(timeout)
        if not profile.processor:
            return ()
        return await self._link.run(
            lambda connection, _: tuple(cpu for cpu in processors if lacks(connection, profile, cpu)),
            timeout=timeout,
            what="compare CPUs",
        )

    def begin(self) -> None:
        """Make the profile before the first VM asks for it: a proof that fails takes its time."""
        self._warming = asyncio.create_task(self._warm())

    async def close(self) -> None:
        """Wait for a proof that is under way: its QEMU ends with it."""
        if self._warming is not None:
            self._warming.cancel()
        if self._kind is not None:
            await asyncio.wait([self._kind], timeout=3 * prove.DEADLINE)

    async def _warm(self) -> None:
        try:
            await self.profile(2 * prove.DEADLINE)
        except ControllerUnavailable as error:
            log.info("libvirt: the host's abilities are asked for later: %s", error)

    async def _virtualization(self, emulator: str, timeout: float) -> Literal["kvm", "qemu"]:
        if self._options.virtualization is Virtualization.KVM:
            return "kvm"
        if self._options.virtualization is Virtualization.QEMU:
            return "qemu"
        if self._kind is None:
            self._kind = asyncio.create_task(self._prove(emulator))
        try:
            async with asyncio.timeout(timeout):
                return await asyncio.shield(self._kind)
        except TimeoutError as error:
            raise ControllerUnavailable(
                f"whether KVM works here is not known after {timeout:g} s",
                cure="wait, or set controllers.libvirt.virtualization to kvm or qemu",
            ) from error

    async def _prove(self, emulator: str) -> Literal["kvm", "qemu"]:
        proof = await asyncio.to_thread(self._prover, emulator, self._cache)
        if proof.works:
            return "kvm"
        log.warning("libvirt: guests are emulated, which is slow: %s; once mended, restart vcld", proof.why)
        return "qemu"


def _facts(connection: libvirt.virConnect, profile: HostProfile, renew: Callable[[], None]) -> HostFacts:
    _, mebibytes, cpus, *_ = connection.getInfo()
    version = connection.getVersion()
    parts = (version // _VERSION_STEP**2, version // _VERSION_STEP % _VERSION_STEP, version % _VERSION_STEP)
    return HostFacts(
        cpus=cpus,
        memory=mebibytes << 20,
        hypervisor=f"{connection.getType()} {'.'.join(map(str, parts))}",
        architecture=profile.architecture,
        virtualization=profile.virtualization,
        nvram_template=_template(profile.uefi),
        secure_nvram_template=_template(profile.secure_uefi),
        processor=profile.processor,
        networks=_networks(connection, renew),
    )


def _template(installed: Sequence[UefiFirmware]) -> str:
    return installed[0].nvram_template if installed else ""


def _networks(connection: libvirt.virConnect, renew: Callable[[], None]) -> HostNetworks:
    """Of the host that libvirtd is on; what cannot be told is not known."""
    try:
        active: list[str] | None = connection.listNetworks()
    except libvirt.libvirtError as error:
        if not failures.is_answer(error):
            raise
        active = None  # a libvirt without networks
        if says(error, Sentence.SOCKET_CLOSED):
            renew()  # virtnetworkd was restarted, and this connection never reaches it again
    here = not urlsplit(connection.getURI()).hostname
    try:
        found = bridges() if here else None
    except OSError as error:
        log.warning("libvirt: the host's bridges cannot be listed: %s", error)
        found = None
    return host_networks(found, active)


def machine_types(capabilities: str) -> tuple[str, str, dict[str, str]]:
    """(architecture, emulator, name -> canonical machine type) of this machine's own architecture, from
    libvirt's capabilities. Raises ControllerUnavailable when it has no QEMU."""
    wanted = platform.machine()
    for arch in ET.fromstring(capabilities).iterfind("guest/arch"):
        if arch.get("name") != wanted:
            continue
        emulator = arch.findtext("emulator", "")
        machines = {}
        for machine in arch.iter("machine"):
            name = (machine.text or "").strip()
            if name:
                machines[name] = machine.get("canonical", name)
        if emulator:
            return wanted, emulator, machines
    raise ControllerUnavailable(
        f"libvirt has no QEMU for {wanted} on this node",
        cure="install it (Debian, Ubuntu: qemu-system-x86; Fedora: qemu-kvm; Gentoo: app-emulation/qemu)",
    )
