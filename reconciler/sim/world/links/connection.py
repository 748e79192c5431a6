"""One connection between two processes: frames come in order, late or never, and silence tells of the end."""

from __future__ import annotations

import json
from collections import deque
from dataclasses import dataclass
from random import Random
from typing import Protocol

from reconciler.ports.transport import LinkState, Message, Topic
from reconciler.sim.world.loop import NodeLoop
from reconciler.sim.world.schedule import Schedule

QUEUE_BYTES = 4 << 20
"""What one side may have under way before `send` refuses more; heartbeats pass always."""
HELD_HEARTBEATS = 4
"""So many heartbeats wait in a silent connection; then the newest takes the place of the last."""
QUIET = 0.75
"""Seconds without an answer that are usual between heartbeats."""
RESENT_WITHIN = 0.4
"""Seconds after a link has come back, at most, until TCP sends again what was lost."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkTimes:
    """Seconds. `latency` and `jitter` of a frame on a healthy link; `dead_after` without an answer a
    connection is given up; a dial is given up after `dial`, and tried again after `retry` growing to
    `retry_most`."""

    latency: float = 0.0003
    jitter: float = 0.0002
    dead_after: float = 3.0
    dial: float = 2.0
    retry: float = 0.25
    retry_most: float = 2.0


class Direction:
    """The way from one host to another; `up` when frames pass."""

    __slots__ = ("cut", "delay", "flap_serial", "flapped", "jitter")

    def __init__(self) -> None:
        self.flap_serial = 0
        self.mend()

    def mend(self) -> None:
        """As good as new."""
        self.cut = False
        self.flapped = False
        self.delay = 0.0
        self.jitter = 0.0
        self.flap_serial += 1

    @property
    def up(self) -> bool:
        """Whether frames pass."""
        return not (self.cut or self.flapped)


class Frame:
    """An encoded message."""

    __slots__ = ("data", "topic")

    def __init__(self, message: Message) -> None:
        self.topic = message.topic
        self.data = json.dumps(message.body, ensure_ascii=False, separators=(",", ":")).encode()

    def message(self) -> Message:
        """A new message with a body of its own."""
        return Message(topic=self.topic, body=json.loads(self.data))


class End(Protocol):
    """A process that connects: see SimTransport."""

    loop: NodeLoop
    name: str
    host: str
    port: int
    secret: str

    def works(self) -> bool: ...
    def waits(self, name: str, attempt: int) -> bool: ...
    def denies(self, caller: End, expected: str) -> str: ...
    def connected(self, name: str, connection: Connection) -> None: ...
    def lost(self, connection: Connection, name: str, state: LinkState, reason: str) -> None: ...
    def dialled(self, name: str, attempt: int, state: LinkState, reason: str) -> None: ...
    def heard(self, connection: Connection, sender: str, frame: Frame) -> None: ...


class Wires(Protocol):
    """What lies between the ends: see Network."""

    schedule: Schedule
    random: Random
    times: NetworkTimes

    def direction(self, source: str, target: str) -> Direction: ...
    def is_on(self, host: str) -> bool: ...
    def travel(self, direction: Direction) -> float: ...


class Pipe:
    """One direction of a connection. `open`: the sending process believes in the connection."""

    __slots__ = (
        "_arrives",
        "_connection",
        "_direction",
        "_held",
        "_network",
        "answered",
        "open",
        "source",
        "target",
        "under_way",
    )

    def __init__(self, connection: Connection, source: End, target: End) -> None:
        self.source = source
        self.target = target
        self.open = True
        self.under_way = 0
        self.answered = connection.network.schedule.now
        """When the target's host last answered, whatever its process does."""
        self._connection = connection
        self._network = connection.network
        self._direction = connection.network.direction(source.host, target.host)
        self._held: deque[Frame] = deque()
        self._arrives = 0.0

    def send(self, frame: Frame) -> bool:
        """Take it, or not when too much is under way already."""
        heartbeat = frame.topic is Topic.HEARTBEAT
        size = len(frame.data)
        if not heartbeat and self.under_way + size > QUEUE_BYTES:
            return False
        self.under_way += size
        if self._direction.up and not self._held:
            self._fly(frame, 0.0)
        else:
            held = self._held
            if heartbeat and len(held) >= HELD_HEARTBEATS and held[-1].topic is Topic.HEARTBEAT:
                self.under_way -= len(held.pop().data)
            held.append(frame)
        return True

    def flush(self) -> None:
        """The link is back: what was lost is sent again."""
        late = self._network.random.random() * RESENT_WITHIN
        while self._held:
            self._fly(self._held.popleft(), late)

    @property
    def holds(self) -> bool:
        """Whether frames wait for the link to come back."""
        return bool(self._held) and self._direction.up

    def _fly(self, frame: Frame, late: float) -> None:
        schedule = self._network.schedule
        arrives = schedule.now + late + self._network.travel(self._direction)
        self._arrives = max(arrives, self._arrives)
        schedule.call_at(self._arrives, self._arrive, frame)

    @property
    def up(self) -> bool:
        """Whether what is sent arrives."""
        return self._direction.up and self._network.is_on(self.target.host)

    def _arrive(self, frame: Frame) -> None:
        back, now = self._connection.pipe(self.target), self._network.schedule.now
        if self._network.is_on(self.target.host):
            back.answered = now
            if back.up:
                self.answered = now
        if self._connection.open_at(self.target):
            self.target.loop.call_soon(self._deliver, frame)

    def _deliver(self, frame: Frame) -> None:
        self.under_way -= len(frame.data)
        self.target.heard(self._connection, self.source.name, frame)


class Connection:
    """Between two transports. `dead`: one of them has left it, and the other may not know yet."""

    __slots__ = ("_pipes", "_serial", "_silent", "dead", "network")

    def __init__(self, network: Wires, one: End, other: End) -> None:
        self.network = network
        self.dead = False
        self._pipes = (Pipe(self, one, other), Pipe(self, other, one))
        self._silent = False
        self._serial = 0

    def pipe(self, source: End) -> Pipe:
        """The one that `source` sends into."""
        return self._pipes[0] if self._pipes[0].source is source else self._pipes[1]

    @property
    def ends(self) -> tuple[End, End]:
        """The two transports."""
        return self._pipes[0].source, self._pipes[1].source

    def has(self, transport: End) -> bool:
        """Whether it is one of the ends."""
        return any(pipe.source is transport for pipe in self._pipes)

    def open_at(self, transport: End) -> bool:
        """Whether that end believes in it."""
        return self.pipe(transport).open

    def works(self, one: End, other: End) -> bool:
        """Whether these two need no other one."""
        return self.has(one) and self.has(other) and not self.dead and not self._broken()

    def replace(self) -> None:
        """Another one takes its place; nobody is told."""
        self.dead = True
        for pipe in self._pipes:
            pipe.open = False

    def close(self, by: End) -> None:
        """That end has gone."""
        self.pipe(by).open = False
        self.dead = True
        self.review()

    def review(self) -> bool:
        """Something has changed: see who is cut off, or told. False when nobody cares any more."""
        left = [pipe for pipe in self._pipes if pipe.open]
        if not left:
            return False
        if self.dead and self._hears_of_the_end(left[0]):
            delay = self.network.travel(self.network.direction(left[0].target.host, left[0].source.host))
            self.network.schedule.call_later(
                delay, self._end, left[0], LinkState.CONNECTING, "the other side closed the connection"
            )
        elif self.dead or self._broken():
            self._grow_silent()
        elif self._silent:
            self._silent = False
            self._serial += 1
        if not self.dead:
            for pipe in self._pipes:
                if pipe.holds:
                    pipe.flush()
        return True

    def _broken(self) -> bool:
        return any(
            pipe.source.loop.paused or not self.network.direction(pipe.source.host, pipe.target.host).up
            for pipe in self._pipes
        )

    def _hears_of_the_end(self, pipe: Pipe) -> bool:
        network, here, there = self.network, pipe.source.host, pipe.target.host
        return (
            network.is_on(there) and network.direction(here, there).up and network.direction(there, here).up
        )

    def _grow_silent(self) -> None:
        if not self._silent:
            self._silent = True
            self._serial += 1
            self.network.schedule.call_later(self.network.times.dead_after, self._give_up, self._serial)

    def _give_up(self, serial: int) -> None:
        if serial != self._serial:
            return
        self.dead = True
        reason = f"no answer for {self.network.times.dead_after:g} s"
        for pipe in self._pipes:
            self._end(pipe, LinkState.UNREACHABLE, reason)

    def _end(self, pipe: Pipe, state: LinkState, reason: str) -> None:
        if pipe.open:
            pipe.open = False
            pipe.source.loop.call_soon(pipe.source.lost, self, pipe.target.name, state, reason)
