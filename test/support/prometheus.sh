#!/usr/bin/env bash
# Unpacks Debian's Prometheus for the tests into /var/cache/shoal/prometheus/usr/bin/{prometheus,promtool}. Does not install
# or start anything, and prints nothing if the binaries already exist.
set -euo pipefail
cache=${SHOAL_TEST_CACHE:-/var/cache/shoal}
"$cache/prometheus/usr/bin/promtool" --version >/dev/null 2>&1 && exit 0
mkdir -p "$cache"
exec 9>"$cache/.prometheus.lock"
flock 9
[ ! -d "$cache/prometheus" ] || exit 0
work=$(mktemp -d "$cache/.new-prometheus-XXXXXX")
trap 'rm -rf "$work"' EXIT
echo "prometheus: fetching the package" >&2
[ -n "$(apt-cache policy prometheus)" ] || apt-get -qq update
(cd "$work" && apt-get -qq -o APT::Sandbox::User=root -o Acquire::Retries=5 download prometheus >/dev/null)
dpkg-deb -x "$work"/prometheus_*.deb "$work/files"
mv "$work/files" "$cache/prometheus"
