#!/bin/sh
# unit.sh DIRECTORY
# Prints shoald.service for an installation in DIRECTORY. Quotes a path that contains a space, and escapes % as %%.
set -eu
ROOT=$(printf '%s' "$1" | sed 's/%/%%/g') awk '
  BEGIN { root = ENVIRON["ROOT"]; quote = root ~ / / ? "\"" : "" }
  /^#/ && !begun { next }
  { begun = 1 }
  /^RequiresMountsFor=/ { $0 = "RequiresMountsFor=" quote root quote }
  sub(/^ExecStart=[^ ]*/, "") { $0 = "ExecStart=" quote root "/deploy/shoald" quote $0 }
  { print }' "$(dirname "$0")/shoald.service"
