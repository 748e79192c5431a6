"""What a host keeps of a TPM that the store's copy replaces."""

import asyncio

import pytest

from reconciler.adapters.libvirt import create
from reconciler.adapters.libvirt.guests.tpms import TpmFiles
from reconciler.ports.controller import ControllerContext
from reconciler.resources.errors import ControllerUnavailable
from tests.adapters.holding import Held

STATE = "tpm2/tpm2-00.permall"


def test_it_outlasts_the_starts_that_follow_and_goes_when_it_is_old(tmp_path):
    (tmp_path / "u.replaced-20200101T000000-000000").mkdir()
    for content in (b"newer", b"stored", b"stored", b"again"):
        TpmFiles(root=tmp_path).write("u", {STATE: content})
    kept = [(each / STATE).read_bytes() for each in sorted(tmp_path.iterdir())]
    assert kept == [b"again", b"newer", b"stored"]


def test_what_cannot_be_looked_at_is_not_replaced(tmp_path):
    (tmp_path / "u").mkdir()
    (tmp_path / "u/tpm2").symlink_to("x" * 300)  # an error that root gets too
    with pytest.raises(ControllerUnavailable, match="tpm2: File name too long"):
        TpmFiles(root=tmp_path).write("u", {STATE: b"stored"})
    assert (tmp_path / "u/tpm2").is_symlink()


async def test_a_write_that_was_given_up_does_not_replace_what_a_later_one_put_there(tmp_path, monkeypatch):
    """After the later one the guest starts, and its swtpm has those files."""
    places = {"state_dir": tmp_path, "run_dir": tmp_path, "options": {"tpmDir": str(tmp_path / "tpm")}}
    keeper = create(ControllerContext(node="r1", cluster_uid="c", **places))
    async with Held(monkeypatch, TpmFiles, "write") as disk:
        (await disk.begin(keeper.put_tpm("u", {STATE: b"older"}, timeout=60.0))).cancel()
        later = asyncio.create_task(keeper.put_tpm("u", {STATE: b"newer"}, timeout=60.0))
        await disk.outlasts(later)
    await later
    assert await keeper.tpm("u", timeout=60.0) == {STATE: b"newer"}
