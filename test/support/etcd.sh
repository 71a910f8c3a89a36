#!/usr/bin/env bash
# Unpacks Debian's etcd for the tests into /var/cache/shoal/etcd/usr/bin. Prints nothing if the binary already exists.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() { bash "$here/unpack-packages.sh" "$1" bookworm etcd-server; }
runs() { "$1/usr/bin/etcd" --version; }
cached etcd fetch runs
