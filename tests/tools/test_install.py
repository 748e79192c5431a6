"""tools/install.sh asks for what the use needs and no more; this apt-get installs nothing."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SAYS_NOTHING = "#!/bin/sh\n"
WRITES_DOWN = '#!/bin/sh\necho "$@"\ncase "$*" in *" install "*) exit 1 ;; esac\n'
LEFT_OUT = {"demo": {"ceph-mon", "python3-rados", "nut-server", "systemd"}, "lab": {"nut-server", "systemd"}}


def install(
    place: Path, use: str, python: str = sys.executable, **programs: str
) -> subprocess.CompletedProcess[str]:
    """Run a copy of the script where there are these programs, and the few that it cannot do without."""
    (place / "tools").mkdir()
    (place / "bin").mkdir()
    for name in ("tools/install.sh", "tools/python.sh", ".python-version"):
        shutil.copy(ROOT / name, place / name)
    for name in ("cat", "dirname", "env", "grep", "id", "mkdir", "rm", "sh", "tail", "tee", "touch"):
        (place / "bin" / name).symlink_to(shutil.which(name) or name)
    for name, text in {**programs, "sudo": '#!/bin/sh\nexec "$@"\n'}.items():
        (place / "bin" / name.replace("_", "-")).write_text(text)
        (place / "bin" / name.replace("_", "-")).chmod(0o755)
    return subprocess.run(
        ["sh", "tools/install.sh", use],
        cwd=place,
        env={"PATH": str(place / "bin"), "PYTHON": python},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("use", ["demo", "lab", "tests"])
def test_debian_is_asked_for_what_the_use_needs_and_a_failure_is_told(tmp_path: Path, use: str) -> None:
    done = install(tmp_path, use, apt_get=WRITES_DOWN, dpkg_query=SAYS_NOTHING)
    asked = set((tmp_path / "build/install.log").read_text().split())
    every = {"libvirt-daemon-system", "ceph-mon", "python3-rados", "nut-server", "systemd"}
    assert asked & every == every - LEFT_OUT.get(use, set())
    assert done.returncode == 1
    assert "installing what is missing here, once: about" in done.stdout
    assert done.stderr.endswith("error: that failed; all that was said is in build/install.log\n")


def test_elsewhere_the_packages_are_listed(tmp_path: Path) -> None:
    done = install(tmp_path, "demo")
    assert done.returncode == 1
    for listed in ("app-emulation/libvirt", "libvirt-daemon-kvm", "qemu-base"):
        assert listed in done.stderr
    assert "ceph" not in done.stderr
    assert "error: not found here: " in done.stderr


def test_without_a_python_that_is_new_enough_nothing_is_installed(tmp_path: Path) -> None:
    done = install(tmp_path, "demo", "old", old=SAYS_NOTHING, apt_get=WRITES_DOWN, dpkg_query=SAYS_NOTHING)
    assert (done.returncode, done.stdout) == (1, "")
    assert "error: vcl needs Python 3.14 or newer, and that is none of: old\n" in done.stderr


def test_an_unknown_use_is_refused(tmp_path: Path) -> None:
    assert "there are demo, lab and tests" in install(tmp_path, "house").stderr
