#!/usr/bin/env bash
# deb.sh DIRECTORY [VERSION [--broken]]
# Builds this checkout's Debian package and its SHA256SUMS in DIRECTORY. With VERSION, builds a copy of the checkout that has
# this version. With --broken, the package can be installed, but its shoald exits at startup.
set -euo pipefail
out=$(realpath "$1") version=${2:-}
cd "$(dirname "$0")/../.."
if [ -n "$version" ]; then
  mkdir -p .cache
  # The copy is on the checkout's file system, so that node_modules can consist of hard links.
  copy=$(mktemp -d "$PWD/.cache/deb.XXXXXX")
  trap 'rm -rf "$copy"' EXIT
  cp -a agent cli deploy docs manager native shared web LICENSE ./*.md ./*.json "$copy"
  cp -al node_modules "$copy"
  cd "$copy"
  sed -i "s/SHOAL_VERSION = '.*'/SHOAL_VERSION = '$version'/" shared/version.ts
  sed -i "s/^  \"version\": \".*\"/  \"version\": \"$version\"/" package.json
  [ "${3:-}" != --broken ] || sed -i 's/^exec .*/die "this package is broken"/' deploy/shoald
fi
SHOAL_DEB_COMPRESSION=gzip bash deploy/debian/build.sh amd64 "$out"
cd "$out"
sha256sum -- *.deb >SHA256SUMS
