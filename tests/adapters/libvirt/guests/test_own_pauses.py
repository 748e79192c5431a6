"""A pause of vcl's own stays known as that, whatever meets it: nobody ends one that looks like a person's."""

import asyncio
import signal

import libvirt
import pytest

from reconciler.resources.domains import DomainPhase, PauseReason

pytestmark = [pytest.mark.libvirt, pytest.mark.slow]

PATIENCE = 60


@pytest.fixture
async def lifecycle(domains, vm):
    """With `web` running."""
    await domains.start(vm("web"))
    await domains.resume("web")
    return domains.lifecycle


@pytest.fixture
def by_hand(lifecycle, libvirtd):
    """`web` as virsh has it."""
    with libvirt.open(libvirtd.uri) as connection:
        yield connection.lookupByName("web")


def paused_before(call, lifecycle, monkeypatch, *arguments):
    """The thread that next makes this call of libvirt is overtaken by a whole pause."""
    real, loop = getattr(libvirt.virDomain, call), asyncio.get_running_loop()

    async def pause():
        await lifecycle.isolate("web", timeout=PATIENCE)
        await lifecycle.inventory(timeout=PATIENCE)

    def late(domain, *given):
        if set(arguments) <= set(given):
            monkeypatch.setattr(libvirt.virDomain, call, real)
            asyncio.run_coroutine_threadsafe(pause(), loop).result()
        return real(domain, *given)

    monkeypatch.setattr(libvirt.virDomain, call, late)


async def test_a_slow_look_that_has_seen_the_guest_run(lifecycle, domains, monkeypatch):
    paused_before("autostart", lifecycle, monkeypatch)
    assert (await domains.seen("web")).phase is DomainPhase.RUNNING
    assert (await domains.seen("web")).pause_reason is PauseReason.ISOLATED


@pytest.mark.parametrize("mark", ["vclstarting", "vclisolated"])
async def test_the_end_of_the_pause_before_it(lifecycle, domains, monkeypatch, mark):
    await lifecycle.isolate("web", timeout=PATIENCE)
    paused_before("setMetadata", lifecycle, monkeypatch, mark)
    await lifecycle.set_paused("web", False, timeout=PATIENCE)
    assert (await domains.seen("web")).pause_reason is PauseReason.ISOLATED


async def test_a_look_of_the_next_daemon_while_qemu_has_not_answered(
    lifecycle, domains, libvirtd, open_controller, by_hand
):
    (qemu,), successor = libvirtd.guests(), open_controller()
    await successor.open()
    qemu.signal(signal.SIGSTOP)
    try:
        pause = asyncio.create_task(lifecycle.isolate("web", timeout=PATIENCE))
        while not pause.done() and by_hand.controlInfo()[0] != libvirt.VIR_DOMAIN_CONTROL_OCCUPIED:
            await asyncio.sleep(0.02)
        look = asyncio.create_task(successor.lifecycle.observe("web", timeout=PATIENCE))
        await asyncio.wait([look], timeout=2)  # newer libvirt lets it wait for QEMU
    finally:
        qemu.signal(signal.SIGCONT)
    await asyncio.gather(pause, look)
    await successor.close()
    assert "vclisolated" in by_hand.XMLDesc()
    assert (await domains.seen("web")).pause_reason is PauseReason.ISOLATED


async def test_a_migration_that_breaks_off_just_before_it(lifecycle, domains, monkeypatch):
    monkeypatch.setattr(libvirt.virDomain, "jobStats", lambda _: {"type": libvirt.VIR_DOMAIN_JOB_UNBOUNDED})
    await lifecycle.isolate("web", timeout=PATIENCE)
    assert (await domains.seen("web")).pause_reason is PauseReason.ISOLATED


async def test_once_a_person_has_ended_it_the_next_pause_is_theirs(lifecycle, domains, by_hand):
    await lifecycle.isolate("web", timeout=PATIENCE)
    by_hand.resume()
    async with asyncio.timeout(PATIENCE):
        while "vclisolated" in by_hand.XMLDesc():
            await domains.seen("web")
    by_hand.suspend()
    assert (await domains.seen("web")).pause_reason is PauseReason.USER
