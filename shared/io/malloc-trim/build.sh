#!/bin/sh
# Makes the addon: build.sh [FOLDER], default node_modules/.cache/shoal. The result is FOLDER/malloc-trim.node, or
# nothing where there is no C compiler: the daemons then keep more memory. Does nothing when it is up to date.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=${1:-$here/../../../node_modules/.cache/shoal}
mkdir -p "$out"
target=$out/malloc-trim.node
if [ "$target" -nt "$here/malloc-trim.c" ]; then exit 0; fi
exec sh "$here/../../../deploy/compile.sh" "$target" 'idle daemons keep more memory' -fPIC -shared -fvisibility=hidden "$here/malloc-trim.c"
