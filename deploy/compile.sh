#!/bin/sh
# compile.sh TARGET CONSEQUENCE ARGUMENT...: runs the C compiler with the project's flags and replaces TARGET atomically.
#
# By default, warnings are shown but do not fail the build, because a newer compiler can add warnings at any time. If compilation
# fails, the script prints the compiler's output and CONSEQUENCE (what does not work without TARGET), and exits with 0.
#   SHOAL_C_BUILD=strict     Warnings are errors, and a failure exits with 1. `npm test` uses this.
#   SHOAL_C_BUILD=sanitized  Same as strict, with AddressSanitizer and UBSan. Only for tests, in a checkout.
#   SHOAL_CFLAGS             Additional compiler flags.
set -eu
target=$1 consequence=$2
shift 2
mode=${SHOAL_C_BUILD:-}
case $mode in
'') set -- -O2 -s "$@" ;;
strict) set -- -O2 -s -Werror "$@" ;;
sanitized)
  # AddressSanitizer cannot be linked into a fully static binary. In a position-independent one, GCC 12's runtime crashes at
  # random on kernels with 32 bits of address randomization.
  for argument do
    shift
    if [ "$argument" = -static ]; then set -- "$@" -no-pie -static-libasan -static-libubsan; else set -- "$@" "$argument"; fi
  done
  set -- -O1 -g -Werror -fsanitize=address,undefined -fno-sanitize-recover=all "$@" "$(dirname "$0")/../test/support/sanitizer-options.c"
  ;;
*) echo "compile.sh: SHOAL_C_BUILD must be strict, sanitized or empty, not \"$mode\"" >&2; exit 2 ;;
esac
new=$target.$$
trap 'rm -f "$new"' EXIT
if ! command -v cc >/dev/null; then
  problem='no C compiler was found (install gcc and libc6-dev)'
elif cc -Wall -Wextra ${SHOAL_CFLAGS:-} -o "$new" "$@" >&2; then
  mv -f "$new" "$target"
  exit 0
else
  problem='compilation failed'
fi
echo "cannot build ${target##*/}: $problem. Without it, $consequence." >&2
[ -z "$mode" ]
