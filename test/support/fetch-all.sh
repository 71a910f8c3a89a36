#!/usr/bin/env bash
# fetch-all.sh [--unprivileged]
# Fetches the programs and earlier releases that the tests need. With --unprivileged, omits those that only run as root.
set -euo pipefail
cd "$(dirname "$0")"
scripts=(programs actionlint docker-clients haproxy-versions name-servers ntfy pebble prometheus restic)
[ "${1:-}" = --unprivileged ] || scripts+=(containerd-versions docker-daemon etcd openssh uutils)
{
  printf '%s.sh\n' "${scripts[@]}"
  # The nightly tests extract the other releases when they need them.
  printf 'released-version.sh %s\n' a48e61f88 6edf94598
} | xargs -L 1 -P 3 bash -c 'bash "./$0" "$@" || { echo "setup: test/support/$0${1:+ $1} failed" >&2; exit 1; }'
