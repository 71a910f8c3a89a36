#!/bin/sh
# native.sh [DIRECTORY]
# Compiles the C helpers that are out of date into DIRECTORY (default: node_modules/.cache/shoal).
set -eu
cd "$(dirname "$0")/.."
for part in agent/containers/runtime/logger shared/io/malloc-trim agent/host/file-tool agent/containers/log-drivers/datagram agent/network/kernel/rule-watch agent/network/kernel/namespace-sockets agent/network/proxy/launcher agent/containers/runtime/port-link agent/containers/runtime/secret-env agent/cluster/volumes/replicated/helper agent/cluster/volumes/csi/watchdog; do
  sh "$part/build.sh" "$@"
done
