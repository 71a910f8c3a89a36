#!/bin/sh
# native.sh [FOLDER]: compiles the C programs, those that are out of date, into FOLDER (default: the checkout's cache).
set -eu
cd "$(dirname "$0")/.."
for part in agent/runtime/logger shared/io/malloc-trim agent/file-tool agent/logs/drivers/datagram agent/network/rule-watch agent/network/namespace-sockets agent/runtime/port-link; do
  sh "$part/build.sh" "$@"
done
