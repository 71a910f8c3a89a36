#!/bin/sh
# Builds the addon. Usage: build.sh [DIRECTORY], which defaults to node_modules/.cache/shoal. The output is DIRECTORY/malloc-trim.node.
# Does nothing if the addon is up to date. Without a C compiler, no addon is built and idle daemons use more memory.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=${1:-$here/../../../node_modules/.cache/shoal}
mkdir -p "$out"
target=$out/malloc-trim.node
if [ "$target" -nt "$here/malloc-trim.c" ]; then exit 0; fi
exec sh "$here/../../../deploy/compile.sh" "$target" 'idle daemons keep more memory' -fPIC -shared -fvisibility=hidden "$here/malloc-trim.c"
