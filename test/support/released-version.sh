#!/usr/bin/env bash
# Unpacks an earlier version of Shoal from the repository's history, ready to run, for tests of upgrades:
#   released-version.sh COMMIT    writes .cache/versions/COMMIT
# It gets the npm packages of its own lock file, linked where this version has the same ones. Says nothing when all is
# there, and warns in a clone without that history: then the test of upgrades reports that it was skipped.
set -euo pipefail
cd "$(dirname "$0")/../.."
commit=${1:?usage: released-version.sh COMMIT}
folder=.cache/versions/$commit
[ ! -e "$folder/.complete" ] || exit 0
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
  echo "released-version: upgrades are not tested, because this clone's history lacks $commit: git fetch --unshallow" >&2
  exit 0
fi
rm -rf "$folder"
mkdir -p "$folder/node_modules/.bin"
git archive "$commit" | tar -x -C "$folder"

same_packages() {
  node_modules/.bin/node -e '
    const [ours, theirs] = process.argv.slice(1).map((file) => require(file).packages);
    const isSame = ([path, { dev, version }]) => path === "" || dev || ours[path]?.version === version;
    process.exit(Object.entries(theirs).every(isSame) ? 0 : 1);
  ' "$PWD/package-lock.json" "$PWD/$folder/package-lock.json"
}
if same_packages; then
  for package in node_modules/*; do ln -s "../../../../$package" "$folder/node_modules"; done
else
  echo "released-version: installing npm packages of $commit" >&2
  (cd "$folder" && npm ci --omit=dev --ignore-scripts --fetch-retries=5 --no-audit --no-fund --loglevel=error >/dev/null)
fi
mkdir -p "$folder/node_modules/.bin"
ln -sf ../../../../../node_modules/.bin/node "$folder/node_modules/.bin/node"
find "$folder/agent" "$folder/shared" -name build.sh -print0 | xargs -0 -I{} sh {} "$PWD/$folder/node_modules/.cache/shoal"
touch "$folder/.complete"
