#!/usr/bin/env bash
# preinstall.sh DISK OUT
# Copies the disk of a server from build.sh, and installs Shoal's dependencies on the copy. This takes seconds on this machine,
# and several minutes in each emulated server. Does nothing if OUT is up to date.
set -euo pipefail
[ "${1:-}" = --unshared ] || exec unshare --mount --net --pid --fork "$0" --unshared "$@"
disk=$2 out=$3
[ ! "$out" -nt "$0" ] || [ ! "$out" -nt "$disk" ] || exit 0
mapfile -t packages < <(sed -n 's/^Depends: //p' "$(dirname "$0")/../../deploy/debian/control" | tr , '\n' | awk '{print $1}')
root=$(mktemp -d)
trap 'umount -qR "$root" || true; rmdir "$root"; rm -f "$out.new"' EXIT
cp --sparse=always "$disk" "$out.new"
mount -o loop "$out.new" "$root"
mount -t proc proc "$root/proc"
# The policy keeps the packages from starting their services on this machine.
install -m 755 /dev/stdin "$root/usr/sbin/policy-rc.d" <<<$'#!/bin/sh\nexit 101'
DEBIAN_FRONTEND=noninteractive chroot "$root" sh -ec '
  apt-get -qq update
  apt-get -qq --no-install-recommends -o Dpkg::Options::=--force-unsafe-io -o Dpkg::Use-Pty=0 install "$@" >/dev/null
  systemctl -q disable haproxy' sh "${packages[@]}" git wireguard-tools
rm "$root/usr/sbin/policy-rc.d"
umount -R "$root"
mv "$out.new" "$out"
