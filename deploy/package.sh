#!/usr/bin/env bash
# Builds dist/ for prepare.js. That directory holds the package's compiled JavaScript, the server's sources and the native code
# for this machine's architecture. On other architectures, `shoal node setup` compiles that code.
set -eu
cd "$(dirname "$0")/.."
export PATH="$PWD/node_modules/.bin:$PATH"
rm -rf dist
program=package.sh
. deploy/common.sh
need_node
build_into dist --with-server-source
upgrade_check >dist/upgrade-check.sh
command -v cc >/dev/null || exit 0
native=dist/$(uname -m)
# Start from the checkout's native code. build.sh compiles it again unless its sources and flags are the same.
find_lib
mkdir "$native"
if [ -e "$lib/fingerprint" ]; then
  flock "$lib" find "$lib" -maxdepth 1 \( -name fingerprint -o -name 'shoal-native*' -o -name shoal-secret-env \) -exec cp -t "$native" {} +
fi
sh native/build.sh "$native"
# npm omits links from a package, so each program name becomes a copy.
for file in "$native"/*; do
  if [ -L "$file" ]; then cp --remove-destination "$native/shoal-native" "$file"; fi
done
