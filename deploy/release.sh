#!/usr/bin/env bash
# release.sh [--snapshot] [DIRECTORY]
# Builds the npm tarball, the Debian package for this machine's architecture and SHA256SUMS in DIRECTORY (default:
# dist-release). The working tree must be clean, and CHANGELOG.md must have a section for the version. --snapshot skips
# both checks, for test builds.
program=release
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/common.sh"
set -euo pipefail
cd "$root"
snapshot=''
if [ "${1:-}" = --snapshot ]; then snapshot=yes; shift; fi
[[ $# -le 1 && ${1:-} != -* ]] || die "usage: npm run release -- [--snapshot] [DIRECTORY]"
out=${1:-dist-release}
version=$(package_version)

if [ -z "$snapshot" ]; then
  changes=$(git status --porcelain --untracked-files=normal) || die "cannot read the Git status: build a release in a clone of the repository"
  [ -z "$changes" ] || die "the working tree has uncommitted changes: commit or remove them first"$'\n'"$changes"
  grep -qsxF "## $version" CHANGELOG.md || die "CHANGELOG.md has no entry for version $version: add a section \"## $version\""
fi
# Files from another build would not be covered by SHA256SUMS.
[ ! -e "$out" ] || [ -z "$(ls -A "$out")" ] || die "$out is not an empty directory: remove it, or name another directory"

# Build in a temporary directory, so that a failure leaves no partial release.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
npm pack --loglevel=error --pack-destination "$work" >/dev/null
SHOAL_DEB_TARBALL=$work/shoal-$version.tgz bash deploy/debian/build.sh '' "$work" >/dev/null
(cd "$work" && sha256sum shoal* >SHA256SUMS)
mkdir -p "$out"
mv "$work"/* "$out"
echo "Built Shoal $version in $out:"
cat "$out/SHA256SUMS"
