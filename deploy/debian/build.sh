#!/usr/bin/env bash
# build.sh [amd64|arm64] [DIRECTORY]
# Builds shoal_VERSION_ARCH.deb, which bundles Node, in DIRECTORY (default: dist-debian). Building for another architecture
# requires a cross-compiler, for example crossbuild-essential-arm64. If $SHOAL_DEB_TARBALL is the absolute path of this
# checkout's npm tarball, the script uses it instead of packing again.
program=build.sh
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../common.sh"
set -euo pipefail
cd "$root"
is_checkout || die "this script must run in a clone of the repository"
arch=${1:-$(dpkg --print-architecture)}
out=$(mkdir -p "${2:-dist-debian}" && cd "${2:-dist-debian}" && pwd)
case $arch in
amd64) machine=x86_64 node_arch=x64 ;;
arm64) machine=aarch64 node_arch=arm64 ;;
*) die "unknown architecture \"$arch\": use amd64 or arm64" ;;
esac
find_compiler "$arch"
version=$(package_version)
node_version=$(sed -n 's/^ *"node": "\([0-9.]*\)",*$/\1/p' package.json)
need_node
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree lib=$work/tree/usr/lib/shoal
mkdir -p "$lib" "$tree"/{DEBIAN,usr/bin,etc/{shoal,needrestart/conf.d},lib/systemd/system,usr/share/{doc/shoal,man/man1,man/man8}}

# Start from the contents of the npm package, and remove the files that only an npm installation needs.
[ -n "${SHOAL_DEB_TARBALL:-}" ] || npm pack --loglevel=error --pack-destination "$work" >/dev/null
tar -xf "${SHOAL_DEB_TARBALL:-$work/shoal-$version.tgz}" -C "$lib" --strip-components=1
for other in x86_64 aarch64; do [ $other = $machine ] || rm -rf "${lib:?}/dist/$other"; done
# For the architecture of the npm package, this only replaces the copies of the binary with links.
SHOAL_CC=$compiler sh "$lib/native/build.sh" "$lib/dist/$machine"
rm -rf "$lib"/deploy/{package.sh,prepare.js,debian}
# The checkout already has Node for its own architecture.
runtime=node_modules/node/node_modules/node-linux-$node_arch
if ! grep -qs "\"version\": *\"v\?$node_version\"" "$runtime/package.json"; then
  npm pack --loglevel=error --pack-destination "$work" "node-linux-$node_arch@$node_version" >/dev/null
  tar -xf "$work"/node-linux-*.tgz -C "$work"
  runtime=$work/package
fi
mkdir -p "$lib/node_modules/node"
cp -r "$runtime"/{bin,LICENSE,README.md,package.json} "$lib/node_modules/node"
for name in shoal shoald; do ln -s "../lib/shoal/deploy/$name" "$tree/usr/bin/$name"; done

sh deploy/systemd/unit.sh /usr/lib/shoal >"$tree/lib/systemd/system/shoald.service"
cp deploy/debian/shoald.yaml "$tree/etc/shoal/shoald.yaml"
cp deploy/systemd/needrestart.conf "$tree/etc/needrestart/conf.d/shoal.conf"
"$node" --disable-warning=ExperimentalWarning deploy/debian/manual.ts "$tree/usr/share"
gzip -9n "$tree"/usr/share/man/man*/*
gzip -9nc CHANGELOG.md >"$tree/usr/share/doc/shoal/changelog.gz"
{
  printf 'Shoal is distributed under the license below. The licenses of its bundled dependencies follow.\n\n'
  cat LICENSE
  find "$lib/node_modules" -iname 'licen[sc]e*' -type f | LC_ALL=C sort | while read -r file; do
    name=${file#"$lib/node_modules/"}
    printf '\n==== %s ====\n\n' "${name%/*}"
    cat "$file"
  done
} >"$tree/usr/share/doc/shoal/copyright"

size=$(du -sk "$tree" | cut -f1)
sed -e "s/@VERSION@/$version/; s/@ARCH@/$arch/; s/@SIZE@/$size/" deploy/debian/control >"$tree/DEBIAN/control"
printf '%s\n' /etc/shoal/shoald.yaml /etc/needrestart/conf.d/shoal.conf >"$tree/DEBIAN/conffiles"
for script in preinst postinst prerm postrm; do install -m 755 "deploy/debian/$script" "$tree/DEBIAN/$script"; done
upgrade_check >"$work/check"
sed -i "/^# build.sh inserts/{r $work/check
d}" "$tree/DEBIAN/preinst"
chmod -R u=rwX,go=rX "$tree"
dpkg-deb --root-owner-group "-Z${SHOAL_DEB_COMPRESSION:-xz}" --build "$tree" "$out" | sed 's/^dpkg-deb: //'
