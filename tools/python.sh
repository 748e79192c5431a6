#!/bin/sh
# Prints the path of the Python to make vcl's environment with: that of .python-version, or a newer one.
#
# PYTHON names one. Else the distribution's comes first, since the bindings of Ceph are built for it already.
set -eu
cd "$(dirname "$0")/.."
read -r oldest <.python-version
ask="
import os, sys
if sys.version_info >= (${oldest%.*}, ${oldest#*.}):
    print(os.path.realpath(sys.executable))
"
if [ -n "${PYTHON:-}" ]; then set -- "$PYTHON"; else set -- /usr/bin/python3 "python$oldest" python3; fi
for each; do
  found=$("$each" -c "$ask" 2>/dev/null) || continue
  [ -z "$found" ] || { echo "$found"; exit; }
done
echo "error: vcl needs Python $oldest or newer, and that is none of: $*" >&2
echo "       install one (pyenv, uv and conda-forge have it); if it is not on the PATH, name it in PYTHON" >&2
exit 1
