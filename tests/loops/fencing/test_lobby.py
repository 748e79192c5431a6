"""A daemon that is started on a fenced host: it ends what was fenced, and says when nothing is left."""

from __future__ import annotations

import json
from dataclasses import dataclass, field

import pytest

from reconciler.loops.fencing.lobby import Lobby, LobbyContext
from reconciler.planning.fencing.homecoming import LastRun
from reconciler.resources.domains import Definition
from reconciler.resources.errors import FenceFailed
from reconciler.resources.membership import Member
from reconciler.sim.controller import DummyController
from reconciler.sim.guests.guests import Faults

LAST = LastRun(
    boot_id="boot-1",
    machine_id="m",
    cluster_uid="ours",
    session=4,
    members={name: Member(address=f"10.0.0.{n}", rank=n) for n, name in enumerate(("r1", "r2", "r3"))},
)


@dataclass
class Host:
    """Node r3; `listed` None: the monitors do not answer."""

    listed: bool | None = True
    processes: bool | None = False
    dummy: DummyController = field(default_factory=DummyController)

    def __post_init__(self) -> None:
        self.lobby = Lobby(
            LobbyContext(
                node="r3",
                last=LAST,
                controllers={"dummy": self.dummy},
                fenced=self._fenced,
                guests=lambda: self.processes,
            )
        )

    async def _fenced(self) -> bool:
        if self.listed is None:
            raise FenceFailed("the monitors do not answer")
        return self.listed

    async def guest(self, name: str, cluster: str, node: str = "r3") -> None:
        document = {
            "cluster_uid": cluster,
            "node": node,
            "generation": 1,
            "vcpus": 1,
            "memory": 1,
            "machine": "dummy",
            "agent": False,
        }
        definition = Definition(
            name=name, uid=f"uid-{name}", document=json.dumps(document), machine="dummy", writable=()
        )
        await self.dummy.lifecycle.create(definition, timeout=1.0)

    async def names(self) -> list[str]:
        return [found.name for found in await self.dummy.lifecycle.inventory(timeout=1.0)]


async def test_the_guests_of_a_fenced_host_are_ended_and_then_it_says_that_nothing_is_left() -> None:
    host = Host()
    await host.guest("web", "ours")
    await host.lobby.step()
    assert (host.lobby.empty, await host.names()) == (False, [])
    await host.lobby.step()
    assert host.lobby.empty


@pytest.mark.parametrize("listed", [False, None])
async def test_nothing_is_ended_and_nothing_said_unless_the_host_is_surely_fenced(
    listed: bool | None,
) -> None:
    host = Host(listed=listed)
    await host.guest("web", "ours")
    await host.lobby.step()
    assert (host.lobby.empty, await host.names()) == (False, ["web"])


@pytest.mark.parametrize(("cluster", "node"), [("other", "r3"), ("", "")])
async def test_guests_of_others_are_left_alone(cluster: str, node: str) -> None:
    host = Host()
    await host.guest("theirs", cluster, node)
    await host.lobby.step()
    assert (host.lobby.empty, await host.names()) == (True, ["theirs"])


async def test_a_guest_with_another_nodes_mark_is_neither_ended_nor_overlooked(caplog) -> None:
    host = Host()
    await host.guest("odd", "ours", "r1")
    await host.lobby.step()
    assert (host.lobby.empty, await host.names()) == (False, ["odd"])
    await host.lobby.step()
    assert host.lobby.obstacle.endswith("when its guests are ended: `virsh destroy odd` on r3")
    assert caplog.text.count("virsh destroy odd") == 1
    await host.dummy.lifecycle.destroy("odd", uid="uid-odd", timeout=1.0)
    await host.lobby.step()
    assert (host.lobby.empty, host.lobby.obstacle) == (True, "")


async def test_a_guest_that_cannot_be_ended_is_named() -> None:
    host = Host()
    await host.guest("web", "ours")
    host.dummy.hypervisor.faults = Faults(unavailable=("destroy",))
    await host.lobby.step()
    assert not host.lobby.empty
    assert "`virsh destroy web` on r3" in host.lobby.obstacle


@pytest.mark.parametrize("processes", [True, None])
async def test_a_process_that_no_controller_knows_of_keeps_the_host_out(processes: bool | None) -> None:
    host = Host(processes=processes)
    await host.lobby.step()
    assert not host.lobby.empty
    assert "a process of QEMU is left" in host.lobby.obstacle


async def test_a_controller_that_does_not_answer_makes_it_unknown_again() -> None:
    host = Host()
    await host.lobby.step()
    assert host.lobby.empty
    host.dummy.hypervisor.faults = Faults(unavailable=("inventory",))
    await host.lobby.step()
    assert not host.lobby.empty
    assert "what is left on it is not known" in host.lobby.obstacle
