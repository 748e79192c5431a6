"""People who miss a file, and put a backup of the whole manifest directory back over it, on one host; or
whose `git pull --rebase` stops there at a conflict, on top of an older commit.

They look first whether all that is there is saved: what they overwrite before any node has read it is lost.
"""

from __future__ import annotations

from collections.abc import Mapping
from random import Random

from reconciler.planning.manifests.placing_files import keeps_conflict
from reconciler.sim.clock import START
from reconciler.sim.scenarios.invariants import Ancestry
from reconciler.sim.site.cluster import SimCluster
from reconciler.sim.world import Agenda

REBASE = ".git/rebase-merge/done"
AGE = 365 * 86400.0
"""So long ago the files of a backup were written: longer than the clocks of hosts jump."""


class Backups:
    """Taken now and then, and put back with the times that the files had, as `rsync -a --delete` does."""

    def __init__(self, cluster: SimCluster, files: Ancestry, seed: int) -> None:
        self._cluster = cluster
        self._files = files
        self._random = Random(f"{seed}/backups")
        self._taken: dict[str, dict[str, bytes]] = {}

    def begin(self, agenda: Agenda, pace: float) -> None:
        """Act now and then; `pace`: of the users."""
        agenda.now_and_then(self._random, 2.5 * pace, self._act)

    def _act(self) -> None:
        """A rebase is ended first."""
        act = self._random.choice((self._take, self._put_back, self._rebase))
        node = self._random.choice(sorted(self._cluster.hosts))
        if REBASE not in self._cluster.hosts[node].directory.files:
            act(node)

    def _take(self, node: str) -> None:
        files = self._manifests(node)
        if self._saved(files):
            self._cluster.world.say(f"the manifests of {node} are backed up")
            self._taken[node] = files

    def _put_back(self, node: str) -> None:
        """What the backup lacks may count as removed: an edit of the older copies at once hides them."""
        backup, there = self._taken.get(node, {}), self._manifests(node)
        if backup in ({}, there) or not self._saved(there) or not self._cluster.world.node(node).on:
            return
        self._cluster.world.say(f"a backup is put back on {node}")
        self._files.put_back(node, backup, there)
        directory = self._cluster.hosts[node].directory
        for path in there:
            del directory.files[path]
        directory.files.update(backup)
        directory.modified.update(dict.fromkeys(backup, START.timestamp() - AGE))
        directory.hint()

    def _rebase(self, node: str) -> None:
        """Until they end it, there are the texts of that commit, and files that it has not are missing."""
        commit, there = self._taken.get(node, {}), self._manifests(node)
        directory = self._cluster.hosts[node].directory
        if commit in ({}, there) or not self._saved(there):
            return
        self._cluster.world.say(f"a rebase stops on {node}")
        passing = {path: commit.get(path) for path, data in there.items() if commit.get(path) != data}
        texts = {path: data for path, data in passing.items() if data is not None}
        self._files.put_back(node, {**there, **texts}, there)
        self._lay(node, passing)
        directory.files[REBASE] = b""
        directory.faults.indexed = directory.now()
        wait = self._random.uniform(1.0, 10.0)
        self._cluster.world.schedule.call_later(
            wait, self._continue, node, passing, there, self._files.stores
        )

    def _continue(
        self, node: str, passing: dict[str, bytes | None], there: dict[str, bytes], stores: int
    ) -> None:
        """What somebody has saved meanwhile stays."""
        files = self._cluster.hosts[node].directory.files
        if REBASE not in files:
            return  # of a machine that was replaced
        self._cluster.world.say(f"the rebase on {node} has ended")
        self._files.look()
        back = {path: there[path] for path, data in passing.items() if files.get(path) == data}
        # What somebody has saved meanwhile and removed again is written over.
        self._files.put_back(node, {path: back[path] for path in back if path not in files}, {})
        self._files.follows(back, files)
        if self._files.stores != stores:
            self._files.returned(back)
        self._lay(node, back)
        del files[REBASE]

    def _lay(self, node: str, texts: Mapping[str, bytes | None]) -> None:
        """As git writes them."""
        directory = self._cluster.hosts[node].directory
        for path, data in texts.items():
            if data is None:
                del directory.files[path]
            else:
                directory.save(path, data)
        directory.hint()

    def _manifests(self, node: str) -> dict[str, bytes]:
        files = self._cluster.hosts[node].directory.files
        return {path: data for path, data in files.items() if not keeps_conflict(path)}

    def _saved(self, files: dict[str, bytes]) -> bool:
        return all(data in self._files.history.get(path, ()) for path, data in files.items())
