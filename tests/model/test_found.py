"""Courses of events that the model tells of, in a simulated cluster with disks in files."""

from __future__ import annotations

from reconciler.resources.domains import PauseReason
from reconciler.sim.guests.guests import Life
from reconciler.sim.world import World
from reconciler.sim.world.links import storage
from tests.loops.people import pool, vm
from tests.sim.site.site import Site

FILES = pool("files", "/files").encode()
WEB = vm("web", "{name: root, pool: files, size: 1Mi}").encode()


class Word(Site):
    """`web` writes to a file that all hosts see; no node has a fence agent, so nothing proves a host down."""

    def runs_on(self, host: str) -> bool:
        guests = self.cluster.guests(host)
        return any(guest.life is Life.ALIVE and guest.pause is PauseReason.NONE for guest in guests)

    def says_empty(self, host: str) -> bool:
        loops = self.cluster.loops(host)
        return loops is not None and loops.membership.bearing.empty

    def is_heard_empty(self, host: str) -> bool:
        loops = self.cluster.loops(self.master())
        sight = loops.membership.sight(host) if loops is not None else None
        return sight is not None and sight.heartbeat is not None and sight.heartbeat.empty


def test_a_daemon_that_waits_to_be_let_in_gives_its_files_back() -> None:
    """A fenced host that nobody can prove down is up again without a boot. Its daemon cannot read the store,
    and yet its word counts for what it had: or it and its VMs would wait for each other for ever."""
    with World(seed=8) as world:
        site = Word(world, vm=WEB, others=(FILES,))
        world.run_until(lambda: site.owner() and site.runs_on(site.owner()), 30.0, "it runs")
        host = site.owner()
        site.vanish(host)
        world.run_until(lambda: site.cluster.site.barred == {host}, 30.0, "Ceph has shut it out")
        world.run_for(10.0)
        assert site.owner() == host
        world.node(host).kill()
        site.awake(host)
        world.node(host).start()
        world.run_until(
            lambda: site.owner() not in ("", host) or site.record(host) is None, 60.0, "it is believed"
        )
        world.run_until(lambda: site.owner() and site.runs_on(site.owner()), 60.0, "it runs again")
        world.run_until(lambda: site.record(host) is None, 60.0, "the host is let in")


def test_a_word_from_before_the_fencing_is_no_proof(monkeypatch) -> None:
    """A node ends its guests, because it alone has lost the store, and says so. The store is back while the
    master writes its intent, which takes two seconds: by then the guest runs again."""
    monkeypatch.setattr(storage, "LATE_WITHIN", 0.01)  # or the master may give its intent up
    with World(seed=8) as world:
        site = Word(world, vm=WEB, others=(FILES,))
        world.run_until(lambda: site.owner() and site.runs_on(site.owner()), 30.0, "it runs")
        world.run_for(5.6)
        host, master = site.owner(), site.master()
        world.storage.cut(host)
        world.run_until(
            lambda: site.says_empty(host) and site.is_heard_empty(host), 40.0, "it has ended its guest"
        )
        world.run_for(0.002)
        world.storage.stall(master)
        world.storage.heal(host)
        world.run_until(lambda: not site.says_empty(host), 5.0, "it is back")
        world.network.cut_one_way(host, master)
        world.run_until(lambda: site.runs_on(host), 5.0, "its guest runs again")
        world.node(host).pause()
        world.storage.heal(master)
        world.run_until(lambda: site.record(host) is not None, 5.0, "it is fenced")
        world.run_for(0.2)
        assert site.is_heard_empty(host), "the word is too old to mislead anybody: this shows nothing"
        world.run_for(30.0)
        assert site.owner() == host
