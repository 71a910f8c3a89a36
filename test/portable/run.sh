#!/usr/bin/env bash
# run.sh [AVA_ARGUMENT...]
# Implements `npm run test:portable`. It builds a release, and runs its client on Windows Node and its arm64 programs in an emulator.
set -euo pipefail
cd "$(dirname "$0")/../.."
bash test/with-programs.sh true
. deploy/program-path.sh
bash test/portable/tools.sh
export PATH="$PWD/node_modules/.bin:$PATH"
SHOAL_RELEASE=$(mktemp -d)
export SHOAL_RELEASE
trap 'rm -rf "$SHOAL_RELEASE"' EXIT
SHOAL_DEB_COMPRESSION=none bash deploy/release.sh --snapshot "$SHOAL_RELEASE" >/dev/null
ava --config test/portable/ava.config.js "$@"
