#!/bin/sh
# Usage: build.sh [FOLDER]. Builds the log helper as FOLDER/shoal-logger, by default in node_modules/.cache/shoal.
# The result is a static binary, or the shell script if there is no C compiler. Does nothing if it is up to date.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=${1:-$here/../../../../node_modules/.cache/shoal}
mkdir -p "$out"
target=$out/shoal-logger
if [ -x "$target" ] && [ -z "$(find "$here" -newer "$target" \( -name '*.[ch]' -o -name '*.sh' \))" ]; then exit 0; fi
work=$(mktemp -d "$out/.build.XXXXXX")
trap 'rm -rf "$work"' EXIT
new=$work/shoal-logger
sh "$here/../../../../deploy/compile.sh" "$new" "containers' output goes through a slower shell script" -static "$here"/*.c
[ -e "$new" ] || cp "$here/logger.sh" "$new"
chmod 755 "$new"
mv -f "$new" "$target"
