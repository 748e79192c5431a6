"""Calls to a hypervisor that take time."""

from __future__ import annotations

import asyncio
from random import Random

import pytest

from reconciler.ports.controller import Resetter
from reconciler.resources.errors import ControllerUnavailable, NotFound
from reconciler.sim.controller import DummyController
from reconciler.sim.guests.guests import Faults
from reconciler.sim.guests.lag import Lag
from reconciler.testing.virtual import on_virtual_time


@on_virtual_time
class TestLag:
    @pytest.fixture(autouse=True)
    def lagging(self) -> None:
        dummy = DummyController()
        self.hypervisor = dummy.hypervisor
        self.lifecycle = Lag(dummy.hypervisor, Random(1)).of(dummy.lifecycle)

    async def test_without_the_fault_nothing_takes_time_and_nothing_is_missing(self) -> None:
        before = self.hypervisor.now()
        assert await self.lifecycle.inventory(timeout=1.0) == ()
        assert self.hypervisor.now() == before
        assert isinstance(self.lifecycle, Resetter)

    async def test_a_guest_may_end_between_a_call_and_its_arrival(self) -> None:
        self.hypervisor.foreign("web", "uid")
        self.hypervisor.faults = Faults(lag=1.0)
        asyncio.get_running_loop().call_soon(self.hypervisor.end, "web")
        with pytest.raises(NotFound):
            await self.lifecycle.set_paused("web", True, timeout=5.0)

    async def test_a_call_that_was_given_up_is_carried_out_before_later_ones(self) -> None:
        self.hypervisor.foreign("web", "uid")
        self.hypervisor.faults = Faults(lag=100.0)
        with pytest.raises(ControllerUnavailable):
            await self.lifecycle.destroy("web", uid="uid", timeout=1.0)
        assert [guest.name for guest in self.hypervisor.alive()] == ["web"]
        self.hypervisor.faults = Faults()
        assert await self.lifecycle.inventory(timeout=100.0) == ()
