#!/usr/bin/env bash
# Unpacks Debian's Knot and Unbound for the tests into /var/cache/shoal/name-servers/usr/sbin. Prints nothing if they exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() { bash "$here/unpack-packages.sh" --runnable "$1" trixie knot unbound; }
runs() { "$1/usr/sbin/knotd" --version && "$1/usr/sbin/unbound" -V; }
cached name-servers fetch runs
