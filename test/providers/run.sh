#!/usr/bin/env bash
# run.sh [NAME...]
# Implements `npm run test:providers`. NAME is a profile of deploy/site/providers, or `managers`. The default is all of them.
set -euo pipefail
cd "$(dirname "$0")/../.."
bash test/with-programs.sh true
. deploy/program-path.sh
[[ $# -gt 0 && " $* " != *' managers '* ]] || bash test/providers/packages.sh
titles=()
for name in "$@"; do titles+=(--match "$name*"); done
PATH=$PWD/node_modules/.bin:$PATH exec ava --config test/providers/ava.config.js "${titles[@]}"
