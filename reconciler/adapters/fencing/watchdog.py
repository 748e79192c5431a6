"""This host's hardware watchdog, by Linux's interface. When it is fed, and what others conclude:
planning/fencing/watchdog.py."""

from __future__ import annotations

import errno
import fcntl
import os
import struct
from collections.abc import Callable

from reconciler.planning.fencing.watchdog import software

# linux/watchdog.h
_GET_SUPPORT = 0x80285700  # _IOR('W', 0, struct watchdog_info): options, firmware version, identity[32]
_SET_TIMEOUT = 0xC0045706  # _IOWR('W', 6, int)
_GET_TIMEOUT = 0x80045707  # _IOR('W', 7, int)
_MAGIC_CLOSE = 0x0100  # without this option, every close disarms it
_IPMI = "IPMI"  # its driver names no options, and has the magic close

Ioctl = Callable[[int, int, bytes], bytes]


class NoWatchdog(Exception):
    """The device is none that anybody could count on; the message says why."""


class Watchdog:
    """This host's own device, armed from `open` on: unless it is fed, the host is reset."""

    def __init__(self, descriptor: int, identity: str, period: float) -> None:
        """Use `open`."""
        self.identity = identity
        self.period = period
        self._descriptor = descriptor

    @classmethod
    def open(cls, path: str, period: int, *, ioctl: Ioctl = fcntl.ioctl) -> Watchdog:
        """Arm it, with a period as near to `period` seconds as the device can. Raises NoWatchdog, and leaves
        a device that cannot be counted on disarmed."""
        try:
            descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
        except OSError as error:
            raise NoWatchdog(f"{path}: {error.strerror}") from error
        try:
            options, _, name = struct.unpack("II32s", ioctl(descriptor, _GET_SUPPORT, bytes(40)))
            identity = name.split(b"\0")[0].decode("ascii", "replace")
            if software(identity):
                raise NoWatchdog(f"{path} is {identity!r}: it dies with the kernel, and is no proof")
            if not options & _MAGIC_CLOSE and identity != _IPMI:
                raise NoWatchdog(f"{path} is {identity!r}: it stops when vcld is killed, and is no proof")
            ioctl(descriptor, _SET_TIMEOUT, struct.pack("i", period))
            (actual,) = struct.unpack("i", ioctl(descriptor, _GET_TIMEOUT, bytes(4)))
            if actual <= 0:
                raise NoWatchdog(f"{path} does not tell its period")
        except (OSError, NoWatchdog) as error:
            _disarm(descriptor)
            if isinstance(error, NoWatchdog):
                raise
            what = "is no watchdog" if error.errno == errno.ENOTTY else str(error.strerror)
            raise NoWatchdog(f"{path} {what}") from error
        return cls(descriptor, identity, float(actual))

    def feed(self) -> None:
        """Its period begins anew."""
        os.write(self._descriptor, b"\0")

    def close(self) -> None:
        """Disarm it: the daemon ends in an orderly way and its guests run on."""
        _disarm(self._descriptor)


def _disarm(descriptor: int) -> None:
    """The magic close: without it, the host would be reset."""
    try:
        os.write(descriptor, b"V")
    finally:
        os.close(descriptor)
