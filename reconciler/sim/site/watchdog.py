"""A simulated host's hardware watchdog, as Linux drives one."""

from __future__ import annotations

from reconciler.sim.world import World


class SimWatchdog:
    """Armed from its making on, by the daemon that runs. A host that it resets boots at once."""

    identity = "i6300ESB timer"

    def __init__(self, world: World, host: str, period: float) -> None:
        self.period = period
        self._world = world
        self._node = world.node(host)
        self._open = True
        self._node.at_end.append(self._released)
        self.feed()

    def feed(self) -> None:
        """Its period begins anew."""
        self._node.memory["watchdog"] = feeding = object()
        self._world.schedule.call_later(self.period, self._expire, feeding)

    def close(self) -> None:
        """Disarm it."""
        self._open = False
        del self._node.memory["watchdog"]

    def _released(self) -> None:
        """The kernel feeds it once more when the process ends that has it open."""
        if self._open:
            self.feed()

    def _expire(self, feeding: object) -> None:
        if self._node.on and self._node.memory.get("watchdog") is feeding:
            self._world.say(f"the watchdog resets {self._node.name}")
            self._node.power_off()
            self._node.power_on()
