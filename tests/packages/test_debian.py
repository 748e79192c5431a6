"""The Debian package on a host with a guest that runs: systemd, apt, libvirt and QEMU are real.

The host is this machine, with a layer in memory above it, in namespaces of its own. `make packages` names the
directory of the packages in VCL_PACKAGES, and they are tested on a Debian that is made for it: there the
package also has to name all that it needs.
"""

from __future__ import annotations

import gzip
import os
import platform
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

# In one process, so that the package is built once.
pytestmark = [pytest.mark.slow, pytest.mark.libvirt, pytest.mark.xdist_group("debian")]

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = os.environ.get("VCL_PACKAGES", "")
PYTHON = Path(sys.executable).resolve()
OWN = ("--mount", "--pid", "--fork", "--kill-child")
BOOT = """
set -eu
lower=$1 place=$2
. "$3/tests/contrib/machine.sh"
if [ "$4" != /usr ]; then # Python may be on a file system of its own, which the layer does not show
  mkdir -p "$root$4" "$place/python" "$place/python-work"
  mount -t overlay python -o "lowerdir=$4,upperdir=$place/python,workdir=$place/python-work" "$root$4"
fi
rm -rf "$root/etc/vcl" "$root/var/lib/vcl" "$root/usr/sbin/policy-rc.d"
exec chroot "$root" /lib/systemd/systemd --system --unit=basic.target --log-target=null --show-status=0
"""
DEPENDENCIES = """
mount -t proc proc "$1/proc"
cp "$2" "$1/vcl.deb"
chroot "$1" apt-get -q update
chroot "$1" apt-get -q -y --no-install-recommends --download-only install /vcl.deb
"""
NEWER = """
dpkg-deb -R "$1" newer
sed -i 's/^Version: .*/Version: 999/' newer/DEBIAN/control
dpkg-deb -Znone -b newer newer.deb
"""
VM = """
apiVersion: vcl/v1
kind: VirtualMachine
metadata: {name: web}
spec:
  cpu: {cores: 1}
  memory: 64Mi
  disks: [{name: root, size: 1Mi}]
"""


class Host:
    """A machine that systemd has booted; `pid` is that of its systemd."""

    def __init__(self, pid: str) -> None:
        self.pid = pid

    def run(self, *command: str, text: str = "", check: bool = True) -> str:
        """What the command says on that host."""
        environment = ("env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive")
        done = subprocess.run(
            ["nsenter", "--target", self.pid, "--all", "--root", "--wd=/", *environment, *command],
            input=text,
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
        )
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done.stdout.strip()

    def apt(self, *words: str) -> str:
        return self.run("apt-get", "-q", "-y", "--no-install-recommends", *words)

    def until(self, answer: str, *command: str, text: str = "") -> None:
        """Ask again until that is the answer."""
        deadline = time.monotonic() + 120
        while (said := self.run(*command, text=text, check=False)) != answer:
            assert time.monotonic() < deadline, f"{command}: {said}"
            time.sleep(0.2)

    @property
    def guest(self) -> str:
        """The process of the guest; it fails when there is none."""
        return self.run("sh", "-c", "pid=$(cat /run/libvirt/qemu/web.pid); kill -0 $pid && echo $pid")

    @property
    def vcld(self) -> str:
        """The process of vcld; 0 when there is none."""
        return self.run("systemctl", "show", "--value", "--property=MainPID", "vcld")


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory with the packages."""
    if PACKAGES:
        return Path(PACKAGES).resolve()
    place = tmp_path_factory.mktemp("packages")
    subprocess.run([ROOT / "tools/packages.sh", place], check=True, timeout=1000)
    return place


@pytest.fixture
def system(packages: Path, tmp_path: Path) -> Iterator[Path]:
    """What the host is a layer above."""
    if not PACKAGES:
        yield Path("/")
        return
    made = tmp_path / "debian"
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    debootstrap = ["debootstrap", "--variant=minbase", "--include=systemd-sysv,dbus", release, str(made)]
    (deb,) = packages.glob("*.deb")
    try:
        for command in (debootstrap, ["sh", "-euc", DEPENDENCIES, "sh", made, deb]):
            subprocess.run(["unshare", *OWN, *command], check=True, timeout=1200)
        yield made
    finally:
        shutil.rmtree(made)


@pytest.fixture
def host(system: Path, packages: Path, tmp_path: Path) -> Iterator[Host]:
    """A host with the package, and a newer one, in its root directory."""
    place = tmp_path / "host"
    place.mkdir()
    (deb,) = packages.glob("*.deb")
    subprocess.run(["sh", "-euc", NEWER, "sh", deb], cwd=tmp_path, check=True, timeout=300)
    own = (*OWN, "--uts", "--ipc", "--net", "--cgroup")
    boot = ("sh", "-c", BOOT, "boot", system, place, ROOT, PYTHON.parents[1])
    with subprocess.Popen(["unshare", *own, *boot]) as unshare:
        try:
            children = Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children")
            while not (pid := children.read_text().strip()):
                time.sleep(0.1)
            made = Host(pid)
            made.until("active", "systemctl", "is-active", "basic.target")
            for source, name in ((deb, "vcl.deb"), (tmp_path / "newer.deb", "newer.deb")):
                shutil.copy(source, f"/proc/{pid}/root/{name}")
            yield made
        finally:
            unshare.kill()


def test_the_package_has_the_manual_pages_and_the_completions(packages: Path, tmp_path: Path) -> None:
    (deb,) = packages.glob("*.deb")
    subprocess.run(["dpkg-deb", "-x", deb, tmp_path], check=True)
    share = tmp_path / "usr/share"
    for page in ("man1/vcl.1", "man8/vcld.8"):
        assert b".TH" in gzip.decompress((share / f"man/{page}.gz").read_bytes())
    for file in (
        "bash-completion/completions/vcl",
        "zsh/vendor-completions/_vcl",
        "fish/vendor_completions.d/vcl.fish",
    ):
        assert "vcl" in (share / file).read_text()


def test_guests_run_on_while_the_package_is_upgraded_removed_and_purged(host: Host) -> None:
    host.apt("install", "/vcl.deb")
    assert host.vcld == "0", "a new host may have to join a cluster before vcld starts"
    host.run("systemctl", "enable", "--now", "libvirtd")
    host.run("systemctl", "enable", "--now", "vcld")
    host.run("useradd", "--groups", "vcl", "member")
    as_member = ("runuser", "-u", "member", "--")
    host.until("virtualmachine/web created", *as_member, "vcl", "apply", "-f", "-", text=VM)
    host.run("vcl", "wait", "vm/web", "--for=condition=Ready", "--timeout=120s")
    host.run("vcl", "doctor")
    if not PACKAGES:  # a Debian that is made for it has no Ceph, which the package only recommends
        host.run("/usr/lib/vcl/bin/python", "-c", "import rados, rbd, cryptography")
    guest, vcld = host.guest, host.vcld

    if PYTHON.parent != Path("/usr/bin"):  # else apt sees to it
        host.run("mv", str(PYTHON), "/away")
        refused = host.run("sh", "-c", "dpkg -i /newer.deb 2>&1", check=False)
        assert f"at {PYTHON}; install that there first" in refused
        host.run("mv", "/away", str(PYTHON))
        assert host.run("dpkg-query", "-W", "-f", "${db:Status-Status}", "vcl") == "installed"
        assert host.vcld == vcld

    host.apt("install", "/newer.deb")
    assert host.vcld not in ("0", vcld)
    host.until("Running", "vcl", "get", "vm/web", "-o", "jsonpath={.status.phase}")
    assert host.guest == guest

    host.apt("remove", "vcl")
    assert (host.vcld, host.guest) == ("0", guest)
    kept = host.run("find", "/var/lib/vcl", "-type", "f")

    assert "images, manifests and the store stay in /var/lib/vcl" in host.apt("purge", "vcl")
    assert host.guest == guest
    assert host.run("find", "/var/lib/vcl", "-type", "f") == kept
    assert {"store.db", "images/web.root.qcow2", "manifests/virtualmachine-web.yaml"} <= {
        name.removeprefix("/var/lib/vcl/") for name in kept.splitlines()
    }
    assert host.run("sh", "-c", "ls -d /usr/lib/vcl /usr/bin/vcl* /etc/systemd/system/*/vcl* || true") == ""
