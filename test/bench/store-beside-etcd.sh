#!/bin/sh
# Measures durable writes of three etcd members and of three managers back to back, and prints one table. Results of
# separate runs on a shared machine are not comparable.
#
# Usage: sh test/bench/store-beside-etcd.sh DIR [REPS]
#
# DIR (or PEER_DIR) must contain `store-bench.sh -r REPS`, which measures etcd. Like store-writes.ts, it prints one
# JSON line per result with members, scenario, clients, per_second, p50_ms, p99_ms, cpu_servers, n and rep.
set -eu
dir=${1:-${PEER_DIR:-}}
reps=${2:-3}
if [ ! -f "$dir/store-bench.sh" ]; then
  echo "usage: sh test/bench/store-beside-etcd.sh DIR [REPS]: '$dir' has no store-bench.sh" >&2
  exit 2
fi
root=$(cd "$(dirname "$0")/../.." && pwd)
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
bash "$dir/store-bench.sh" -r "$reps" > "$out/etcd"
PATH="$root/node_modules/.bin:$PATH" node "$root/test/bench/store-writes.ts" --reps "$reps" > "$out/shoal"
cat "$out/etcd" "$out/shoal" | PATH="$root/node_modules/.bin:$PATH" node "$root/test/bench/store-table.ts"
