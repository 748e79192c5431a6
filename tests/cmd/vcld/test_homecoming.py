"""A host that has booted takes itself off the blocklist of a real Ceph, unless a guest is on it."""

from __future__ import annotations

from dataclasses import replace

import pytest
from vcld.config import Config, StoreConfig, StoreType
from vcld.storeless.homecoming import Homecoming

from reconciler.adapters.host.machine import facts

pytestmark = pytest.mark.ceph

ADDRESS = "10.99.0.4"
"""One more of the host's: its loopback one is everybody's here."""


class Host:
    def __init__(self, ceph, state, monkeypatch):
        self.ceph, self.guests = ceph, False
        monkeypatch.setattr(facts, "has_guests", lambda: self.guests)
        store = StoreConfig(type=StoreType.RADOS, conf=str(ceph.conf))
        config = Config(node="r3", state_dir=str(state), store=store, storage_addresses=(ADDRESS,))
        self.daemon = Homecoming(config)
        self.daemon.remember(replace(self.daemon.now, boot_id="the boot before"))

    def blocklist(self, verb):
        self.ceph.command("osd", "blocklist", verb, f"{ADDRESS}:0/0")

    async def gets_in(self):
        """At the daemon's next attempt, after a fence."""
        self.blocklist("add")
        await self.daemon.let_in()
        return ADDRESS not in self.ceph.command("osd", "blocklist", "ls")


@pytest.fixture
async def host(private_ceph, tmp_path, monkeypatch):
    """Its daemon has found no guest, and waits for the store."""
    made = Host(private_ceph, tmp_path, monkeypatch)
    await made.daemon.let_in()
    yield made
    made.blocklist("rm")


async def test_an_empty_host_lets_itself_in_until_it_has_reached_the_store(host):
    assert await host.gets_in()
    host.daemon.arrived(5)
    assert not await host.gets_in()


async def test_a_guest_that_came_meanwhile_keeps_it_out_also_when_it_has_been_killed(host):
    host.guests = True
    assert not await host.gets_in()
    host.guests = False
    assert not await host.gets_in()
