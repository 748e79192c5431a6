"""Which disks of a domain are refused while another process writes to them."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.libvirt.guests.writers import refuse_written
from reconciler.domainxml.read import describe_xml
from reconciler.resources.errors import StartFailed
from tests.adapters import file_systems


@pytest.fixture
def written(tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "image").touch()
    with file_systems.written(tmp_path / "image"):
        yield tmp_path / "image"


def give(path: Path, more: str = "") -> None:
    disk = f"<disk type='file'><source file='{path}'/>{more}</disk>"
    refuse_written(describe_xml(f"<domain><devices>{disk}</devices></domain>").disks)


def test_one_is_refused_by_any_of_its_names(written: Path) -> None:
    (link := written.with_name("link")).hardlink_to(written)
    with pytest.raises(StartFailed, match=f"{link} is open for writing in cat"):
        give(link)


@pytest.mark.parametrize("more", ["<readonly/>", "<shareable/>"])
def test_one_that_is_only_read_or_meant_to_be_shared_is_not(written: Path, more: str) -> None:
    with pytest.raises(StartFailed):
        give(written)
    give(written, more)
