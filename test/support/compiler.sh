#!/usr/bin/env bash
# Unpacks the C compiler of Debian 12 into the cache, for a user who has none and cannot install one.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() {
  local link
  bash "$here/unpack-packages.sh" --runnable "$1" bookworm gcc-12 cpp-12 binutils "binutils-$(uname -m | tr _ -)-linux-gnu"
  bash "$here/unpack-packages.sh" "$1/sysroot" bookworm libc6 libc6-dev linux-libc-dev
  # An absolute link would lead to the C library of this machine.
  find "$1/sysroot" -lname '/*' | while read -r link; do ln -sfn "$1/sysroot$(readlink "$link")" "$link"; done
  printf '#!/bin/sh\nPATH="%s:$PATH" exec gcc-12 --sysroot="%s" "$@"\n' "$1/usr/bin" "$1/sysroot" >"$1/cc"
  chmod 755 "$1/cc"
}
runs() { "$1/cc" --version; }
cached compiler fetch runs
provide "$cache/compiler/cc"
