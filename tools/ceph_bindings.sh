#!/bin/sh
# Builds rados and rbd into an environment of Python's, on Debian and Ubuntu. It takes a minute or two.
#
#   tools/ceph_bindings.sh ENVIRONMENT
#
# They are not on PyPI, and the distribution has them for its own Python only. They are built from the source that the
# installed Ceph was built from, which apt fetches and checks; this machine's own settings of apt stay as they are.
set -eu
[ $# = 1 ] || { echo "usage: tools/ceph_bindings.sh ENVIRONMENT" >&2; exit 2; }
python=$(cd "$1" && pwd)/bin/python
needed="gcc libc6-dev dpkg-dev librados-dev librbd-dev"
for package in $needed; do
  [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] ||
    { echo "error: $package is missing; as root: apt-get install $needed" >&2; exit 1; }
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$work"

apt() {
  apt-get -q -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$work/sources" \
    -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" "$@"
}

path() { # NAME: a directory of that Python's
  "$python" -c "import sysconfig; print(sysconfig.get_path('$1'))"
}

build() { # MODULE
  # The two directives are how Cython 0.29 behaved, which Ceph before 18 was written for.
  PYTHONPATH=cython "$python" -m cython -3 -E BUILD_DOC=False -X legacy_implicit_noexcept=True,annotation_typing=False \
    -I ceph/src/pybind/rados -o "$1.c" "ceph/src/pybind/$1/$1.pyx"
  cc -shared -fPIC -O1 -fno-strict-aliasing -fwrapv -DNDEBUG -w -s -I "$(path include)" -iquote ceph/src/include \
    -o "$1.so" "$1.c" "-l$1"
}

chmod 755 . # apt downloads as a user of its own
mkdir -p sources lists/partial
for list in /etc/apt/sources.list /etc/apt/sources.list.d/*; do
  [ ! -f "$list" ] || sed -E 's/^deb\s/deb-src /; s/^Types:.*/Types: deb-src/' "$list" >"sources/${list##*/}"
done
apt update
apt source --only-source "$(dpkg-query -W -f '${source:Package}=${source:Version}' librados-dev)"
mv ceph-*/ ceph
"$(realpath "$python")" -m pip install --disable-pip-version-check --target cython 'cython>=3.3'

echo "compiling rados and rbd"
build rados &
rados=$!
build rbd &
wait $! || { wait; exit 1; }
wait $rados
"$python" -c 'import rados, rbd'
install -m 644 rados.so rbd.so "$(path platlib)"
