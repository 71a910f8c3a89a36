#!/usr/bin/env bash
# record.sh COMMIT [cluster|backups]: runs a release, and stores what it writes in this directory. See README.md.
set -euo pipefail
cd "$(dirname "$0")/../../.."
commit=${1:?usage: record.sh COMMIT [cluster|backups]}
bash test/support/released-version.sh "$commit"
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

# The release gets none of this machine's settings, and reaches nothing outside its cluster.
for part in ${2:-cluster backups}; do
  # The first release has neither volume backups nor schedules.
  [ "$part $commit" != 'backups faa161a' ] || continue
  env -i HOME="$home" PATH="$PWD/node_modules/.bin:$PATH:/usr/sbin:/sbin" SHOAL_PASSPHRASE='correct horse' \
    SHOAL_LOCAL_RESOLVER=127.0.0.1 AWS_EC2_METADATA_DISABLED=true \
    http_proxy=http://127.0.0.1:9 https_proxy=http://127.0.0.1:9 no_proxy='localhost,127.0.0.1,10.0.0.0/8,shoal' \
    bash "test/support/released/record/$part.sh" "$commit" </dev/null
done
