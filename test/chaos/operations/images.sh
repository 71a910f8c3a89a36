#!/usr/bin/env bash
# images.sh DIRECTORY
# Builds two root file systems for `docker import` from Debian's programs: etcd.tar, and shop.tar with PostgreSQL and the site.
set -euo pipefail
out=$1 here=$(dirname "$(readlink -f "$0")")
rootfs=$(mktemp -d)
trap 'rm -rf "$rootfs"' EXIT

bash "$here/../../e2e/support/database-image.sh" "$out/shop.tar"
install -D -t "$rootfs/shop/bin" "$here"/programs/{start-site,migrate,restored-rows}
install -D -t "$rootfs/shop/www/cgi-bin" "$here"/programs/{rows,uploads}
tar -C "$rootfs/shop" --numeric-owner -rf "$out/shop.tar" .

bash "$here/../../e2e/support/etcd-image.sh" "$out/etcd.tar"
