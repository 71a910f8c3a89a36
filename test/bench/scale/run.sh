#!/bin/sh
# Usage: run.sh BENCHMARK [ARGUMENT...]. See README.md.
file=$(dirname "$0")/${1:-}.ts
[ -f "$file" ] || { echo "usage: npm run bench:scale -- cluster|one-process|loops|placement|data-plane|density|data-path|profile [ARGUMENT...]" >&2; exit 2; }
shift
exec node --expose-gc --disable-warning=ExperimentalWarning "$file" "$@"
