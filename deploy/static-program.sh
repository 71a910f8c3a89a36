#!/bin/sh
# static-program.sh SOURCES NAME CONSEQUENCE [DIRECTORY]
# Compiles the C files in SOURCES into the static binary DIRECTORY/NAME (default directory: node_modules/.cache/shoal),
# unless it is up to date. Without a C compiler, the script builds nothing and prints CONSEQUENCE, which describes what does
# not work without the binary.
set -eu
sources=$1 name=$2 loss=$3
out=${4:-$(dirname "$0")/../node_modules/.cache/shoal}
mkdir -p "$out"
target=$out/$name
if [ -x "$target" ] && [ -z "$(find "$sources" -newer "$target" -name '*.[ch]')" ]; then exit 0; fi
exec sh "$(dirname "$0")/compile.sh" "$target" "$loss" -static "$sources"/*.c
