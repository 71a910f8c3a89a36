#!/usr/bin/env bash
# npm's `prepare` script. Builds dist/, which holds the package's compiled JavaScript and the C helpers for this machine's
# architecture. On other architectures, `shoal setup` compiles the helpers. npm also runs this script after an install in a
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
native=dist/$(uname -m)
if command -v cc >/dev/null; then sh deploy/native.sh "$native"; fi
# Do not ship the shell fallback of the logger, because its presence would stop `shoal setup` from compiling the C version.
cmp -s agent/containers/runtime/logger/logger.sh "$native/shoal-logger" && rm "$native/shoal-logger"
exit 0
