"""The copy of `vcl-restore` in a target restores it where there is no vcl, and no package of Python."""

from __future__ import annotations

import contextlib
import os
import pty
import signal
import subprocess
from collections.abc import Iterator
from functools import reduce
from pathlib import Path

import pytest

from reconciler.adapters.backups.making.engine import back_up
from reconciler.adapters.backups.making.raw_file import RawFileSource
from reconciler.adapters.backups.target import MountedTarget
from reconciler.testing.backups import subject
from tests.adapters.backups.bad_sectors import make_unreadable

MIB = 1 << 20


@pytest.fixture
def image(tmp_path: Path) -> Path:
    """A sparse disk."""
    made = tmp_path / "image"
    with made.open("wb") as file:
        file.truncate(40 * MIB + 512)
        file.seek(9 * MIB)
        file.write(os.urandom(MIB))
    return made


@pytest.fixture
def place(tmp_path: Path, image: Path) -> Iterator[Path]:
    """A target with two backups of it; what changed between them is 'later'."""
    (tmp_path / "target").mkdir()
    target = MountedTarget.make(tmp_path / "target")
    for day in range(2):
        root, data = (RawFileSource(str(image), name) for name in ("file:1", "file:2"))
        disks = {"root": root, "data": data} if day else {"root": root}
        back_up(target, subject(day), disks)
        root.close()
        data.close()
        if not day:
            with image.open("r+b") as file:
                file.seek(20 * MIB)
                file.write(b"later")
    target.close()
    return tmp_path / "target"


def run(place: Path, *words: object) -> subprocess.CompletedProcess[str]:
    """`vcl-restore PLACE WORDS`, as on a rescue system: with the distribution's Python, however old, its
    standard library and the command zstd."""
    command = ["/usr/bin/python3", "-I", "-S", str(place / "vcl-restore"), str(place), *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_it_lists_what_there_is(place: Path) -> None:
    first, second = run(place).stdout.splitlines()
    assert first.startswith("web1/20260101T000000Z-")
    assert first.endswith("CrashConsistent  root (40 MiB)")
    assert second.endswith("root (40 MiB), data (40 MiB)")


def test_a_backup_that_is_gone_when_it_is_read_hides_no_other(place: Path) -> None:
    (place / "backups/web1/20251231T000000Z-0.vcl").symlink_to("pruned")
    listed = run(place)
    assert (listed.returncode, len(listed.stdout.splitlines())) == (0, 2)


def test_a_list_that_cannot_be_read_hides_no_other(place: Path) -> None:
    make_unreadable(min(place.glob("backups/web1/*")))
    first, second = run(place).stdout.splitlines()
    assert first.endswith(".vcl cannot be read: Input/output error")
    assert second.endswith("data (40 MiB)")


def test_it_restores_for_a_script_that_has_closed_its_outputs(place, image, tmp_path) -> None:
    words = [place / "vcl-restore", place, "web1", tmp_path / "out", "--disk", "data"]
    subprocess.run(["sh", "-c", 'exec /usr/bin/python3 -I -S "$@" >&- 2>&-', "sh", *words], check=True)
    assert (tmp_path / "out").read_bytes() == image.read_bytes()


def test_it_restores_the_newest_one_of_a_vm_and_keeps_it_sparse(
    place: Path, image: Path, tmp_path: Path
) -> None:
    out = tmp_path / "out"
    done = run(place, "web1", out, "--disk", "data")
    assert done.stdout.endswith(f"data is in {out}\n")
    assert out.read_bytes() == image.read_bytes()
    assert out.stat().st_blocks * 512 < 6 * MIB


def test_it_restores_an_older_one_by_its_id(place: Path, image: Path, tmp_path: Path) -> None:
    id = run(place).stdout.split()[0]
    run(place, id, tmp_path / "out")
    assert (tmp_path / "out").read_bytes() == image.read_bytes().replace(b"later", bytes(5))


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("web2", "out"), "there is no backup web2; vcl-restore DIR lists them"),
        (("web1", "out"), "has root, data; say OUT, and --disk NAME"),
        (("web1", "out", "--disk", "swap"), "has no disk 'swap'; it has root, data"),
        (("web1", "image", "--disk", "root"), "exists already"),
        (("web1", "out", "--key", "nowhere"), "cannot read the key file nowhere"),
    ],
)
def test_what_cannot_be_done_is_told(
    place: Path, tmp_path: Path, words: tuple[str, ...], said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    done = run(place, *words)
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith("error: ")
    assert said in done.stderr
    assert not (tmp_path / "out").exists()


def test_a_damaged_block_is_named_and_leaves_no_file_that_looks_whole(place: Path, tmp_path: Path) -> None:
    block = max(place.glob("blocks/*/*"), key=lambda file: file.stat().st_size)
    content = bytearray(block.read_bytes())
    content[5000] ^= 1
    block.write_bytes(content)
    done = run(place, "web1", tmp_path / "out", "--disk", "root")
    assert f"error: {block.relative_to(place)} is damaged" in done.stderr
    assert not list(tmp_path.glob("out*"))


def in_a_terminal(place: Path, out: Path) -> tuple[subprocess.Popen[bytes], int]:
    """A restore under way, and the terminal that it writes to."""
    ours, theirs = pty.openpty()
    command = ["/usr/bin/python3", place / "vcl-restore", place, "web1", out, "--disk", "root"]
    # A test run in the background has inherited that SIGINT is ignored.
    running = subprocess.Popen(["env", "--default-signal", *command], stdout=theirs, stderr=theirs)
    os.close(theirs)
    return running, ours


def screen(terminal: int) -> list[str]:
    """The lines that a person sees at the end."""
    said = b""
    with open(terminal, "rb", 0) as file, contextlib.suppress(OSError):  # EIO: the other end is closed
        while piece := file.read(4096):
            said += piece
    lines = said.decode().split("\r\n")
    return [reduce(lambda old, new: new + old[len(new) :], line.split("\r")).rstrip() for line in lines]


def test_in_a_terminal_the_result_takes_the_place_of_the_progress(place: Path, tmp_path: Path) -> None:
    running, terminal = in_a_terminal(place, tmp_path / "out")
    result, rest = screen(terminal)
    assert (running.wait(), rest) == (0, "")
    assert result.startswith("web1/")


@pytest.mark.parametrize("end", [signal.SIGINT, signal.SIGHUP, signal.SIGTERM])
def test_a_signal_ends_it_in_one_line_and_without_a_file_also_while_the_target_hangs(
    place: Path, tmp_path: Path, end: int
) -> None:
    block = max(place.glob("blocks/*/*"), key=lambda file: file.stat().st_size)
    block.unlink()
    os.mkfifo(block)
    running, terminal = in_a_terminal(place, tmp_path / "out")
    with block.open("wb"):  # opens when the restore has come so far
        running.send_signal(end)
        assert running.wait(60) == 128 + end
    assert screen(terminal) == ["interrupted", ""]
    assert not list(tmp_path.glob("out*"))
