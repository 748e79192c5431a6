"""What holds for every real pool when a thread goes on after its call has failed. A twin has no threads."""

import asyncio

import pytest

from reconciler.resources.errors import DiskError, PoolUnavailable
from reconciler.resources.images import Blank
from tests.adapters.holding import Held

SECONDS = 60.0


def quietly(done):
    pass


async def make(backend, image):
    return await backend.create(image, Blank(size=1 << 20), format=None, operation="make", progress=quietly)


async def given_up(held, call):
    (await held.begin(call)).cancel()


class LateCalls:
    """A subclass gives `another`, which makes one more backend of the same pool, as a new session or an edit
    of its manifest does; and what to hold: `snapshots` has `drop` and `note`, `images` has `trash`.
    `overtaking` is the seconds in which a later call would be done, if it did not wait for the held one."""

    @pytest.fixture
    async def backend(self, another):
        """Its image `a` has the snapshot `s`."""
        backend = another()
        await make(backend, "a")
        await backend.take("a", "s", quietly)
        return backend

    async def test_a_drop_that_was_given_up_does_not_remove_a_later_snapshot_of_that_name(
        self, backend, another, monkeypatch
    ):
        async def again(backend):
            await backend.drop("a", "s", timeout=SECONDS)
            await backend.take("a", "s", quietly)

        async with Held(monkeypatch, self.snapshots, "drop") as storage:
            await given_up(storage, backend.drop("a", "s", timeout=SECONDS))
            later = asyncio.create_task(again(another()))
            await asyncio.wait({later}, timeout=self.overtaking)
        await later
        assert [each.name for each in await backend.snapshots("a", timeout=SECONDS)] == ["s"]

    async def test_nor_one_that_a_rollback_has_begun_with(self, backend, monkeypatch):
        """The image would be half of a snapshot that is gone, and its VM could never start."""
        async with Held(monkeypatch, self.snapshots, "drop") as storage:
            await given_up(storage, backend.drop("a", "s", timeout=SECONDS))
            later = asyncio.create_task(backend.announce("a", "s", timeout=SECONDS))
            await asyncio.wait({later}, timeout=self.overtaking)
        with pytest.raises(DiskError, match="no snapshot"):
            await later
        assert not (await backend.inspect("a", timeout=SECONDS)).reverting

    async def test_a_note_that_was_given_up_does_not_replace_a_later_one(self, backend, monkeypatch):
        async with Held(monkeypatch, self.snapshots, "note") as storage:
            await given_up(storage, backend.note("a", "s", "older", timeout=SECONDS))
            later = asyncio.create_task(backend.note("a", "s", "newer", timeout=SECONDS))
            await asyncio.wait({later}, timeout=self.overtaking)
        await later
        assert [each.note for each in await backend.snapshots("a", timeout=SECONDS)] == ["newer"]

    async def test_a_purge_that_was_given_up_does_not_take_a_later_image_of_that_name(
        self, backend, monkeypatch
    ):
        async def again():
            await backend.trash("a", timeout=SECONDS)
            return await make(backend, "a")

        async with Held(monkeypatch, self.images, "trash") as storage:
            await given_up(storage, backend.trash("a", timeout=SECONDS))
            later = asyncio.create_task(again())
            await asyncio.wait({later}, timeout=self.overtaking)
        made = await later
        assert (await backend.inspect("a", timeout=SECONDS)) == made

    async def test_a_purge_does_not_fail_while_the_image_may_still_be_moved(self, backend, monkeypatch):
        """Its claim is given up then, and another node may put a new image under that name."""
        async with Held(monkeypatch, self.images, "trash") as storage:
            purge = await storage.begin(backend.trash("a", timeout=SECONDS))
            purge.cancel()  # as its deadline does
            assert await storage.outlasts(purge)
        with pytest.raises(asyncio.CancelledError):
            await purge
        assert await backend.inspect("a", timeout=SECONDS) is None

    async def test_who_waits_for_such_a_call_has_a_deadline_and_keeps_no_other_image_waiting(
        self, backend, monkeypatch
    ):
        async with Held(monkeypatch, self.snapshots, "drop") as storage:
            await given_up(storage, backend.drop("a", "s", timeout=SECONDS))
            for _ in range(10):
                with pytest.raises(PoolUnavailable, match="did not answer"):
                    await backend.drop("a", "s", timeout=0.01)
            await make(backend, "b")
            assert await backend.inspect("a", timeout=SECONDS)
