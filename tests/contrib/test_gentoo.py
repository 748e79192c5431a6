"""The ebuild, with a few lines in place of Portage: there is no Gentoo here."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
(EBUILD,) = ROOT.glob("contrib/gentoo/app-emulation/vcl/*.ebuild")
PORTAGE = r"""
set -eu
inherit() { :; }
python_gen_cond_dep() { echo "$1"; }
distutils-r1_src_prepare() { :; }
distutils-r1_src_install() { :; }
python_get_sitedir() { :; }
die() { exit 1; }
doman() { install -D -t "$D/man" "$@"; }
dodoc() { shift; cp -r -t "$D" "$@"; }
newbashcomp() { install -D "/dev/stdin" "$D/bash/$2"; }
newzshcomp() { install -D "/dev/stdin" "$D/zsh/$2"; }
newfishcomp() { install -D "/dev/stdin" "$D/fish/$2"; }
newinitd() { install -D "$1" "$D/init.d/$2"; }
newconfd() { install -D "$1" "$D/conf.d/$2"; }
systemd_dounit() { install -D -t "$D/units" "$@"; }
P=$1 D=$2 T=$(mktemp -d -p "$2") EPYTHON=$3
. "$4"
"""


def portage(then: str, place: Path, source: Path = ROOT) -> str:
    """Let Portage's stand-in do something with the ebuild, in a directory of sources."""
    command = ["bash", "-c", PORTAGE + then, "portage", EBUILD.stem, place, sys.executable, EBUILD]
    return subprocess.run(command, cwd=source, capture_output=True, text=True, check=True).stdout


def test_the_ebuild_asks_for_the_python_packages_that_vcl_needs(tmp_path: Path) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    needed = set()
    for dependency in project["dependencies"]:
        name = re.match(r"[\w-]+", dependency)[0]
        needed |= {(name, *bound) for bound in re.findall(r"([<>=]+)([\d.]+)", dependency)}
    asked = re.findall(r"([<>=]+)dev-python/([\w-]+)-([\d.]+)\[", portage('echo "$RDEPEND"', tmp_path))
    assert {(name, sign, version) for sign, name, version in asked} == needed
    assert EBUILD.stem == f"vcl-{project['version']}"


@pytest.mark.slow
def test_the_ebuild_installs_services_that_find_vcl_and_let_its_group_in(tmp_path: Path) -> None:
    source, made = tmp_path / "source", tmp_path / "made"
    for name in ("contrib", "docs", "manifests", "tools"):
        shutil.copytree(ROOT / name, source / name)
    shutil.copy(ROOT / "CHANGELOG.md", source)
    made.mkdir()
    portage("src_prepare; src_install", made, source)
    assert 'command="${VCLD_COMMAND:-/usr/bin/vcld}"' in (made / "init.d/vcld").read_text()
    assert '\ncommand_user="root:vcl"\n' in (made / "conf.d/vcld").read_text()
    assert "\nExecStart=/usr/bin/vcld\n" in (made / "units/vcld.service").read_text()
    assert "\nGroup=vcl\n" in (made / "units/vcld.service").read_text()
    assert "/usr/bin/vcl}" in (made / "init.d/vcl-node-shutdown").read_text()
    assert {"vcl.1", "vcl-get.1", "vcld.8"} <= {page.name for page in (made / "man").iterdir()}
    assert all((made / name).stat().st_size for name in ("bash/vcl", "zsh/_vcl", "fish/vcl.fish"))
