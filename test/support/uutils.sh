#!/usr/bin/env bash
# Unpacks uutils and sudo-rs, which Ubuntu 26.04 uses instead of GNU's coreutils and sudo, into /var/cache/shoal/uutils. They
# come from Debian testing, with its libraries. As an overlay on /usr, the directory `usr` replaces GNU's programs and sudo.
# Prints nothing if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() {
  bash "$here/unpack-packages.sh" "$1" forky rust-coreutils sudo-rs libc6 libsystemd0
  # uutils also has programs that belong to other packages, such as kill and hostname.
  for name in $(dpkg --listfiles coreutils | sed -n 's|^\(/usr\)\?/bin/||p' | grep -xFf <(ls "$1/usr/lib/cargo/bin/coreutils")); do
    ln -f "$1/usr/bin/coreutils" "$1/usr/bin/$name"
  done
  install -m 4755 "$1/usr/lib/cargo/bin/sudo" "$1/usr/bin/sudo"
}
runs() {
  local lib=$1/usr/lib/$(uname -m)-linux-gnu
  "$lib"/ld-linux-*.so.? --library-path "$lib" "$1/usr/bin/date" --version
}
cached uutils fetch runs
