"""The storage pools of this node: a DiskBackend for each StoragePool, made when its spec is first seen."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping

from reconciler.loops.store.views import Views
from reconciler.ports.disks import DiskBackend, MarkedPool
from reconciler.resources.errors import VclError
from reconciler.resources.infrastructure import StoragePoolSpec
from reconciler.resources.kinds import Kind

log = logging.getLogger(__name__)

BackendFactory = Callable[[str, StoragePoolSpec], DiskBackend]


class Pools:
    """Backends by pool name. `builtin` pools need no manifest; a manifest of the name replaces them."""

    def __init__(self, views: Views, factory: BackendFactory, builtin: Mapping[str, StoragePoolSpec]) -> None:
        self._views = views
        self._factory = factory
        self._builtin = builtin
        self._made: dict[str, tuple[StoragePoolSpec, DiskBackend]] = {}
        self.errors: dict[str, str] = {}
        self.looked_through: dict[str, DiskBackend] = {}
        """Of which the store knows what is built on what (loops/disks/layers.py)."""
        self.former_names = True
        """Whether images may be held by their names in older stores (loops/disks/identities.py)."""

    def specs(self) -> dict[str, StoragePoolSpec]:
        """Every pool's spec by name."""
        return {**self._builtin, **self._views.specs(Kind.STORAGE_POOL)}

    def all(self) -> dict[str, DiskBackend]:
        """Every usable backend by name; `errors` says why the others are not."""
        found: dict[str, DiskBackend] = {}
        self.errors = {}
        for name, spec in sorted(self.specs().items()):
            made = self._made.get(name)
            if made is None or made[0] != spec:
                if made is not None:
                    self._made.pop(name)[1].close()
                try:
                    made = (spec, self._factory(name, spec))
                except VclError as error:
                    self.errors[name] = str(error)
                    continue
                self._made[name] = made
            found[name] = made[1]
        return found

    def seen_by_all(self) -> frozenset[str]:
        """Pools that every node sees."""
        networked = {name for name, pool in self.all().items() if pool.network is not None}
        specs = self.specs().items()
        return frozenset(
            networked | {name for name, spec in specs if spec.directory is not None and spec.directory.shared}
        )

    def own(self) -> list[str]:
        """Pools of which each node has its own, sorted."""
        specs = sorted(self.specs().items())
        return [name for name, spec in specs if spec.directory is not None and not spec.directory.shared]

    async def mark(self, name: str, timeout: float) -> str:
        """The id of the directory behind a pool that is said to be shared; empty when it is none, or away."""
        spec, backend = self.specs().get(name), self.all().get(name)
        directory = spec.directory if spec is not None else None
        if directory is None or not directory.shared:
            return ""
        if backend is None or not isinstance(backend, MarkedPool):
            return ""
        try:
            return await backend.mark(timeout=timeout)
        except VclError as error:
            log.debug("pool %s tells no id: %s", name, error)
            return ""

    def close(self) -> None:
        """Let go of all backends."""
        for _, backend in self._made.values():
            backend.close()
        self._made.clear()
