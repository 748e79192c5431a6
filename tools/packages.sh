#!/bin/sh
# Makes packages: the sdist, from that the wheel, and on Debian and Ubuntu a package for apt.
#
#   tools/packages.sh [DIRECTORY]    default: dist
#
# The last is for the distribution of this machine, and for the Python that tools/python.sh finds. What pyproject.toml
# lists comes from PyPI, into an environment of its own: the distributions' are too old. Ceph's bindings are built into
# it, unless that Python is the distribution's.
set -eu
umask 022
cd "$(dirname "$0")/.."
unset PYTHONPATH # pip would take a checkout that is in it for installed
into=${1:-dist}
python=$(tools/python.sh)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
root=$work/root
environment=$root/usr/lib/vcl
share=$root/usr/share

pip() { # ENVIRONMENT WORD...
  made=$1
  shift
  "$python" -m pip --python "$made/bin/python" --quiet --disable-pip-version-check "$@"
}

ask() { # EXPRESSION: of Python, where p is what pyproject.toml says of the project
  "$python" -c "import sys, tomllib; p = tomllib.load(open('pyproject.toml', 'rb'))['project']; print($1)"
}

quietly() { # COMMAND...: what it says is shown if it fails
  "$@" >"$work/log" 2>&1 || {
    cat "$work/log" >&2
    return 1
  }
}

sdist_and_wheel() {
  "$python" -m venv --without-pip "$work/build"
  pip "$work/build" install build 'setuptools>=84'
  quietly "$work/build/bin/python" -m build --no-isolation --outdir "$into" .
}

make_environment() {
  "$python" -m venv --without-pip "$environment"
  pip "$environment" install --no-compile "$into/vcl-$version-py3-none-any.whl[encryption]"
  case $python in
    /usr/bin/*) of_python=" python3 (>= $series), python3 (<< 3.$((${series#*.} + 1)))," ;;
    *) of_python="" && quietly tools/ceph_bindings.sh "$environment" ;;
  esac
}

add_what_vcl_says() { # the manual pages and the completions
  mkdir "$work/man"
  "$environment/bin/python" -B tools/manpages.py "$work/man"
  gzip -9n "$work"/man/*
  for section in 1 5 8; do
    install -D -m 644 -t "$share/man/man$section" "$work"/man/*."$section.gz"
  done
  mkdir -p "$share/bash-completion/completions" "$share/zsh/vendor-completions" "$share/fish/vendor_completions.d"
  "$environment/bin/vcl" completion bash >"$share/bash-completion/completions/vcl"
  "$environment/bin/vcl" completion zsh >"$share/zsh/vendor-completions/_vcl"
  "$environment/bin/vcl" completion fish >"$share/fish/vendor_completions.d/vcl.fish"
}

relocate_environment() { # to where the package has it; it sees its Python's packages from now on
  find "$environment" -name __pycache__ -prune -exec rm -r {} +
  find "$environment/bin" -type f ! -name 'vcl*' -delete
  rm -r "$environment/include" "$environment"/lib/python*/site-packages/vcl-*.dist-info/direct_url.json
  sed -i '1s|.*|#!/usr/lib/vcl/bin/python|' "$environment"/bin/vcl*
  printf 'home = %s\ninclude-system-site-packages = true\n' "${python%/*}" >"$environment/pyvenv.cfg"
  mkdir "$root/usr/bin"
  ln -s ../lib/vcl/bin/vcl ../lib/vcl/bin/vcld ../lib/vcl/bin/vcl-restore "$root/usr/bin"
}

add_files() { # the units, and what there is to read
  mkdir -p "$root/usr/lib/systemd/system" "$share/doc/vcl/contrib"
  for unit in contrib/systemd/*.service; do
    sed -e 's|/opt/vcl/bin/|/usr/bin/|' -e 's|^#Group=|Group=|' "$unit" >"$root/usr/lib/systemd/system/${unit##*/}"
  done
  cp -r README.md docs manifests contrib/debian/copyright "$share/doc/vcl"
  cp -r contrib/ups "$share/doc/vcl/contrib"
  gzip -9nc CHANGELOG.md >"$share/doc/vcl/changelog.gz"
}

debian_package() {
  architecture=$(dpkg --print-architecture)
  mkdir "$root/DEBIAN"
  (cd "$root" && find usr -type f -exec md5sum {} +) >"$work/md5sums"
  for file in control preinst; do
    sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@SIZE@/$(du -sk "$root" | cut -f 1)/" \
      -e "s/@PYTHON@/$series/" -e "s/@OF_PYTHON@/$of_python/" -e "s|@INTERPRETER@|$python|" \
      "contrib/debian/$file" >"$root/DEBIAN/$file"
  done
  chmod 755 "$root/DEBIAN/preinst"
  install -m 755 contrib/debian/postinst contrib/debian/prerm contrib/debian/postrm "$root/DEBIAN"
  install -m 644 "$work/md5sums" "$root/DEBIAN"
  dpkg-deb --root-owner-group -Zzstd --build "$root" "$into/vcl_${version}_$architecture.deb" >/dev/null
}

version=$(ask "p['version']")
series=$(ask "'%d.%d' % sys.version_info[:2]")
sdist_and_wheel
if command -v dpkg-deb >/dev/null 2>&1; then
  make_environment
  add_what_vcl_says
  relocate_environment
  add_files
  debian_package
fi
ls "$into"/vcl[-_]"$version"[-_.]*
