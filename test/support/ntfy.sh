#!/usr/bin/env bash
# Unpacks the ntfy server of the tests into /var/cache/shoal/ntfy/usr/bin. It comes from Debian testing, because Debian 12
# does not have it. Prints nothing if the binary already exists.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() { bash "$here/unpack-packages.sh" --runnable "$1" forky ntfy; }
runs() { "$1/usr/bin/ntfy" --help; }
cached ntfy fetch runs
