#!/bin/sh
# build.sh [FOLDER]: compiles the Node addon FOLDER/namespace-sockets.node (default: node_modules/.cache/shoal), unless it is up to date.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=${1:-$here/../../../../node_modules/.cache/shoal}
mkdir -p "$out"
target=$out/namespace-sockets.node
if [ "$target" -nt "$here/namespace-sockets.c" ]; then exit 0; fi
# With -nostdlib, the addon uses the C library that Node has loaded, so a package also runs on a host with an older glibc.
exec sh "$here/../../../../deploy/compile.sh" "$target" 'containers with a network cannot start' \
  -fPIC -shared -nostdlib -fvisibility=hidden "$here/namespace-sockets.c"
