#!/usr/bin/env bash
# Unpacks systemd-networkd, NetworkManager and D-Bus of Debian 12 and 13, with their libraries, into /var/cache/shoal/network-RELEASE.
# Nothing is installed or started. Prints nothing if the programs already exist.
set -euo pipefail
support=$(dirname "$0")/../support
. "$support/cache.sh"

fetch() { UNPACK_DEPENDENCIES=yes bash "$support/unpack-packages.sh" "$1" "$release" systemd network-manager dbus-daemon; }
exists() { [ -x "$1/usr/sbin/NetworkManager" ]; }
for release in bookworm trixie; do cached "network-$release" fetch exists; done
