#!/usr/bin/env bash
# with-programs.sh COMMAND...
# Checks that this machine can run a cluster, fetches the tests' programs, and runs COMMAND with those programs in PATH.
set -eu
deploy=$(dirname "$0")/../deploy
sh "$deploy/check-machine.sh" "${TMPDIR:-/tmp}"
bash "$deploy/setup.sh" --test
. "$deploy/program-path.sh"
exec env "$@"
