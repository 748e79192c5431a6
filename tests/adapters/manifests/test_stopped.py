"""The list of stopped VMs beside the manifests, as vcl and people write it."""

import asyncio

import pytest

from reconciler.adapters.manifests.stopped import StoppedFile
from reconciler.planning.manifests.marker import MARKER_FILE
from reconciler.resources.errors import ManifestDirectoryError
from tests.adapters.holding import Held


def read(root):
    return asyncio.run(StoppedFile(root).read())


def test_what_is_written_is_read_again_and_says_what_it_is(tmp_path):
    (tmp_path / MARKER_FILE).write_text("id\n")
    asyncio.run(StoppedFile(tmp_path).write({"web", "db"}))
    assert read(tmp_path) == {"web", "db"}
    assert "vcl stop" in (tmp_path / ".vcl-stopped").read_text()


def test_no_list_names_nobody(tmp_path):
    assert read(tmp_path) == frozenset()
    assert read(tmp_path / "none") == frozenset()


def test_a_list_saved_by_an_editor_of_another_system_reads_the_same(tmp_path):
    (tmp_path / ".vcl-stopped").write_bytes(b"\xef\xbb\xbf# note\r\nweb  # on holiday\r\n\r\n db\r\n")
    assert read(tmp_path) == {"web", "db"}
    (tmp_path / ".vcl-stopped").write_bytes("web\r\n".encode("utf-16"))
    assert read(tmp_path) == {"web"}


def test_nothing_is_written_into_a_directory_that_is_not_the_manifests(tmp_path):
    with pytest.raises(ManifestDirectoryError, match="not mounted"):
        asyncio.run(StoppedFile(tmp_path).write({"web"}))
    assert list(tmp_path.iterdir()) == []


async def test_a_write_that_was_given_up_does_not_undo_a_later_one(tmp_path, monkeypatch):
    (tmp_path / MARKER_FILE).write_text("id\n")
    file = StoppedFile(tmp_path)
    async with Held(monkeypatch, file, "_write") as disk:
        (await disk.begin(file.write({"web"}))).cancel()
        later = asyncio.create_task(StoppedFile(tmp_path).write({"web", "db"}))  # of the next session
        await disk.outlasts(later)
    await later
    assert await file.read() == {"web", "db"}
