#!/usr/bin/env bash
# Unpacks the restic of Debian 12 and of Debian 13 into /var/cache/shoal/restic/{bookworm,trixie}/usr/bin. Prints nothing
# if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() { bash "$here/unpack-packages.sh" --runnable "$1" "$release" restic; }
runs() { "$1/usr/bin/restic" version; }
for release in bookworm trixie; do cached "restic/$release" fetch runs; done
