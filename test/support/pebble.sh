#!/usr/bin/env bash
# Unpacks Pebble, the ACME server of the tests, into /var/cache/shoal/pebble/usr/bin. It comes from Debian testing, because
# older versions lack renewal information and profiles. Prints nothing if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() { bash "$here/unpack-packages.sh" --runnable "$1" forky pebble; }
runs() { "$1/usr/bin/pebble" -version; }
cached pebble fetch runs
