#!/bin/sh
# Installs what is missing on this machine, and makes .venv. Safe to run again: it does only what is missing.
#
#   tools/install.sh demo   vcl, and a node with local disks
#   tools/install.sh lab    several nodes on Ceph as well
#   tools/install.sh        what the tests need as well, and the tools of development
#
# Debian and Ubuntu: by apt-get (with sudo when not root). Elsewhere it prints the packages and stops.
set -eu
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin
LOG=build/install.log

list() { # every package, by distribution and by what needs it
  cat <<'END'
debian demo   python3-pip python3-libvirt libvirt-daemon-system libvirt-daemon-driver-qemu
debian demo   gcc libc6-dev pkg-config libvirt-dev
debian demo   qemu-system-x86 qemu-utils busybox-static zstd xorriso
debian lab    ceph-common ceph-mon ceph-osd ceph-mgr python3-rados python3-rbd qemu-block-extra
debian lab    dpkg-dev librados-dev librbd-dev util-linux iproute2 nftables openssl
debian tests  chromium ovmf cpio libxml2-utils nut-server nut-client systemd xfsprogs spin debootstrap
debian tests  swtpm swtpm-tools libvirt-l10n btrfs-progs

gentoo demo   dev-lang/python dev-python/pip dev-python/libvirt-python app-emulation/libvirt
gentoo demo   app-emulation/qemu sys-apps/busybox dev-libs/libisoburn sys-kernel/gentoo-kernel-bin
gentoo demo   USE: app-emulation/libvirt "qemu virt-network", sys-apps/busybox "static"
gentoo demo   USE: app-emulation/qemu "qemu_softmmu_targets_x86_64 vnc"
gentoo lab    sys-cluster/ceph net-firewall/nftables sys-apps/iproute2 dev-libs/openssl
gentoo lab    USE: app-emulation/qemu "rbd"
gentoo tests  www-client/chromium sys-firmware/edk2-bin app-arch/cpio sys-power/nut sys-fs/xfsprogs app-crypt/swtpm
gentoo tests  sys-fs/btrfs-progs

fedora demo   python3 python3-pip python3-libvirt libvirt-daemon-kvm libvirt-client
fedora demo   qemu-system-x86-core qemu-img busybox xorriso kernel-core
fedora lab    ceph-common ceph-mon ceph-osd ceph-mgr python3-rados python3-rbd qemu-block-rbd
fedora lab    nftables iproute openssl
fedora tests  chromium gcc edk2-ovmf cpio nut xfsprogs btrfs-progs swtpm swtpm-tools

arch demo     python python-pip libvirt-python libvirt qemu-base qemu-img busybox libisoburn linux
arch lab      ceph qemu-block-rbd nftables iproute2 openssl
arch tests    chromium gcc edk2-ovmf cpio nut xfsprogs btrfs-progs swtpm

programs demo   libvirtd virsh qemu-system-x86_64 qemu-img busybox xorriso
programs lab    ceph ceph-mon ceph-osd ceph-mgr ip nft openssl
programs tests  cc cpio upsc mkfs.xfs mkfs.btrfs
END
}

packages() { # DISTRIBUTION: what is needed of it
  list | while read -r distribution use names; do
    case "$distribution $uses" in "$1 "*"$use"*) echo "$names" ;; esac
  done
}

missing_packages() {
  for package in $(packages debian); do
    state=$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)
    [ "$state" = installed ] || printf ' %s' "$package"
  done
}

missing_programs() {
  for program in $(packages programs); do
    command -v "$program" >/dev/null 2>&1 || printf ' %s' "$program"
  done
}

refuse() { # WHY
  echo "error: $1" >&2
  exit 1
}

run() { # WHAT COMMAND...: all that it says goes to the log, the newest of it to a terminal
  echo "  $1"
  shift
  mkdir -p build
  rm -f "$LOG.failed"
  { "$@" </dev/null 2>&1 || touch "$LOG.failed"; } | tee "$LOG" | show
  if [ -e "$LOG.failed" ]; then
    grep -Ev '^(dl|pm)status:' "$LOG" | tail -n 20 >&2
    refuse "that failed; all that was said is in $LOG"
  fi
}

show() {
  [ -t 1 ] || exec cat >/dev/null
  while IFS= read -r line; do
    case $line in
      dlstatus:* | pmstatus:*) # of apt-get, as in dlstatus:3:12.5:Retrieving file 3 of 24
        line=${line#*:*:}
        line="${line%%.*} % ${line#*:}"
        ;;
    esac
    printf '\r\033[K    %.70s' "$line"
  done
  printf '\r\033[K'
}

apt() { # WORD...; another apt-get, such as that of unattended-upgrades, is waited for
  $as_root env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o APT::Status-Fd=1 -o DPkg::Lock::Timeout=600 "$@"
}

newer() { # FILE: than what it was made from
  [ -e "$1" ] && [ ! pyproject.toml -nt "$1" ] && [ ! tools/install.sh -nt "$1" ]
}

next=", then one more until it runs"
mark=.venv/.ready
case ${1:-tests} in
  demo) uses="demo" minutes=2 ;;
  lab) uses="demo lab" minutes=4 ;;
  tests) uses="demo lab tests" minutes=4 next="" mark=.venv/.ready-tests ;;
  *) refuse "there is nothing to install for '$1'; there are demo, lab and tests" ;;
esac

if command -v apt-get >/dev/null 2>&1; then
  missing=$(missing_packages)
else
  missing=""
  absent=$(missing_programs)
  if [ -n "$absent" ]; then
    echo "vcl needs these packages; install them and run the same command again." >&2
    printf '\n  Gentoo (emerge):\n%s\n' "$(packages gentoo)" >&2
    printf '\n  Fedora (dnf install):\n%s\n' "$(packages fedora)" >&2
    printf '\n  Arch (pacman -S):\n%s\n\n' "$(packages arch)" >&2
    refuse "not found here:$absent"
  fi
fi

python=$(tools/python.sh)
[ -n "$missing" ] || minutes=0
newer "$mark" || minutes=$((minutes + 1))
[ "$minutes" = 0 ] || echo "installing what is missing here, once: about $minutes min$next"

if [ -n "$missing" ]; then
  as_root=""
  if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null 2>&1 ||
      refuse "these packages are missing, and there is no sudo: run as root: apt-get install$missing"
    as_root=sudo
  fi
  run "the list of packages" apt update
  # shellcheck disable=SC2086 # a list of words
  run "packages:$missing" apt install --no-install-recommends $missing
fi

# Of Prometheus only the program that checks rules: where that has no package of its own, a server would be started.
promtool() {
  (cd build && { apt-get -q download promtool || apt-get -q download prometheus; } && dpkg-deb -x prom*.deb prometheus) &&
    mv build/prometheus/usr/bin/promtool build/ && rm -r build/prometheus build/prom*.deb
}
case $uses in *tests) [ -x build/promtool ] || ! command -v dpkg-deb >/dev/null || run "promtool" promtool ;; esac

# The distribution's Python has pip and the bindings of libvirt and Ceph, which the environment must see. Another one's
# packages stay out: pip would take a pytest there for installed, and put none into .venv/bin.
have=$(.venv/bin/python -c 'import os, sys, pip; print(os.path.realpath(sys.executable))' 2>/dev/null || true)
here=$(pwd -P)
made_for=$(cat .venv/.made-for 2>/dev/null || true) # a copied or moved environment points at the old place
if [ "$python" != "$have" ] || [ "$made_for" != "$here" ]; then
  rm -rf .venv
  case $python in
    /usr/bin/*) "$python" -m venv --system-site-packages --without-pip .venv ;;
    *) "$python" -m venv .venv ;;
  esac
  printf '%s\n' "$here" >.venv/.made-for
fi
if ! newer "$mark"; then
  case $uses in *tests) set -- '.[encryption]' --group dev ;; *) set -- . ;; esac
  run "Python packages, into .venv" .venv/bin/python -m pip install --disable-pip-version-check -e "$@"
  touch .venv/.ready "$mark"
fi
if [ "$uses" != demo ] && ! .venv/bin/python -c 'import rados, rbd' 2>/dev/null; then
  command -v apt-get >/dev/null 2>&1 ||
    refuse "$python does not have Ceph's bindings: install Ceph for it, or name the Python that has them in PYTHON"
  run "Ceph's bindings for this Python, from Ceph's source: about 2 min" tools/ceph_bindings.sh .venv
fi
