#!/usr/bin/env bash
# Unpacks sshd and sudo into /var/cache/shoal/openssh. Installing the packages would start a service and add a user to this
# machine. Prints nothing if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() { bash "$here/unpack-packages.sh" "$1" bookworm openssh-server libwrap0 libnsl2 sudo; }
runs() { LD_LIBRARY_PATH="$1/usr/lib/$(uname -m)-linux-gnu" "$1/usr/sbin/sshd" -V; }
cached openssh fetch runs
