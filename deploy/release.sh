#!/usr/bin/env bash
# release.sh [--snapshot] [--arch amd64|arm64] [DIRECTORY]
# Builds the Debian packages for amd64 and arm64, the npm package for hosts, the client, its installer and SHA256SUMS in
# DIRECTORY (default: dist-release). The working tree must be clean, and CHANGELOG.md must have a section for the version.
# --snapshot skips both checks, for test builds. --arch builds only one Debian package.
program=release
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/common.sh"
set -euo pipefail
cd "$root"
usage="usage: npm run release -- [--snapshot] [--arch amd64|arm64] [DIRECTORY]"
snapshot='' architectures=(amd64 arm64)
while [[ ${1:-} == -* ]]; do
  case "$1 ${2:-}" in
  '--snapshot '*) snapshot=yes; shift ;;
  '--arch amd64' | '--arch arm64') architectures=("$2"); shift 2 ;;
  *) die "$usage" ;;
  esac
done
[ $# -le 1 ] || die "$usage"
out=${1:-dist-release}
version=$(package_version)

if [ -z "$snapshot" ]; then
  changes=$(git status --porcelain --untracked-files=normal) || die "cannot read the Git status: build a release in a clone of the repository"
  [ -z "$changes" ] || die "the working tree has uncommitted changes: commit or remove them first"$'\n'"$changes"
  grep -qsxF "## $version" CHANGELOG.md || die "CHANGELOG.md has no entry for version $version: add a section \"## $version\""
fi
# Files from another build would not be covered by SHA256SUMS.
[ ! -e "$out" ] || [ -z "$(ls -A "$out")" ] || die "$out is not an empty directory: remove it, or name another directory"
for arch in "${architectures[@]}"; do find_compiler "$arch"; done
need_node
run_script() { "$node" --disable-warning=ExperimentalWarning "$@"; }
repository=$(run_script deploy/repository.ts)

# Build in a temporary directory, so that a failure leaves no partial release.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
npm pack --loglevel=error --pack-destination "$work" >/dev/null
for arch in "${architectures[@]}"; do
  SHOAL_DEB_TARBALL=$work/shoal-$version.tgz bash deploy/debian/build.sh "$arch" "$work" >/dev/null
done
# The client contains the checksums of the Debian packages, and the installer contains the checksum of the client.
run_script deploy/client/build.ts "$work/client"
run_script deploy/client/release.ts "$work/client" "$work"
rm -r "$work/client"
(cd "$work" && sha256sum install.sh shoal* >SHA256SUMS)
mkdir -p "$out"
mv "$work"/* "$out"
echo "Built Shoal $version in $out:"
cat "$out/SHA256SUMS"
[ -n "$repository" ] || echo 'The installer and the client cannot download these files, because "repository" in package.json is empty.'
