#!/usr/bin/env bash
# demo-programs.sh [wrk]
# Provides the programs of a local cluster whose packages would enable a service or replace another package. A working
# program of this machine is used as it is. Any other is unpacked into the cache from this machine's apt sources.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"
. "$here/capabilities.sh"

fetch() {
  use_machine_sources
  if [ "$package" = haproxy ]; then fetch_haproxy "$1"; else unpack_runnable "$1" "$package"; fi
}
# Also creates the directory that mount-haproxy.sh mounts.
fetch_haproxy() {
  OTHER_LIBRARIES=/usr/local/sbin/haproxy-libraries unpack_runnable "$1" haproxy
  mkdir -p "$1/sbin-layer/haproxy-libraries"
  cp -al "$1/usr/sbin/haproxy" "$1/sbin-layer"
  cp -al "$1"/usr/lib/*-linux-gnu/*.so* "$1/sbin-layer/haproxy-libraries"
}
works() {
  local program
  for program in "${programs[@]}"; do [ -s "$1/usr/sbin/$program" ] || [ -s "$1/usr/bin/$program" ] || return 1; done
  [ "$package" != haproxy ] || [ -s "$1/sbin-layer/haproxy" ] || return 1
  PATH=$1/usr/sbin:$1/usr/bin "${probe[@]}"
}

supply() { # supply PACKAGE MACHINE_CHECK PROBE PROGRAM...
  local package=$1 programs=("${@:4}") probe directory=$cache/machine/$1 program path is_installed=''
  read -ra probe <<<"$3"
  if $2; then is_installed=yes; else cached "machine/$package" fetch works; fi
  for program in "${programs[@]}"; do
    if [ -n "$is_installed" ]; then path=$(machine_program "$program") || continue
    else path=$(PATH=$directory/usr/sbin:$directory/usr/bin command -v "$program"); fi
    provide "$path"
  done
}

has_all_of_containerd() { has_containerd && runs ctr --version; }
has_wrk() { [[ $(PATH=$(machine_path) wrk --version 2>&1) == *Copyright* ]]; }

supply busybox-static has_static_busybox 'busybox true' busybox
supply containerd has_all_of_containerd 'containerd --version' containerd containerd-shim-runc-v2 ctr
supply haproxy has_haproxy 'haproxy -v' haproxy
supply apparmor has_apparmor_parser 'apparmor_parser --version' apparmor_parser
# An ordinary user cannot install it, and a standard installation lacks it.
supply curl 'runs curl --version' 'curl --version' curl
# wrk exits with 1 after it has printed its version.
[ "${1:-}" != wrk ] || supply wrk has_wrk 'command -v wrk' wrk
