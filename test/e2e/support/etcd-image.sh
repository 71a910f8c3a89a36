#!/usr/bin/env bash
# etcd-image.sh FILE
# Builds a root file system for `docker import` with Debian's etcd. `start-etcd` runs the member etcd-1, etcd-2 or etcd-3.
set -euo pipefail
out=$1 here=$(dirname "$(readlink -f "$0")")
. "$here/../../support/cache.sh"
bash "$here/../../support/etcd.sh"
rootfs=$(mktemp -d)
trap 'rm -rf "$rootfs"' EXIT

etcd=$cache/etcd/usr/bin/etcd
install -D -t "$rootfs/bin" "$etcd" "$(command -v busybox)" "$here"/etcd/{start-etcd,etcd-health}
for file in $(ldd "$etcd" | grep -o '[[:space:]]/[^ ]*'); do install -D "$file" "$rootfs$file"; done
for applet in sh hostname wget; do ln -s busybox "$rootfs/bin/$applet"; done
install -d -m 1777 "$rootfs/tmp"
chmod 755 "$rootfs"
tar -C "$rootfs" --numeric-owner -cf "$out" .
