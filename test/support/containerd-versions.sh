#!/usr/bin/env bash
# Unpacks containerd from newer Debian releases for the upgrade tests, along with their runc if it runs on this machine. The
# binaries go to /var/cache/shoal/containerd/1.7/bin and /var/cache/shoal/containerd/2/bin.
# Installs no packages, and prints nothing if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
cache=${SHOAL_TEST_CACHE:-/var/cache/shoal}/containerd
releases='1.7=trixie 2=forky'

complete() { "$cache/$1/bin/containerd" --version >/dev/null 2>&1; } # complete VERSION
missing=''
for each in $releases; do complete "${each%=*}" || missing="$missing $each"; done
[ -n "$missing" ] || exit 0

mkdir -p "$cache"
exec 9>"$cache/.lock"
flock 9
fetch() { # fetch VERSION RELEASE
  local version=$1 release=$2 work
  echo "containerd-versions: fetching containerd $version" >&2
  work=$(mktemp -d "$cache/.new-XXXXXX")
  bash "$here/unpack-packages.sh" "$work/files" "$release" containerd runc
  mkdir "$work/bin"
  mv "$work"/files/usr/bin/{containerd,containerd-shim-runc-v2} "$work"/files/usr/sbin/runc "$work/bin"
  # Drop a runc that needs a newer libc than this machine has. The system's runc is then found in PATH.
  "$work/bin/runc" --version >/dev/null 2>&1 || rm "$work/bin/runc"
  rm -rf "${cache:?}/$version"
  mkdir -p "$cache/$version"
  mv "$work/bin" "$cache/$version/bin"
  rm -rf "$work"
  complete "$version" || { echo "containerd-versions: $release's containerd does not run here:" >&2; "$cache/$version/bin/containerd" --version >&2; exit 1; }
}
trap 'rm -rf "$cache"/.new-*' EXIT
fetching=''
for each in $missing; do
  complete "${each%=*}" && continue
  fetch "${each%=*}" "${each#*=}" &
  fetching="$fetching $!"
done
for each in $fetching; do wait "$each"; done
