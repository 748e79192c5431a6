"""A person's word, and the hardware watchdog's protocol on a fake device."""

from __future__ import annotations

import errno
import struct
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.adapters.fencing.manual import ManualFencer
from reconciler.adapters.fencing.watchdog import NoWatchdog, Watchdog
from reconciler.resources.errors import FenceFailed, StoreUnavailable
from reconciler.resources.fencing import ConfirmedDown, ConfirmRecord, FenceOrder
from reconciler.testing.fencer_contract import CountingGuard

ORDER = FenceOrder(id="id", node="r3", incident="r3-5", boot_id="boot-1")
WORD = ConfirmRecord(incident="r3-5", boot_id="boot-1", by="kim", at="2026-01-31T12:00:00Z")


def manual(word: ConfirmRecord | None) -> ManualFencer:
    async def read(node: str) -> ConfirmRecord | None:
        assert node == "r3"
        return word

    return ManualFencer(read)


async def test_a_confirmation_of_this_incident_and_boot_is_a_proof() -> None:
    proof = await manual(WORD).fence(ORDER, CountingGuard(), timeout=1.0)
    assert proof == ConfirmedDown(incident="r3-5", boot_id="boot-1", by="kim", at=WORD.at)


async def test_without_a_confirmation_the_command_to_give_it_is_named() -> None:
    with pytest.raises(FenceFailed, match="vcl node confirm-down r3"):
        await manual(None).fence(ORDER, CountingGuard(), timeout=1.0)


@pytest.mark.parametrize("word", [replace(WORD, incident="r3-4"), replace(WORD, boot_id="boot-0")])
async def test_a_confirmation_of_something_else_is_none(word: ConfirmRecord) -> None:
    with pytest.raises(FenceFailed, match="what was confirmed is"):
        await manual(word).fence(ORDER, CountingGuard(), timeout=1.0)


async def test_a_store_that_does_not_answer_is_no_confirmation() -> None:
    async def read(node: str) -> ConfirmRecord | None:
        raise StoreUnavailable("it does not answer")

    with pytest.raises(FenceFailed, match="is not known"):
        await ManualFencer(read).fence(ORDER, CountingGuard(), timeout=1.0)


class FakeDevice:
    """What the kernel's driver answers to ioctl."""

    def __init__(self, identity: str = "iTCO_wdt", nearest: int = 10, options: int = 0x8180) -> None:
        self.options = options
        self.identity = identity
        self.nearest = nearest
        self.asked = 0

    def ioctl(self, descriptor: int, request: int, data: bytes) -> bytes:
        match request & 0xFF:
            case 0:
                return struct.pack("II32s", self.options, 0, self.identity.encode())
            case 6:
                (self.asked,) = struct.unpack("i", data)
                return data
            case 7:
                return struct.pack("i", self.nearest)
        raise OSError(errno.ENOTTY, "Inappropriate ioctl for device")


@pytest.fixture
def device(tmp_path: Path) -> Path:
    path = tmp_path / "watchdog"
    path.write_bytes(b"")
    return path


def test_it_has_the_period_that_the_device_can_keep_and_is_fed_by_a_write(device: Path) -> None:
    fake = FakeDevice()
    armed = Watchdog.open(str(device), 12, ioctl=fake.ioctl)
    assert (armed.identity, armed.period, fake.asked) == ("iTCO_wdt", 10.0, 12)
    armed.feed()
    assert device.read_bytes() == b"\0"
    armed.close()
    assert device.read_bytes() == b"\0V"


def test_an_orderly_end_disarms_it(device: Path) -> None:
    Watchdog.open(str(device), 10, ioctl=FakeDevice().ioctl).close()
    assert device.read_bytes() == b"V"


@pytest.mark.parametrize("identity", ["Software Watchdog", "softdog", ""])
def test_a_software_watchdog_is_refused_and_left_disarmed(device: Path, identity: str) -> None:
    with pytest.raises(NoWatchdog, match="no proof"):
        Watchdog.open(str(device), 10, ioctl=FakeDevice(identity).ioctl)
    assert device.read_bytes() == b"V"


def test_a_device_that_every_close_disarms_is_refused(device):
    """Linux stops one without WDIOF_MAGICCLOSE when the daemon is killed, and the guests go on."""
    with pytest.raises(NoWatchdog, match="stops when vcld is killed"):
        Watchdog.open(str(device), 10, ioctl=FakeDevice(options=0x8080).ioctl)
    assert device.read_bytes() == b"V"


def test_that_of_a_bmc_is_taken_though_its_driver_names_no_options(device):
    Watchdog.open(str(device), 10, ioctl=FakeDevice("IPMI", options=0).ioctl).close()
    assert device.read_bytes() == b"V"


def test_a_file_that_is_no_watchdog_is_refused(device: Path, tmp_path: Path) -> None:
    with pytest.raises(NoWatchdog, match="is no watchdog"):
        Watchdog.open(str(device), 10)
    with pytest.raises(NoWatchdog, match="No such file"):
        Watchdog.open(str(tmp_path / "absent"), 10)
    with pytest.raises(NoWatchdog, match="does not tell its period"):
        Watchdog.open(str(device), 10, ioctl=FakeDevice(nearest=0).ioctl)
