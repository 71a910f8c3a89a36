#!/usr/bin/env bash
# Unpacks containerd from newer Debian releases for the upgrade tests, along with their runc if it runs on this machine. The
# binaries go to /var/cache/shoal/containerd/1.7/bin and /var/cache/shoal/containerd/2/bin. The second directory has the
# current version of Debian's testing release, which can be 2.1 or any later version.
# Installs no packages, and prints nothing if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

runs() { "$1/bin/containerd" --version && "$1/bin/containerd-shim-runc-v2" -v; } # runs DIRECTORY
fetch() { # fetch DIRECTORY
  local name
  bash "$here/unpack-packages.sh" "$1/files" "$release" containerd runc
  mkdir "$1/bin"
  for name in containerd containerd-shim-runc-v2 runc; do
    # Debian's releases differ in whether a binary is in bin or sbin.
    find "$1"/files/usr/*bin -type f -name "$name" -exec mv {} "$1/bin" \;
  done
  rm -rf "$1/files"
  # Drop a runc that needs a newer libc than this machine has. The system's runc is then found in PATH.
  "$1/bin/runc" --version >/dev/null 2>&1 || rm -f "$1/bin/runc"
  chmod -R a+rX "$1"
}

fetching=()
for each in 1.7=trixie 2=forky; do
  release=${each#*=}
  cached "containerd/${each%=*}" fetch runs &
  fetching+=($!)
done
for each in "${fetching[@]}"; do wait "$each"; done
