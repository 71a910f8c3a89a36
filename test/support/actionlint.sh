#!/usr/bin/env bash
# Installs actionlint as /var/cache/shoal/actionlint/actionlint. Debian does not have it, so without micromamba nothing is
# installed, and the check of the workflows is reported as skipped. Prints nothing if the binary already exists.
set -euo pipefail
. "$(dirname "$0")/cache.sh"

fetch() {
  conda_packages "$1/env" actionlint=1.7.12
  ln -s env/bin/actionlint "$1/actionlint"
}
runs() { "$1/actionlint" -version; }
if has_conda; then cached actionlint fetch runs; fi
