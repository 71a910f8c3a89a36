# Locates the files of this installation. Sourced by shoal, shoald and setup.sh, which set $program first.
# A checkout has sources and node_modules. An installed package has compiled code in dist/ and can be read-only.
root=$(readlink -f "${BASH_SOURCE[0]}")
root=${root%/deploy/common.sh}
state_lib=/var/lib/shoal/lib
export PATH="$PATH:/usr/sbin:/sbin"

die() { echo "$program: $*" >&2; exit 1; }
is_checkout() { [ -e "$root/agent/main.ts" ]; }
package_version() { sed -n 's/^ *"version": "\(.*\)",*$/\1/p' "$root/package.json"; }

# Sets $node to the Node version that the lock file pins. npm installs it inside or next to the package, but only if install
# scripts and optional dependencies are enabled. The fallbacks are the copy that `shoal node setup` installs, then the system's Node if it is 24 or later.
find_node() {
  for node in "$root/node_modules/.bin/node" "$root/node_modules/node/bin/node" "$root/../node/bin/node" "$state_lib/node_modules/.bin/node"; do
    [ ! -x "$node" ] || return 0
  done
  node=$(command -v node) && "$node" -e 'process.exit(parseInt(process.versions.node) < 24)' 2>/dev/null
}
need_node() { find_node || die "Node 24 is not installed, because npm skipped its optional download: run \"shoal node setup\" as root"; }

# Sets $lib to the directory of the compiled native code. A package includes that code only for the architecture that it was
# built on. Elsewhere, it is compiled into $state_lib.
find_lib() {
  lib=$root/node_modules/.cache/shoal
  is_checkout && return 0
  lib=$root/dist/$(uname -m)
  [ -x "$lib/shoal-native" ] || lib=$state_lib
}
# Reports whether the package includes the native code for this machine. Call find_lib first.
is_prebuilt() { ! is_checkout && [ "$lib" != "$state_lib" ]; }

# Sets $compiler to the C compiler for the Debian architecture $1.
find_compiler() {
  local package=crossbuild-essential-$1
  case $1 in
  "$(dpkg --print-architecture)") compiler=cc package=build-essential ;;
  amd64) compiler=x86_64-linux-gnu-gcc ;;
  arm64) compiler=aarch64-linux-gnu-gcc ;;
  esac
  command -v "$compiler" >/dev/null || die "the package for $1 needs $compiler: run \"apt-get install $package\""
}

# The Node flags of shoald and the manager.
# --use-openssl-ca uses the system's root certificates, as Docker does, and loads them on demand. Node's bundled roots and
# NODE_EXTRA_CA_CERTS would be parsed at startup and kept in memory (1.5 MiB each in shoald and the manager).
# --no-memory-reducer leaves idle garbage collection to shared/process/idle-trim.ts. Changing the reducer's flags at
# run time instead can abort the process.
# Most other V8 flags would invalidate the code cache of Node's built-in modules.
node_flags=(--use-openssl-ca --no-memory-reducer)

# Builds a checkout's JavaScript into the directory $1. Further arguments are flags of build.ts.
build_into() { "$node" "${node_flags[@]}" --disable-warning=ExperimentalWarning "$root/deploy/build.ts" "$@"; }

# Prints the shell commands that refuse an upgrade which is too large a step (see debian/upgrade-check.ts). Call need_node first.
upgrade_check() {
  is_checkout || { cat "$root/dist/upgrade-check.sh"; return; }
  "$node" --disable-warning=ExperimentalWarning -p 'require(process.argv[1]).upgradeCheck()' "$root/deploy/debian/upgrade-check.ts"
}

# Sets $build to the directory of the bundled programs (see build.ts).
find_build() {
  build=$root/dist
  ! is_checkout || build=$root/node_modules/.cache/shoal/build
}
# Reports whether no source file or npm package has changed since the build. It uses ctime, because copied files can keep an old mtime.
# The arguments limit the check to these source directories.
is_build_current() {
  is_checkout || return 0
  [ $# -gt 0 ] || set -- agent cli manager shared web deploy
  [ -e "$build/.fresh" ] && ! [ "$root/node_modules/.package-lock.json" -nt "$build/.fresh" ] &&
    [ -z "$(find "${@/#/"$root"/}" \( -name '*.ts' -o -name common.sh \) -cnewer "$build/.fresh" -print -quit)" ]
}
# Rebuilds a checkout that has changed. The lock ensures that hosts that start at the same time build it only once.
update_build() {
  ! is_build_current || return 0
  (umask 022 && mkdir -p "$build")
  (
    umask 022
    flock 9
    ! is_build_current || exit 0
    touch "$build/.fresh.new"
    build_into "$build" && mv "$build/.fresh.new" "$build/.fresh"
  ) 9>"$build/.lock"
}
