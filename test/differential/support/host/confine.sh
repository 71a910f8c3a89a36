#!/usr/bin/env bash
# confine.sh HOST_DIRECTORY SUBNET PROJECTS [SOURCE]
# Isolates a host from this machine, so that it can run Compose files with arbitrary binds and DNS servers. Runs inside the
# host's namespaces, before the engine starts.
#   - The root file system becomes an overlay and /dev becomes a copy. Only writes to HOST_DIRECTORY reach the machine.
#   - PROJECTS shows the content of SOURCE, or is empty without SOURCE.
#   - If $ENGINE_DISK is set, that directory shows HOST_DIRECTORY/disk, so its content survives a restart of the host.
#   - Packets to addresses outside SUBNET are rejected.
set -eu
directory=$1 subnet=$2 projects=$3 source=${4:-}
[ ! -e /run/confined ] || exit 0

layers=$directory/layers root=$directory/layers/root
mkdir -p "$layers"
mount -t tmpfs tmpfs "$layers"
mkdir "$layers"/{upper,work,root}
mount -t overlay -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work" overlay "$root"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
cp -ax /dev/. "$root/dev"
mount -t tmpfs tmpfs "$root/dev/shm"
expose() { mkdir -p "$root${2:-$1}"; mount --bind "$1" "$root${2:-$1}"; }
for path in /proc /sys /run /dev/pts; do mount --rbind "$path" "$root$path"; done
expose "$directory"
# deploy/mount-haproxy.sh can have mounted HAProxy there.
! mountpoint -q /usr/local/sbin || expose /usr/local/sbin
# An overlay does not include the file systems that are mounted below its lower directory.
tests=$(realpath "$(dirname "$0")/../../../..")
for path in "$ENGINE_CHECKOUT" "$tests" "$(realpath "$ENGINE_CHECKOUT/node_modules")" "${SHOAL_TEST_CACHE:-/var/cache/shoal}"; do
  [ "$(stat -c %m "$path")" = / ] || { expose "$path"; mount -o remount,bind,ro "$root$path"; }
done
if [ -n "${ENGINE_DISK:-}" ]; then
  mkdir -p "$directory/disk"
  expose "$directory/disk" "$ENGINE_DISK"
fi
if [ -n "$source" ]; then
  expose "$source" "$projects"
else
  mkdir -p "$root$projects"
  mount -t tmpfs -o mode=755 tmpfs "$root$projects"
fi
cd "$root"
mkdir .machine
pivot_root . .machine
umount -l /.machine
rmdir /.machine

nft -f - <<END
table inet confined {
  chain output { type filter hook output priority -10; oifname "eth0" ip daddr != $subnet reject; }
  chain forward { type filter hook forward priority -10; oifname "eth0" ip daddr != $subnet reject; }
}
END
touch /run/confined
