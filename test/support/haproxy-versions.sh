#!/usr/bin/env bash
# Unpacks HAProxy from newer Debian releases for the proxy's tests, to /var/cache/shoal/haproxy/3.0/bin/haproxy and
# /var/cache/shoal/haproxy/3.2/bin/haproxy. Each is a script that runs the binary with the libraries of its release. The
# directory `bin` is self-contained, so a test host can mount it on /usr/local/sbin.
# Installs no packages, and prints nothing if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"
packages=(
  haproxy libc6 libcrypt1 libgcc-s1 libjemalloc2 liblua5.4-0 libopentracing-c-wrapper0t64 libopentracing1 libpcre2-8-0
  libssl3t64 libstdc++6 libzstd1 zlib1g
)

runs() { "$1/bin/haproxy" -v; } # runs DIRECTORY
fetch() { # fetch DIRECTORY
  bash "$here/unpack-packages.sh" "$1/files" "$release" "${packages[@]}"
  mkdir -p "$1/bin/lib"
  cp -a "$1"/files/usr/lib/*-linux-gnu/*.so* "$1/files/usr/sbin/haproxy" "$1/bin/lib"
  rm -rf "$1/files"
  # HAProxy's master executes its first argument again to reload, so that argument must be the script.
  cat >"$1/bin/haproxy" <<'SCRIPT'
#!/bin/sh
lib=${0%/*}/lib
exec "$lib"/ld-linux-*.so.? --argv0 "$0" --library-path "$lib" "$lib/haproxy" "$@"
SCRIPT
  chmod 755 "$1/bin/haproxy"
  chmod -R a+rX "$1"
}

fetching=()
for each in 3.0=trixie 3.2=forky; do
  release=${each#*=}
  cached "haproxy/${each%=*}" fetch runs &
  fetching+=($!)
done
for each in "${fetching[@]}"; do wait "$each"; done
