#!/usr/bin/env bash
# Unpacks HAProxy from newer Debian releases for the proxy's tests, to /var/cache/shoal/haproxy/3.0/bin/haproxy and
# /var/cache/shoal/haproxy/3.2/bin/haproxy. Each is a script that runs the binary with the libraries of its release. The
# directory `bin` is self-contained, so a test host can mount it on /usr/local/sbin.
# If Debian testing moves to a later branch, the tests use that one in place of 3.2.
# Installs no packages, and prints nothing if the binaries already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

runs() { "$1/bin/haproxy" -v; } # runs DIRECTORY
fetch() { # fetch DIRECTORY
  local libraries loader
  UNPACK_DEPENDENCIES=yes bash "$here/unpack-packages.sh" "$1/files" "$release" haproxy
  libraries=$(echo "$1"/files/usr/lib/*-linux-gnu)
  loader=$(echo "$libraries"/ld-linux-*.so.?)
  mkdir -p "$1/bin/lib"
  cp -L "$loader" "$1/files/usr/sbin/haproxy" "$1/bin/lib"
  "$loader" --library-path "$libraries" --list "$1/files/usr/sbin/haproxy" |
    awk '$2 == "=>" && $1 !~ /ld-linux/ {print $3}' | xargs cp -L -t "$1/bin/lib"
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
