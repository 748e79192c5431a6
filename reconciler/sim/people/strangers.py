"""Programs beside vcl that open images, such as a backup tool or `rbd map`, on a node or elsewhere.

They write nothing: nothing that vcl does could keep that from a guest that runs.
"""

from __future__ import annotations

from random import Random

from reconciler.sim.ceph import SimClient
from reconciler.sim.site.ceph import WATCH, SiteCeph
from reconciler.sim.world import Agenda

ELSEWHERE = "10.77.0.9"


class Strangers:
    """Most close the image again. The others die, and their lock stays until somebody takes it."""

    def __init__(self, site: SiteCeph, seed: int) -> None:
        self._site = site
        self._random = Random(f"{seed}/strangers")

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Open one now and then."""
        agenda.now_and_then(self._random, 4 * pace, self._open)

    def _open(self) -> None:
        world, ceph, random = self._site.world, self._site.images, self._random
        client = ceph.client(random.choice([ELSEWHERE, *(node.address for node in world.nodes if node.on)]))
        if not ceph.images or ceph.blocked(client.address):
            return
        name = random.choice(list(ceph.images))
        world.say(f"the stranger {client.address} opens {name.spec}")
        client.open(name)
        if (image := ceph.find(name)).lock is None and random.random() < 0.5:
            image.lock, image.cookie = client.address, "auto 1"
        if random.random() < 0.3:
            world.schedule.call_later(WATCH, ceph.expire, client)
        else:
            world.schedule.call_later(random.choice((0.1, 2.0, 20.0)), self._close, client)

    def _close(self, client: SimClient) -> None:
        if not self._site.images.blocked(client.address):
            self._site.world.say(f"the stranger {client.address} has ended")
            client.close()
