#!/usr/bin/env bash
# npm's `prepare` script. Builds dist/, which holds the package's compiled JavaScript and the native code for this machine's
# architecture. On other architectures, `shoal setup` compiles that code. npm also runs this script after an install in a
# checkout, and can run it for an installed package. In those cases it does nothing.
set -eu
cd "$(dirname "$0")/.."
[ -n "${npm_package_resolved:-}" ] && [ -e agent/main.ts ] || exit 0
if [ ! -x node_modules/.bin/node ]; then
  # This is a fresh clone. For a global install from a git URL, npm clones the repository without its dependencies and
  # passes its global settings to nested npm commands, so unset those settings.
  env -u npm_package_resolved -u npm_config_global -u npm_config_location -u npm_config_prefix \
    npm ci --include=dev --fetch-retries=5 --no-audit --no-fund --loglevel=error
fi
export PATH="$PWD/node_modules/.bin:$PATH"
case $PWD in
*/_cacache/tmp/git-clone*)
  # A global install from git also leaves a symlink to this temporary clone where the package is about to be unpacked. npm
  # deletes the clone, so replace the symlink with a directory.
  installed=${npm_config_global_prefix:-${npm_config_prefix:-}}/lib/node_modules/shoal
  if [ -z "${_PACOTE_NO_PREPARE_:-}" ] && [ -L "$installed" ] && [ "$(readlink -f "$installed")" = "$PWD" ]; then
    rm "$installed"
    mkdir "$installed"
  fi
  ;;
esac
rm -rf dist
program=package.sh
. deploy/common.sh
need_node
build_into dist
command -v cc >/dev/null || exit 0
native=dist/$(uname -m)
sh native/build.sh "$native"
# npm omits links from a package, so each program name becomes a copy.
for file in "$native"/*; do
  if [ -L "$file" ]; then cp --remove-destination "$native/shoal-native" "$file"; fi
done
