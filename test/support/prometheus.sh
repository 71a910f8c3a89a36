#!/usr/bin/env bash
# Unpacks Debian's Prometheus for the tests into /var/cache/shoal/prometheus/usr/bin/{prometheus,promtool}. Prints nothing if
# the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() { bash "$here/unpack-packages.sh" "$1" bookworm prometheus; }
runs() { "$1/usr/bin/promtool" --version; }
cached prometheus fetch runs
