#!/bin/sh
# native.sh [DIRECTORY]
# Compiles the C helpers that are out of date into DIRECTORY (default: node_modules/.cache/shoal).
set -eu
cd "$(dirname "$0")/.."
for part in agent/runtime/logger shared/io/malloc-trim agent/file-tool agent/logs/drivers/datagram agent/network/rule-watch agent/network/namespace-sockets agent/runtime/port-link; do
  sh "$part/build.sh" "$@"
done
