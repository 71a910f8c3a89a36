#!/usr/bin/env bash
# Installs Shoal's dependencies on a Debian machine: Debian packages, npm packages and the native code. Prints nothing if
# everything is up to date. Installing Debian packages requires root.
#   setup.sh [--demo|--test]   sets up a checkout
#   setup.sh --host            sets up a host and its shoald service, from a checkout or the package (`shoal node setup`)
set -eu
program=setup
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/common.sh"
cd "$root"
case ${1:-} in
'' | --demo | --test | --host) ;;
*) die "unknown argument \"$1\": expected --host, --demo, --test or no argument" ;;
esac
is_host=''
if [ "${1:-}" = --host ]; then
  [ $# = 1 ] || die "this command accepts no arguments, but got \"$2\""
  [ "$(id -u)" = 0 ] || die "must run as root: use sudo"
  is_host=yes
fi
find_lib
needs_cc=yes
if is_prebuilt; then needs_cc=''; fi

missing='' commands=''
need() { # need COMMAND PACKAGE
  command -v "$1" >/dev/null 2>&1 || { missing="$missing $2"; commands="$commands $1"; }
}
need containerd containerd
need runc runc
need crun crun
need ip iproute2
need nft nftables
need conntrack conntrack
need haproxy haproxy
need nsenter util-linux
need mount mount
if [ -n "$is_host" ]; then need groupadd passwd; fi
need pgrep procps
need curl curl
need update-ca-certificates ca-certificates
if [ -n "$needs_cc" ]; then need cc gcc; fi
if [ -z "$is_host" ]; then need busybox busybox-static; fi
need tini tini
need xz xz-utils
need bzip2 bzip2
# Shoal confines containers with AppArmor if the kernel has it enabled.
if grep -qs Y /sys/module/apparmor/parameters/enabled; then need apparmor_parser apparmor; fi
if [ -n "$needs_cc" ] && [ ! -e /usr/include/stdio.h ]; then missing="$missing libc6-dev"; fi
if [ "${1:-}" = --test ]; then
  need docker-registry docker-registry
  need ssh-agent openssh-client
  need redis-server redis-server
  need nats-server nats-server
  need aiosmtpd python3-aiosmtpd
  need iptables iptables
  need mkfs.ext4 e2fsprogs
  need dnsmasq dnsmasq-base
  need musl-gcc musl-tools
  need wg wireguard-tools
  need wireguard-go wireguard-go
  need protoc protobuf-compiler
  need chromium chromium
  need rclone rclone
  need fusermount3 fuse3
  compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing="$missing postgresql"
fi
case ${1:-} in --test | --demo) need wrk wrk ;; esac

if [ -n "$missing" ]; then
  [ "$(id -u)" = 0 ] || die "must run as root to install the missing packages:$missing"
  command -v apt-get >/dev/null || die "apt-get is not available: install the packages that provide these commands, then run setup again:${commands:-$missing}"
  echo "setup: installing$missing" >&2
  apt-get update -qq -o Acquire::Retries=3 >/dev/null
  # policy-rc.d stops the packages from starting their daemons. Shoal starts a private containerd.
  made=''
  if [ ! -e /usr/sbin/policy-rc.d ]; then
    printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
    chmod +x /usr/sbin/policy-rc.d
    made=yes
  fi
  trap '[ -z "$made" ] || rm -f /usr/sbin/policy-rc.d' EXIT
  # shellcheck disable=SC2086
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq -o Acquire::Retries=3 --no-install-recommends $missing >/dev/null
  case "$missing " in *' haproxy '*) sh deploy/disable-haproxy.sh ;; esac
fi

if is_checkout; then
  # Reinstall the npm packages, which include Node 24, if the lock file's packages have changed since the last install.
  stamp=node_modules/.shoal-lock
  names() { grep -E '^    "node_modules/|"integrity"' "$1"; }
  if ! cmp -s package-lock.json "$stamp"; then
    if [ ! -e "$stamp" ] || ! cmp -s <(names package-lock.json) <(names "$stamp"); then
      echo "setup: installing npm packages" >&2
      # The build needs esbuild, which npm would omit with NODE_ENV=production.
      npm ci --include=dev --include=optional --fetch-retries=5 --no-audit --no-fund --loglevel=error >&2
    fi
    cp package-lock.json "$stamp"
  fi
elif ! find_node; then
  # npm ran without install scripts or optional dependencies, so Node is missing. The platform-specific Node package needs no install script.
  case $(uname -m) in x86_64) arch=x64 ;; aarch64) arch=arm64 ;; *) arch=$(uname -m) ;; esac
  version=$(sed -n 's/^ *"node": "\([0-9.]*\)",*$/\1/p' package.json)
  echo "setup: installing Node $version" >&2
  npm install --prefix "$state_lib" --global=false --fetch-retries=5 --no-audit --no-fund --loglevel=error "node-linux-$arch@$version" >/dev/null
fi
if [ "${1:-}" != --test ]; then
  is_prebuilt || sh native/build.sh "$lib"
else
  # Build the sanitized variant here too, so that no test spends its timeout waiting for the compiler.
  SHOAL_C_BUILD=sanitized sh native/build.sh "$lib-sanitized" &
  SHOAL_C_BUILD=strict sh native/build.sh "$lib"
  wait $!
  bash test/support/actionlint.sh
  bash test/support/containerd-versions.sh
  bash test/support/haproxy-versions.sh
  bash test/support/docker-clients.sh
  bash test/support/docker-daemon.sh
  bash test/support/etcd.sh
  bash test/support/ntfy.sh
  bash test/support/openssh.sh
  bash test/support/pebble.sh
  bash test/support/prometheus.sh
  bash test/support/restic.sh
  bash test/support/uutils.sh
  printf '%s\n' faa161a b03e9246 2ad154a9 16ae15a1 | xargs -n 1 -P 4 bash test/support/released-version.sh
fi
[ -n "$is_host" ] || exit 0

sh deploy/docker-socket.sh

# Replicated volumes are optional, so their packages are only recommended, and only before the service first starts.
if [ -d /run/systemd/system ] && ! systemctl is-active --quiet shoald && ! command -v drbdsetup >/dev/null; then
  echo "setup: to use replicated volumes, run: apt-get install --no-install-recommends drbd-utils wireguard-tools"
fi

# Install the service if systemd is running.
unit=/etc/systemd/system/shoald.service
if [ ! -d /run/systemd/system ]; then
  [ -S /run/shoal/shoal.sock ] || echo "setup: systemd is not running: configure your init system to run \"$root/deploy/shoald\""
  exit 0
fi
wanted=$(sh deploy/systemd/unit.sh "$root")
# The Debian package ships the same unit. A copy in /etc would hide later versions of it and survive a purge.
if [ ! -e "$unit" ] && [ "$wanted" = "$(cat /lib/systemd/system/shoald.service 2>/dev/null)" ]; then unit=/lib/systemd/system/shoald.service; fi
if [ "$wanted" != "$(cat "$unit" 2>/dev/null)" ]; then
  printf '%s\n' "$wanted" >"$unit"
  systemctl daemon-reload
  echo "setup: installed $unit"
fi
# The Debian package ships these settings as shoal.conf.
if [ -d /etc/needrestart/conf.d ] && [ ! -e /etc/needrestart/conf.d/shoal.conf ]; then
  install -m 644 deploy/systemd/needrestart.conf /etc/needrestart/conf.d/shoal-setup.conf
fi
systemctl is-active --quiet shoald || echo "setup: to start Shoal now and at boot, run: systemctl enable --now shoald"
