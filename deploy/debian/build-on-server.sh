#!/usr/bin/env bash
# build-on-server.sh DIRECTORY
# Builds shoal_VERSION_ARCH.deb in DIRECTORY, on a Debian or Ubuntu server that needs neither Node nor a compiler. Run it as root
# from an unpacked server-source.tgz, which it modifies. It installs the missing build tools with apt, and removes them when it exits.
program=build-on-server.sh
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../common.sh"
set -euo pipefail
[ $# = 1 ] || die "usage: build-on-server.sh DIRECTORY"
[ "$(id -u)" = 0 ] || die "must run as root: use sudo"
[ ! -e "$root/.git" ] || die "this script modifies its source directory: in a clone of the repository, run \"npm run deb\""
out=$(mkdir -p "$1" && cd "$1" && pwd)
cd "$root"
# /tmp can be a small tmpfs. The downloads are deleted with the sources.
export TMPDIR=$root/.tmp npm_config_cache=$root/.npm npm_config_update_notifier=false DEBIAN_FRONTEND=noninteractive LC_ALL=C
mkdir -p "$TMPDIR"

step() { # step DESCRIPTION COMMAND...
  echo "$1"
  "${@:2}" </dev/null >"$TMPDIR/log" 2>&1 || { tail -n 30 "$TMPDIR/log" >&2; die "this step failed: $1"; }
}
# A new server often runs its first automatic update, which holds dpkg's lock.
apt_get() { apt-get -y -q -o Acquire::Retries=3 -o DPkg::Lock::Timeout=600 --no-install-recommends "$@"; }

added=()
remove_tools() {
  [ ${#added[@]} != 0 ] || return 0
  # Unlike apt, dpkg never removes other packages that depend on these.
  dpkg --purge "${added[@]}" >/dev/null 2>&1 || echo "Some build tools are still installed. To remove them, run: apt-get autoremove" >&2
}
trap remove_tools EXIT
trap 'exit 1' HUP INT PIPE TERM

tools=()
command -v cc >/dev/null || tools+=(gcc)
[ -e /usr/include/stdio.h ] || tools+=(libc6-dev)
command -v npm >/dev/null || tools+=(npm ca-certificates)
if [ ${#tools[@]} != 0 ]; then
  step "Updating the package lists" apt_get update
  # An upgraded package has its old version in brackets after its name, and does not match.
  mapfile -t added < <(apt_get --simulate install "${tools[@]}" | sed -n 's/^Inst \([^ ]*\) (.*/\1/p')
  step "Installing the build tools: ${tools[*]}" apt_get --mark-auto --no-remove install "${tools[@]}"
fi
node -e 'process.exit(parseInt(process.versions.node) < 18 ? 1 : 0)' ||
  die "the build needs Node 18 or later, but this server has $(node --version): use Debian 12, Ubuntu 24.04 or a later release"

# The build needs only one of the development dependencies.
node -e '
  const manifest = require("./package.json");
  manifest.devDependencies = { esbuild: manifest.devDependencies.esbuild };
  fs.writeFileSync("package.json", JSON.stringify(manifest, null, 2));'
step "Downloading Node and the npm packages" npm ci --include=dev --include=optional --ignore-scripts=false --fetch-retries=5 --no-audit --no-fund
step "Compiling Shoal" bash deploy/package.sh

# Collects the same files as `npm pack`, which would need longer than the compilation.
pack() {
  node -e '
    const { files } = require("./package.json");
    const bundled = Object.entries(require("./package-lock.json").packages).filter(([, { inBundle }]) => inBundle);
    const excluded = files.filter((path) => path.startsWith("!")).map((path) => `--exclude=${path.slice(1)}`);
    const included = ["LICENSE", "README.md", "package.json", ...files.filter((path) => !path.startsWith("!"))];
    const nested = "--exclude=node_modules/*/node_modules/.bin";
    for (const word of [nested, ...excluded, ...included, ...bundled.map(([path]) => path)]) console.log(word.replace(/\/$/, ""));' |
    xargs -d '\n' tar -cf "$TMPDIR/shoal.tar" --hard-dereference --anchored --transform 's|^|package/|' || return
  # xz and gzip would take minutes on a small server.
  SHOAL_DEB_TARBALL=$TMPDIR/shoal.tar SHOAL_DEB_COMPRESSION=zstd bash deploy/debian/build.sh '' "$out"
}
step "Packaging Shoal" pack
