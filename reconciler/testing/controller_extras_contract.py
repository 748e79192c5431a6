"""What a controller may be able to do beyond `Lifecycle`: its promises where it can."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.ports.controller import (
    Adopter,
    Controller,
    DeviceKeeper,
    GuestFreezer,
    GuestPinger,
    Isolator,
    LiveChanger,
    Resetter,
    TpmKeeper,
)
from reconciler.ports.migrator import Guest as MigratingGuest
from reconciler.ports.migrator import Migrator
from reconciler.ports.usage import UsageMeter
from reconciler.resources.changes import AttachDisk, DetachDisk, GrowDisk, Memory, Vcpus
from reconciler.resources.domains import AttachedDisk, DomainPhase, PauseReason, StartRequest
from reconciler.resources.errors import ChangeRefused, ControllerUnavailable, NotFound, NotOurs, StartFailed
from reconciler.resources.migrations import Look
from reconciler.resources.virtualmachine import Cpu, Disk, DiskBus, DiskFormat
from reconciler.testing.controller_hooks import ControllerHooks
from reconciler.testing.domains import CLUSTER, NODE, Domains


class ControllerExtrasContract(ControllerHooks):
    """Each test passes at once where the controller has no such part: vcl then does without."""

    async def test_a_domain_made_by_hand_is_taken_over_and_given_back_as_it_runs(
        self, controller: Controller, domains: Domains
    ) -> None:
        lifecycle, name = controller.lifecycle, "contract-foreign"
        if not isinstance(lifecycle, Adopter):
            return
        uuid = await self.make_foreign(controller, name)
        before, request = await domains.seen(name), replace(self.request(name), uid=uuid)
        found = await lifecycle.stranger(name, timeout=self.patience)
        assert found is not None
        assert (found.uuid, found.running, found.uid, found.obstacle) == (uuid, True, "", "")
        definition = await lifecycle.render(request, timeout=self.patience)
        for _ in range(2):
            await lifecycle.take_over(definition, timeout=self.patience)
            seen = await domains.seen(name)
            assert (seen.uid, seen.cluster_uid, seen.node) == (uuid, CLUSTER, NODE)
            assert (seen.incarnation, seen.phase) == (before.incarnation, before.phase)
        for _ in range(2):
            await lifecycle.give_back(name, uid=uuid, timeout=self.patience)
            assert await domains.seen(name) == before

    async def test_a_domain_that_is_not_there_or_another_is_not_taken_over(
        self, controller: Controller, domains: Domains
    ) -> None:
        lifecycle, name = controller.lifecycle, "contract-foreign"
        if not isinstance(lifecycle, Adopter):
            return
        assert await lifecycle.stranger(name, timeout=self.patience) is None
        definition = await lifecycle.render(self.request(name), timeout=self.patience)
        with pytest.raises(NotFound):
            await lifecycle.take_over(definition, timeout=self.patience)
        await self.make_foreign(controller, name)
        before = await domains.seen(name)
        with pytest.raises(NotOurs):
            await lifecycle.take_over(definition, timeout=self.patience)
        assert await domains.seen(name) == before

    async def test_a_pause_by_an_isolated_node_is_told_from_others_also_by_the_next_daemon(
        self, controller: Controller, domains: Domains
    ) -> None:
        lifecycle = controller.lifecycle
        if not isinstance(lifecycle, Isolator):
            return
        request = self.request()
        await domains.start(request)
        await domains.resume(request.name)
        for _ in range(2):
            await lifecycle.isolate(request.name, timeout=self.patience)
            seen = await domains.seen(request.name)
            assert (seen.phase, seen.pause_reason) == (DomainPhase.PAUSED, PauseReason.ISOLATED)
        domains.lifecycle = (await self.reconnect(controller)).lifecycle
        assert (await domains.seen(request.name)).pause_reason is PauseReason.ISOLATED
        await domains.resume(request.name)
        await domains.lifecycle.set_paused(request.name, True, timeout=self.patience)
        assert (await domains.seen(request.name)).pause_reason is PauseReason.USER

    async def test_isolating_a_paused_domain_leaves_the_pause_somebody_elses(
        self, controller: Controller, domains: Domains
    ) -> None:
        lifecycle = controller.lifecycle
        if not isinstance(lifecycle, Isolator):
            return
        request = self.request()
        await domains.start(request)
        await domains.resume(request.name)
        await lifecycle.set_paused(request.name, True, timeout=self.patience)
        await lifecycle.isolate(request.name, timeout=self.patience)
        assert (await domains.seen(request.name)).pause_reason is PauseReason.USER

    async def test_a_reset_guest_boots_again_in_the_same_domain(self, domains: Domains) -> None:
        lifecycle = domains.lifecycle
        if not isinstance(lifecycle, Resetter):
            return
        request = self.request()
        created = await domains.start(request)
        await domains.resume(request.name)
        for _ in range(2):
            await lifecycle.reset(request.name, timeout=self.patience)
        seen = await domains.seen(request.name)
        assert (seen.phase, seen.incarnation) == (DomainPhase.RUNNING, created.incarnation)
        assert seen.clients == created.clients
        with pytest.raises(NotFound):
            await lifecycle.reset("contract-absent", timeout=self.patience)

    async def test_what_a_running_guest_uses_is_told_until_it_ends(
        self, controller: Controller, domains: Domains
    ) -> None:
        if not isinstance(controller, UsageMeter):
            return
        request = self.request()
        await domains.start(request)
        await domains.resume(request.name)
        (first,) = await controller.usage(timeout=self.patience)
        (later,) = await controller.usage(timeout=self.patience)
        assert first.name == later.name == request.name
        assert later.cpu_seconds >= first.cpu_seconds >= 0
        await domains.end_all()
        assert await controller.usage(timeout=self.patience) == ()

    async def test_a_device_of_the_host_goes_to_one_domain_and_is_told_with_it(
        self, controller: Controller, domains: Domains
    ) -> None:
        if not isinstance(controller, DeviceKeeper):
            return
        known = await controller.devices(timeout=self.patience)
        free = [device.address for device in known if not (device.obstacle or device.domain)]
        if not free:
            return  # nothing that could be given away here
        request = replace(self.request(), devices=(free[0],))
        definition = await domains.lifecycle.render(request, timeout=self.patience)
        assert definition.devices == (free[0],)
        await domains.start(request)
        users = {each.address: each.domain for each in await controller.devices(timeout=self.patience)}
        assert users[free[0]] == request.name
        with pytest.raises(StartFailed):
            await domains.start(replace(self.request("contract-b"), devices=(free[0],)))

    async def test_what_a_tpm_remembers_outlives_the_guest_and_can_be_taken_to_another_host(
        self, controller: Controller, domains: Domains
    ) -> None:
        if not isinstance(controller, TpmKeeper):
            return
        plain = self.request()
        request = replace(plain, spec=replace(plain.spec, tpm=True))
        assert await controller.tpm(request.uid, timeout=self.patience) == {}
        assert (await domains.start(request)).tpm is not False
        await domains.end_all()
        first = await controller.tpm(request.uid, timeout=self.patience)
        await controller.put_tpm(request.uid, {}, timeout=self.patience)  # as it is on another host
        await domains.start(request)
        await domains.end_all()
        other = await controller.tpm(request.uid, timeout=self.patience)
        assert self.maker(other) != self.maker(first)
        await controller.put_tpm(request.uid, first, timeout=self.patience)
        await domains.start(request)
        await domains.end_all()
        again = await controller.tpm(request.uid, timeout=self.patience)
        assert self.maker(again) == self.maker(first)
        await controller.put_tpm(request.uid, {}, timeout=self.patience)

    # live migration, by a controller that can, as far as one host shows it

    async def test_a_guest_that_ended_here_was_not_handed_over(self, domains: Domains) -> None:
        lifecycle, request = domains.lifecycle, self.request()
        if not isinstance(lifecycle, Migrator):
            return
        await domains.start(request)
        await domains.resume(request.name)
        guest = MigratingGuest(name=request.name, uid=request.uid, migration="contract")
        offered = replace(guest, offer=await lifecycle.offer(guest, timeout=self.patience))
        assert await lifecycle.look(offered, timeout=self.patience) is Look.RUNNING
        await lifecycle.destroy(request.name, uid=request.uid, timeout=self.patience)
        await domains.gone(request.name, request.uid)
        assert await lifecycle.look(offered, timeout=self.patience) is Look.ABSENT

    async def test_another_domain_of_its_name_is_not_the_guest(self, controller: Controller) -> None:
        lifecycle, request = controller.lifecycle, self.request("contract-foreign")
        if not isinstance(lifecycle, Migrator):
            return
        await self.make_foreign(controller, request.name)
        guest = MigratingGuest(name=request.name, uid=request.uid, migration="contract")
        assert await lifecycle.look(guest, timeout=self.patience) is Look.ABSENT
        assert await lifecycle.job(guest, timeout=self.patience) is None
        with pytest.raises(NotFound):
            await lifecycle.offer(guest, timeout=self.patience)

    # changes of a running domain, by a controller that can

    def roomy(self) -> StartRequest:
        """A VM with room to grow."""
        request = self.request()
        spec = replace(request.spec, cpu=Cpu(cores=1, max_cores=3), max_memory=256 << 20)
        return replace(request, spec=spec)

    async def test_vcpus_come_while_it_runs_and_never_go(self, domains: Domains) -> None:
        changer, request = domains.lifecycle, self.roomy()
        if not isinstance(changer, LiveChanger):
            return  # every change waits for a restart
        await domains.start(request)
        await domains.resume(request.name)
        definition = await domains.lifecycle.render(request, timeout=self.patience)
        for count, then in ((3, 3), (3, 3), (2, 3)):
            await changer.change(definition, Vcpus(count=count), timeout=self.patience)
            assert (await changer.shape(request.name, timeout=self.patience)).vcpus == then
        with pytest.raises(ChangeRefused, match="room for 3 vCPUs"):
            await changer.change(definition, Vcpus(count=4), timeout=self.patience)

    async def test_memory_beyond_the_maximum_is_refused(self, domains: Domains) -> None:
        changer, request = domains.lifecycle, self.roomy()
        if not isinstance(changer, LiveChanger):
            return
        await domains.start(request)
        await domains.resume(request.name)
        definition = await domains.lifecycle.render(request, timeout=self.patience)
        with pytest.raises(ChangeRefused, match="room for 256 MiB"):
            await changer.change(definition, Memory(size=300 << 20), timeout=self.patience)
        assert (await changer.shape(request.name, timeout=self.patience)).memory == 128 << 20
        assert (await domains.seen(request.name)).memory == 128 << 20

    async def test_a_disk_comes_grows_and_is_then_there(self, domains: Domains, tmp_path: Path) -> None:
        changer, request = domains.lifecycle, self.request()
        if not isinstance(changer, LiveChanger):
            return
        await domains.start(request)
        await domains.resume(request.name)
        (tmp_path / "data").write_bytes(bytes(1 << 20))
        data = AttachedDisk(name="data", path=str(tmp_path / "data"), format=DiskFormat.RAW)
        wanted = replace(request, spec=replace(request.spec, disks=(Disk(name="data"),)), disks=(data,))
        definition = await domains.lifecycle.render(wanted, timeout=self.patience)
        assert "data" not in (await changer.shape(request.name, timeout=self.patience)).disks
        for _ in range(2):
            await changer.change(definition, AttachDisk(disk="data"), timeout=self.patience)
            shape = await changer.shape(request.name, timeout=self.patience)
            assert shape.disks["data"] == data.path
            assert shape.writable is None or "data" in shape.writable
        for size in (2 << 20, 1 << 20):
            await changer.change(definition, GrowDisk(disk="data", size=size), timeout=self.patience)
        with pytest.raises(ChangeRefused):
            await changer.change(definition, GrowDisk(disk="none", size=size), timeout=self.patience)

    async def test_a_cd_is_changed_ejected_and_put_in_again(self, domains: Domains, tmp_path: Path) -> None:
        changer, request = domains.lifecycle, self.request()
        if not isinstance(changer, LiveChanger):
            return

        def having(name: str) -> StartRequest:
            (tmp_path / name).write_bytes(bytes(1 << 20))
            path, disk = str(tmp_path / name), Disk(name="cd", bus=DiskBus.SATA, read_only=True)
            cd = AttachedDisk(name="cd", path=path, format=DiskFormat.RAW, read_only=True)
            return replace(request, spec=replace(request.spec, disks=(disk,)), disks=(cd,))

        await domains.start(having("one"))
        await domains.resume(request.name)
        for name in ("two", "two", "", "", "one"):
            definition = await domains.lifecycle.render(having(name or "one"), timeout=self.patience)
            change = AttachDisk(disk="cd") if name else DetachDisk(disk="cd")
            await changer.change(definition, change, timeout=self.patience)
            shape = await changer.shape(request.name, timeout=self.patience)
            assert shape.disks.get("cd", "") == (str(tmp_path / name) if name else "")
            assert "cd" not in (shape.writable or ())

    async def test_changing_what_is_not_there_is_not_found(self, controller: Controller) -> None:
        changer, request = controller.lifecycle, self.request("contract-absent")
        if not isinstance(changer, LiveChanger):
            return
        definition = await controller.lifecycle.render(request, timeout=self.patience)
        with pytest.raises(NotFound):
            await changer.change(definition, Vcpus(count=2), timeout=self.patience)
        with pytest.raises(NotFound):
            await changer.shape("contract-absent", timeout=self.patience)

    # the other parts

    async def test_a_console_has_one_reader_and_what_it_printed_is_kept(
        self, controller: Controller, domains: Domains
    ) -> None:
        if controller.console is None:
            return  # it has no consoles
        request = self.request()
        await domains.start(request)
        await domains.resume(request.name)
        stream = await controller.console.open(request.name, timeout=self.patience)
        await stream.write(b"\r")
        await stream.close()
        await (await controller.console.open(request.name, timeout=self.patience)).close()
        tail = await controller.console.tail(request.name, 4096, timeout=self.patience)
        assert len(tail) <= 4096
        assert await controller.console.tail("contract-absent", 4096, timeout=self.patience) == b""

    async def test_a_guest_that_says_nothing_gives_empty_facts(
        self, controller: Controller, domains: Domains
    ) -> None:
        if controller.guest is None:
            return  # it cannot look into guests
        request = self.request()
        await domains.start(request)
        info = await controller.guest.info(request.name, timeout=self.patience)
        assert info.ip_addresses == ()
        assert not info.agent_connected

    async def test_a_paused_guest_is_never_said_to_be_silent(
        self, controller: Controller, domains: Domains
    ) -> None:
        if controller.guest is None or not isinstance(controller.guest, GuestPinger):
            return  # it cannot ask guests
        request = self.request()
        await domains.start(request)
        with pytest.raises(ControllerUnavailable):
            await controller.guest.ping(request.name, timeout=1.0)
        with pytest.raises(NotFound):
            await controller.guest.ping("contract-absent", timeout=1.0)

    async def test_the_silence_of_a_reset_guest_is_that_of_another_boot(
        self, controller: Controller, domains: Domains
    ) -> None:
        guest, lifecycle = controller.guest, controller.lifecycle
        if guest is None or not isinstance(guest, GuestPinger) or not isinstance(lifecycle, Resetter):
            return
        request = self.request()
        await domains.start(request)
        await domains.resume(request.name)
        first = await guest.ping(request.name, timeout=1.0)
        assert (await guest.ping(request.name, timeout=1.0)).boot == first.boot
        await lifecycle.reset(request.name, timeout=self.patience)

        async def is_another() -> bool | None:
            with suppress(ControllerUnavailable):  # the hypervisor tells of the reset meanwhile
                return (await guest.ping(request.name, timeout=1.0)).boot != first.boot or None
            return None

        await domains.eventually(is_another)

    async def test_a_guest_that_cannot_answer_is_never_said_to_be_frozen_or_thawed(
        self, controller: Controller, domains: Domains
    ) -> None:
        if controller.guest is None or not isinstance(controller.guest, GuestFreezer):
            return  # snapshots are as after a power cut
        request = self.request()
        await domains.start(request)
        with pytest.raises(ControllerUnavailable):
            await controller.guest.freeze(request.name, timeout=1.0)
        with pytest.raises(ControllerUnavailable):
            await controller.guest.thaw(request.name, timeout=1.0)
        with pytest.raises(NotFound):
            await controller.guest.freeze("contract-absent", timeout=1.0)

    async def test_the_node_has_cpus_and_memory(self, controller: Controller) -> None:
        if controller.host is None:
            return  # it knows nothing of the node
        facts = await controller.host.facts(timeout=self.patience)
        assert facts.cpus >= 1
        assert facts.memory >= 1 << 20
        assert facts.hypervisor
        assert facts.architecture
