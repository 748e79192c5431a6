#!/bin/sh
# Runs a command on another release of Debian, with that one's libvirt, QEMU and Ceph. As root.
#
#   tools/debian.sh trixie make test
#
# The system is made once, in /var/tmp/vcl-RELEASE (4 GiB; `rm -r` removes it). The command runs in a copy of this
# checkout as it is, and all that it has started ends with it.
set -eu
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin
if [ $# -lt 2 ] || [ "$(id -u)" -ne 0 ]; then
  echo "usage, as root: tools/debian.sh RELEASE COMMAND..." >&2
  exit 2
fi
# Mounts and processes of its own: none outlives it, however it ends.
[ $$ = 1 ] || exec unshare --mount --pid --fork --kill-child tools/debian.sh "$@"
release=$1 root=/var/tmp/vcl-$1
shift

[ -e "$root" ] || mkdir "$root"
if [ -L "$root" ] || [ ! -O "$root" ]; then
  echo "error: $root is not a directory of root's; remove it" >&2
  exit 1
fi
if [ ! -d "$root/src" ]; then
  debootstrap --variant=minbase --include=systemd-sysv,dbus,make,git,ca-certificates "$release" "$root"
  mkdir "$root/src"
fi
# It finds and trusts the servers that this machine does, and its packages start no service.
for file in /etc/hosts /etc/resolv.conf /etc/ssl/certs/ca-certificates.crt; do cp "$file" "$root$file"; done
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"

# A Python that is not this distribution's goes along: the other release may have none that is new enough.
PYTHON=$(tools/python.sh)
prefix=${PYTHON%/bin/*}
if [ "$prefix" = /usr ]; then
  unset PYTHON
else
  export PYTHON
  mkdir -p "$root$prefix"
  mount --bind -o ro "$prefix" "$root$prefix"
fi

# What git ignores there (.venv, build) stays for the next time.
git init -q "$root/src"
git -C "$root/src" fetch -q "$PWD" HEAD
git -C "$root/src" reset -q --hard FETCH_HEAD
git -C "$root/src" clean -qfd
git diff --binary HEAD | git -C "$root/src" apply --allow-empty
git ls-files -z --others --exclude-standard | xargs -0r cp --parents -t "$root/src"

# Not chroot: the lab enters mount namespaces, and would find this machine's root there.
mount --rbind "$root" "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs run "$root/run"
mkdir "$root/run/lock"
for each in dev sys; do mount --rbind "/$each" "$root/$each"; done
cd "$root"
pivot_root . mnt
export HOME=/root LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin
umount --lazy /mnt
cd /src
"$@" # not exec: the first process has to reap what daemons leave
exit
