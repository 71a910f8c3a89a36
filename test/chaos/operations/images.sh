#!/usr/bin/env bash
# images.sh DIRECTORY
# Builds two root file systems for `docker import` from Debian's programs: etcd.tar, and shop.tar with PostgreSQL and the site.
set -euo pipefail
out=$1 here=$(dirname "$(readlink -f "$0")")
. "$here/../../support/cache.sh"
bash "$here/../../support/etcd.sh"
rootfs=$(mktemp -d)
trap 'rm -rf "$rootfs"' EXIT

bash "$here/../../e2e/support/database-image.sh" "$out/shop.tar"
install -D -t "$rootfs/shop/bin" "$here"/programs/{start-site,migrate,restored-rows}
install -D -t "$rootfs/shop/www/cgi-bin" "$here"/programs/{rows,uploads}
tar -C "$rootfs/shop" --numeric-owner -rf "$out/shop.tar" .

etcd=$cache/etcd/usr/bin/etcd
install -D -t "$rootfs/etcd/bin" "$etcd" "$(command -v busybox)" "$here"/programs/{start-etcd,etcd-health}
for file in $(ldd "$etcd" | grep -o '[[:space:]]/[^ ]*'); do install -D "$file" "$rootfs/etcd$file"; done
for applet in sh hostname wget; do ln -s busybox "$rootfs/etcd/bin/$applet"; done
install -d -m 1777 "$rootfs/etcd/tmp"
tar -C "$rootfs/etcd" --numeric-owner -cf "$out/etcd.tar" .
